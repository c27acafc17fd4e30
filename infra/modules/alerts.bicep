// Alert rules. docs/reference/runbook.md lists them. A test provokes each log alert, and expects it to
// fire and then to resolve. infra/check/agree/monitor.go has what Azure documents about the metrics.
param location string
param tags object
param actionGroupName string
param alertEmail string
param workspaceId string
param namespaceId string
param accountId string
param databaseName string

@description('Ends the name of each rule, to tell apart the deployments in one resource group.')
param nameSuffix string = ''

@description('The worker\'s service.namespace, if the workspace has the telemetry of other deployments too.')
param serviceNamespace string = ''

@description('The services that must send a heartbeat. With none, the rule remains and matches nothing.')
param services array

@description('Whether the services run only once an hour when idle.')
param hourlyHeartbeat bool = false

@description('The queues and topics to watch for dead letters and size. With none, those rules are disabled.')
param entities array

@description('The queues to watch for waiting messages, and the topics whose only subscription is ours. Azure has no metrics for a subscription.')
param sources array

@description('How many active messages a source may always have.')
param usualBacklog int

@description('The size of an entity above which an alert fires. With 0, that is about 80% of 5 GB, or of 1 GB unless ownsEntities is set.')
param sizeAlertMegabytes int

@description('Whether the templates have created the entities, and so know their maximum size.')
param ownsEntities bool = true

@description('Minutes between evaluations of the log alerts of severity 2 (warning). All other alerts are evaluated every 5 minutes.')
@allowed([5, 15])
param warningAlertMinutes int = 5

resource group 'Microsoft.Insights/actionGroups@2023-01-01' = if (!empty(alertEmail)) {
  name: actionGroupName
  location: 'global'
  tags: tags
  properties: {
    enabled: true
    groupShortName: 'oneeffect'
    emailReceivers: [
      { name: 'operator', emailAddress: alertEmail, useCommonAlertSchema: true }
    ]
  }
}

var actionGroups = empty(alertEmail) ? [] : [group.id]
var metricActions = empty(alertEmail) ? [] : [{ actionGroupId: group.id }]

// This covers what Service Bus dead-letters itself, which no service counts. The metric is the queue length, so the
// alert fires until the queue is empty. Keep odata.type: Azure rejects a change of it on an existing rule.
resource deadLetters 'Microsoft.Insights/metricAlerts@2018-03-01' = {
  name: 'dead letters${nameSuffix}'
  location: 'global'
  tags: tags
  properties: {
    description: 'A dead-letter queue is not empty. Run taskctl dead-letters list.'
    severity: 2
    enabled: !empty(entities)
    scopes: [namespaceId]
    evaluationFrequency: 'PT5M'
    windowSize: 'PT15M'
    criteria: {
      'odata.type': 'Microsoft.Azure.Monitor.MultipleResourceMultipleMetricCriteria'
      allOf: [
        {
          criterionType: 'StaticThresholdCriterion'
          name: 'dead letters'
          metricNamespace: 'Microsoft.ServiceBus/namespaces'
          metricName: 'DeadletteredMessages'
          timeAggregation: 'Maximum'
          operator: 'GreaterThan'
          threshold: 0
          dimensions: empty(entities) ? [] : [{ name: 'EntityName', operator: 'Include', values: entities }]
        }
      ]
    }
    actions: metricActions
  }
}

// This alert needs no running service. Scheduled messages, such as those of sleeping workflows, are not
// active. It cannot also require that nothing was completed: a count without events may be null instead of 0.
resource stalls 'Microsoft.Insights/metricAlerts@2018-03-01' = [for source in sources: {
  name: 'work waits in ${replace(source, '/', ' ')}${nameSuffix}'
  location: 'global'
  tags: tags
  properties: {
    description: 'More than ${usualBacklog} messages have been active for 30 minutes. Run taskctl workers, and taskctl types for a pause. Check whether the deployment setting stop is still set. If this backlog is normal, raise the setting usualBacklog.'
    severity: 1
    enabled: true
    scopes: [namespaceId]
    evaluationFrequency: 'PT5M'
    windowSize: 'PT30M'
    criteria: {
      'odata.type': 'Microsoft.Azure.Monitor.SingleResourceMultipleMetricCriteria'
      allOf: [
        {
          criterionType: 'StaticThresholdCriterion'
          name: 'waiting'
          metricNamespace: 'Microsoft.ServiceBus/namespaces'
          metricName: 'ActiveMessages'
          timeAggregation: 'Minimum'
          operator: 'GreaterThan'
          threshold: usualBacklog
          dimensions: [{ name: 'EntityName', operator: 'Include', values: [source] }]
        }
      ]
    }
    actions: metricActions
  }
}]

// Azure has no metric of the used share, so an existing entity is assumed to have the smallest maximum size.
var sizeThreshold = sizeAlertMegabytes == 0 ? (ownsEntities ? 4096 : 800) : sizeAlertMegabytes

resource queueSize 'Microsoft.Insights/metricAlerts@2018-03-01' = {
  name: 'queue size${nameSuffix}'
  location: 'global'
  tags: tags
  properties: {
    description: 'A queue or topic holds more than ${sizeThreshold} MB. A full one rejects sends, retries and timers. Clear its dead letters and backlog. If it has room, raise the setting sizeAlertMegabytes.'
    severity: 1
    enabled: !empty(entities)
    scopes: [namespaceId]
    evaluationFrequency: 'PT5M'
    windowSize: 'PT15M'
    criteria: {
      'odata.type': 'Microsoft.Azure.Monitor.SingleResourceMultipleMetricCriteria'
      allOf: [
        {
          criterionType: 'StaticThresholdCriterion'
          name: 'queue size'
          metricNamespace: 'Microsoft.ServiceBus/namespaces'
          metricName: 'Size'
          timeAggregation: 'Maximum'
          operator: 'GreaterThan'
          threshold: sizeThreshold * 1048576
          dimensions: empty(entities) ? [] : [{ name: 'EntityName', operator: 'Include', values: entities }]
        }
      ]
    }
    actions: metricActions
  }
}

resource brokerThrottles 'Microsoft.Insights/metricAlerts@2018-03-01' = {
  name: 'broker throttles${nameSuffix}'
  location: 'global'
  tags: tags
  properties: {
    description: 'Service Bus is throttling requests.'
    severity: 2
    enabled: true
    scopes: [namespaceId]
    evaluationFrequency: 'PT5M'
    windowSize: 'PT15M'
    criteria: {
      'odata.type': 'Microsoft.Azure.Monitor.SingleResourceMultipleMetricCriteria'
      allOf: [
        {
          criterionType: 'StaticThresholdCriterion'
          name: 'broker throttles'
          metricNamespace: 'Microsoft.ServiceBus/namespaces'
          metricName: 'ThrottledRequests'
          timeAggregation: 'Total'
          operator: 'GreaterThan'
          threshold: 100
        }
      ]
    }
    actions: metricActions
  }
}

resource storeThrottles 'Microsoft.Insights/metricAlerts@2018-03-01' = {
  name: 'store throttles${nameSuffix}'
  location: 'global'
  tags: tags
  properties: {
    description: 'Cosmos DB is returning 429: a container or partition has too little throughput.'
    severity: 2
    enabled: true
    scopes: [accountId]
    evaluationFrequency: 'PT5M'
    windowSize: 'PT15M'
    criteria: {
      'odata.type': 'Microsoft.Azure.Monitor.SingleResourceMultipleMetricCriteria'
      allOf: [
        {
          criterionType: 'StaticThresholdCriterion'
          name: 'store throttles'
          metricNamespace: 'Microsoft.DocumentDB/databaseAccounts'
          metricName: 'TotalRequests'
          timeAggregation: 'Count'
          operator: 'GreaterThan'
          threshold: 100
          dimensions: [
            { name: 'StatusCode', operator: 'Include', values: ['429'] }
            { name: 'DatabaseName', operator: 'Include', values: [databaseName] }
          ]
        }
      ]
    }
    actions: metricActions
  }
}

// The cloud role is service.namespace and service.name.
var cloudRoles = join(map(services, s => '"${empty(serviceNamespace) ? 'oneeffect' : serviceNamespace}.${s}"'), ', ')
var ownRows = empty(serviceNamespace) ? '' : ' | where AppRoleName == \'${serviceNamespace}.worker\''
var silenceMinutes = hourlyHeartbeat ? 70 : 10

// Azure prices a log alert by its frequency. Consecutive windows overlap by at least ten minutes, so that
// a rule misses neither late telemetry nor a burst that spans two evaluations.
var warningWindowMinutes = warningAlertMinutes == 5 ? 15 : 30

// A rule fires if its query returns a row. The exporter sends a gauge's value in Sum, and
// 0 in Min and Max.
var rules = [
  {
    name: 'new dead letters'
    severity: 1
    description: 'A service dead-lettered a message in the last 15 minutes.'
    query: '''
AppMetrics
| where Name == 'oneeffect.servicebus.dead_letters'
| summarize Messages = sum(Sum) by Reason = tostring(Properties['oneeffect.reason'])
| where Messages > 0
'''
  }
  {
    name: 'unknown outcomes'
    severity: 1
    description: 'A task failed, and its call may have been applied. Check the downstream.'
    query: '''
AppMetrics
| where Name == 'oneeffect.servicebus.dead_letters' and tostring(Properties['oneeffect.reason']) in ('OutcomeUnknown', 'KeyWindowPassed')
| summarize Unknown = sum(Sum) by Reason = tostring(Properties['oneeffect.reason'])
| where Unknown > 0
'''
  }
  {
    name: 'overdue claims'
    severity: 1
    description: 'The message of an unfinished task on an existing queue or subscription may be lost. taskctl dead-letters list shows the keys: pass the Source as --queue, or as --topic and --subscription.'
    query: '''
AppMetrics
| where Name == 'oneeffect.worker.overdue'
| summarize Claims = max(Sum) by Source = tostring(Properties['oneeffect.source'])
| where Claims > 0
'''
  }
  {
    name: 'circuit breaker open'
    severity: 1
    description: 'A downstream has been failing for five minutes. Its tasks are waiting.'
    query: '''
AppMetrics
| where Name == 'oneeffect.breaker.open' and Sum > 0
| summarize Minutes = dcount(bin(TimeGenerated, 1m)) by TaskType = tostring(Properties['oneeffect.task_type'])
| where Minutes >= 5
'''
  }
  {
    name: 'downstream unauthorized'
    severity: 1
    description: 'A downstream returns 401. Renew its credential.'
    query: '''
AppMetrics
| where Name == 'oneeffect.breaker.open' and Sum > 0 and tostring(Properties['oneeffect.breaker.cause']) == 'unauthorized'
| summarize by TaskType = tostring(Properties['oneeffect.task_type'])
'''
  }
  {
    name: 'outbox age'
    severity: 1
    description: 'A message has waited in an outbox for more than five minutes, or the outbox cannot be read: that of the orchestrator, of ProjectAndSend, of package outbox or of package sqltx.'
    query: '''
AppMetrics
| where Name == 'oneeffect.orchestrator.outbox_age' or Name == 'oneeffect.outbox.oldest_age'
| summarize Age = max(Sum) by AppRoleInstance, Name
| where Age > 300
'''
  }
  {
    name: 'process stalled'
    severity: 1
    description: 'For five minutes, a process has not been ready, or its deliveries have failed and no work has finished. Its warnings in the table traces of Application Insights give the cause: the query is at docs/reference/tracing.md#what-is-wrong-with-an-instance in oneeffect. For a worker or projector, taskctl workers gives it too.'
    query: '''
AppMetrics
| where Name == 'oneeffect.process.stalled' and Sum > 0
| summarize Minutes = dcount(bin(TimeGenerated, 1m)) by AppRoleName, AppRoleInstance
| where Minutes >= 5
'''
  }
  {
    name: 'schedule misses times'
    severity: 2
    description: 'For five minutes, a schedule has been held, or the workers have failed to read it or to start its task. Or a schedule that should run every missed time has skipped one. Run taskctl schedules. The warning that Message names gives the cause.'
    query: '''
AppTraces
| where Message == 'schedule cannot start its tasks yet' or Message == 'scheduled times skipped' and tostring(Properties['missed']) == 'all'
| summarize Minutes = dcount(bin(TimeGenerated, 1m)) by Message, TaskType = tostring(Properties['type'])
| where Minutes >= 5 or Message == 'scheduled times skipped'
'''
  }
  {
    name: 'fenced claims'
    severity: 2
    description: 'More than ten writes in ${warningWindowMinutes} minutes came from workers whose lease had been taken over.'
    query: '''
AppMetrics
| where Name == 'oneeffect.worker.claims' and tostring(Properties['oneeffect.outcome']) == 'fenced'
| summarize Fenced = sum(Sum)
| where Fenced > 10
'''
  }
  {
    name: 'no heartbeat'
    severity: 0
    description: 'A service has sent no metrics for ${silenceMinutes} minutes.'
    query: 'datatable (Role: string) [${cloudRoles}] | join kind=leftanti (AppMetrics | where TimeGenerated > ago(${silenceMinutes}m) | distinct Role = AppRoleName) on Role'
  }
]

resource logAlerts 'Microsoft.Insights/scheduledQueryRules@2022-06-15' = [for rule in rules: {
  name: '${rule.name}${nameSuffix}'
  location: location
  tags: tags
  kind: 'LogAlert'
  properties: {
    displayName: '${rule.name}${nameSuffix}'
    description: rule.description
    severity: rule.severity
    enabled: true
    scopes: [workspaceId]
    evaluationFrequency: rule.severity == 2 ? 'PT${warningAlertMinutes}M' : 'PT5M'
    windowSize: rule.severity == 2 ? 'PT${warningWindowMinutes}M' : 'PT15M'
    overrideQueryTimeRange: hourlyHeartbeat && rule.name == 'no heartbeat' ? 'PT2H' : null
    // The tables do not exist before the first telemetry arrives.
    skipQueryValidation: true
    criteria: {
      allOf: [
        {
          query: replace(replace(rule.query, 'AppMetrics', 'AppMetrics${ownRows}'), 'AppTraces', 'AppTraces${ownRows}')
          timeAggregation: 'Count'
          operator: 'GreaterThan'
          threshold: 0
          failingPeriods: { numberOfEvaluationPeriods: 1, minFailingPeriodsToAlert: 1 }
        }
      ]
    }
    autoMitigate: true
    actions: { actionGroups: actionGroups }
  }
}]

// A worker on Container Apps or AKS for an existing namespace, Cosmos DB account and registry.
// Deploy it with az into a resource group of its own. It adds role assignments and one
// database to the existing resources.
param location string = resourceGroup().location

@description('Resource ID of the Service Bus namespace.')
param serviceBusId string

@description('What to consume: QUEUE, or TOPIC/SUBSCRIPTION, with ~ for a / within a name.')
@minLength(1)
param source string

@description('Existing queue for scheduled retries of a subscription. Empty retries in place.')
param retryQueue string = ''

@description('The source of a second worker in the same Go program, in the form of source. Empty means none.')
param secondSource string = ''

@description('Like retryQueue, for secondSource. The two sources cannot share one.')
param secondRetryQueue string = ''

@description('Topic for completion events, which is also added to sendTo. Empty publishes none.')
param eventsTopic string = ''

@description('Port on which a Go program serves HTTP, which it gets as PORT. On Container Apps it is public, through HTTPS. 0 means none.')
@minValue(0)
@maxValue(65535)
param httpPort int = 0

@description('Existing entities that the worker\'s code sends to, as QUEUE or topics/TOPIC. The worker gets the sender role on each.')
param sendTo array = []

@description('Resource ID of the Cosmos DB account. It must have one write region.')
param cosmosId string

@description('Derive databaseName from the resource group, so that no other deployment shares the claims. Use true for a new deployment, and never change it.')
param ownDatabase bool = false

@description('Database to create for the claims. Another database has none of them, so processed messages can run again.')
param databaseName string = ownDatabase ? 'oneeffect-${uniqueString(toLower(resourceGroup().id))}' : 'oneeffect-worker'

@description('Containers to create for projections: objects with id and partitionKey.')
param projections array = []

@description('Autoscale maximum of each container in RU/s. Use 0 for a serverless account, and a multiple of 1000 for a provisioned one.')
param maxThroughput int = 0

@description('Resource ID of the container registry.')
param registryId string

@description('Image in that registry, as REPOSITORY:TAG.')
param image string

@allowed(['json', 'raw', 'cloudevents', 'eventgrid', 'masstransit', 'nservicebus'])
param messageFormat string

@description('jq expression for the idempotency key. Required for the json and raw formats.')
param keyExpression string = ''

@description('Handler that runs every message. Empty chooses it by the message type.')
param handlerType string = ''

@description('Where the message type comes from: none to deduplicate by key alone (needs handlerType), or a jq expression. Empty uses the Subject, or the type of the format. Stop the workers before you change it.')
param typeFrom string = ''

@description('Time after which the key of a completed or cancelled task is forgotten, such as 2160h. A later message with that key runs again. Empty remembers keys for good.')
param forget string = ''

@description('Contents of handlers.yaml. Empty uses the handlers in the image.')
param handlers string = ''

@description('Environment variables for handlers.yaml and for worker settings.')
param variables object = {}

@description('Resource ID of a Key Vault that uses Azure RBAC. Required with vaultReferences.')
param vaultId string = ''

@description('Variable name to the name of a secret in the Key Vault.')
param vaultReferences object = {}

@description('Delegated subnet for the Container Apps environment, to reach private endpoints.')
param subnetId string = ''

@description('Meet the deny policies of an Azure landing zone: HTTPS to the collector.')
param landingZone bool = false

@description('Image of the OpenTelemetry Collector, such as a copy in the registry. Empty uses the public one.')
param collectorImage string = ''

@description('vCPUs of a collector replica on Container Apps. It gets 2 GiB of memory per vCPU.')
@allowed(['0.25', '0.5', '1', '2'])
param collectorCpu string = '0.5'

@description('Object ID of the user or group that handles dead letters with taskctl.')
param operatorPrincipalId string = ''
param alertEmail string = ''

@description('How many active messages a source may always have. The alert "work waits" fires if it has more for 30 minutes.')
@minValue(0)
param usualBacklog int = 0

@description('The size of a queue or topic above which the alert "queue size" fires. 0 means 4096, or 800 in an existing namespace.')
@minValue(0)
param sizeAlertMegabytes int = 0

@description('Minutes between evaluations of the log alerts of severity 2 (warning). All other alerts are evaluated every 5 minutes.')
@allowed([5, 15])
param warningAlertMinutes int = 5

@description('Monitoring to leave out if Azure rejects it: alerts, diagnostics (the platform\'s logs), or all.')
@allowed(['none', 'alerts', 'diagnostics', 'all'])
param omitMonitoring string = 'none'

@description('OIDC issuer URL of an AKS cluster. If set, no container app is created: install infra/chart with the output chartValues.')
param aksIssuer string = ''

@description('Kubernetes namespace in which you install the chart.')
param aksNamespace string = 'default'

@description('Create an identity and roles for the console of the Helm chart.')
param aksConsole bool = false

@description('Least replicas. With 0, the worker stops when it has no messages. A schedule needs a running worker, so at least 1.')
@minValue(0)
param minReplicas int = empty(aksIssuer) ? 1 : 2

@description('Most replicas.')
@minValue(1)
param maxReplicas int = empty(aksIssuer) ? 20 : 40

@description('Tasks that one replica runs at once. A replica is added for every five messages per slot. Use 40 for a new deployment. 0 leaves the slots to the worker, and adds a replica for every 40 messages.')
@minValue(0)
param slots int = 0

@description('vCPUs of a worker replica on Container Apps. It gets 2 GiB of memory per vCPU.')
@allowed(['0.25', '0.5', '1', '2'])
param cpu string = '0.5'

@description('workers and all stop the worker. Pass it to every deployment until the worker may start again.')
@allowed(['none', 'workers', 'all'])
param stop string = 'none'

var token = uniqueString(resourceGroup().id)
var serviceAccount = 'worker-${token}'
var allDestinations = union(sendTo, empty(eventsTopic) ? [] : ['topics/${replace(eventsTopic, '/', '~')}'])

module monitoring 'modules/monitoring.bicep' = {
  name: 'monitoring'
  params: { workspaceName: 'log-${token}', componentName: 'appi-${token}', location: location, tags: {} }
}

module identities 'modules/standalone-identities.bicep' = {
  name: 'identities'
  params: { token: token, location: location, withConsole: aksConsole, aksIssuer: aksIssuer, aksServiceAccount: '${aksNamespace}:${serviceAccount}' }
}

module access 'modules/standalone-access.bicep' = {
  name: 'access'
  params: {
    token: token
    workerIdentityId: identities.outputs.workerId
    scalerIdentityId: identities.outputs.scalerId
    consoleIdentityId: identities.outputs.consoleId
    operatorPrincipalId: operatorPrincipalId
    serviceBusId: serviceBusId
    source: source
    retryQueue: retryQueue
    secondSource: secondSource
    secondRetryQueue: secondRetryQueue
    sendTo: allDestinations
    cosmosId: cosmosId
    databaseName: databaseName
    projections: projections
    maxThroughput: maxThroughput
    registryId: registryId
    vaultId: vaultId
  }
}

module resources 'modules/standalone.bicep' = {
  name: 'standalone'
  params: {
    token: token
    location: location
    identityId: identities.outputs.workerId
    serviceBusId: serviceBusId
    source: source
    retryQueue: retryQueue
    secondSource: secondSource
    secondRetryQueue: secondRetryQueue
    cosmosId: cosmosId
    databaseName: databaseName
    registryId: registryId
    vaultId: vaultId
    subnetId: subnetId
    landingZone: landingZone
    collectorImage: collectorImage
    collectorCpu: collectorCpu
    alertEmail: alertEmail
    usualBacklog: usualBacklog
    sizeAlertMegabytes: sizeAlertMegabytes
    warningAlertMinutes: warningAlertMinutes
    withAlerts: !contains(['alerts', 'all'], omitMonitoring)
    withDiagnostics: !contains(['diagnostics', 'all'], omitMonitoring)
    scalesToZero: minReplicas == 0
    stopped: stop != 'none'
    workspaceId: monitoring.outputs.workspaceId
    insightsConnectionString: monitoring.outputs.connectionString
    onAks: !empty(aksIssuer)
  }
  dependsOn: [access] // the collector's image may be in the registry
}

var settings = {
  ONEEFFECT_WORKER_FORMAT: messageFormat
  ONEEFFECT_WORKER_KEY: keyExpression
  ONEEFFECT_WORKER_TYPE: handlerType
  ONEEFFECT_WORKER_TYPE_FROM: typeFrom
  ONEEFFECT_WORKER_FORGET: forget
  ONEEFFECT_WORKER_SEND_TO: access.outputs.destinations
}

module app 'modules/standalone-app.bicep' = if (empty(aksIssuer)) {
  name: 'standalone-app'
  params: {
    location: location
    image: '${resources.outputs.registryServer}/${image}'
    platform: {
      tags: {}
      environmentId: resources.outputs.environmentId
      registryServer: resources.outputs.registryServer
      identityId: identities.outputs.workerId
      clientId: resources.outputs.clientId
      scalerIdentityId: identities.outputs.scalerId
      serviceBusHost: resources.outputs.serviceBusHost
      cosmosEndpoint: resources.outputs.cosmosEndpoint
      collectorUrl: resources.outputs.collectorUrl
    }
    source: source
    retryQueue: retryQueue
    secondSource: secondSource
    secondRetryQueue: secondRetryQueue
    databaseName: databaseName
    variables: union(settings, variables)
    eventsTopic: eventsTopic
    httpPort: httpPort
    vaultReferences: vaultReferences
    vaultUrl: resources.outputs.vaultUrl
    handlers: handlers
    minReplicas: minReplicas
    maxReplicas: maxReplicas
    slots: slots
    cpu: cpu
    stopped: stop != 'none'
  }
}

var isSubscription = contains(source, '/')
var optionalValues = union(
  empty(forget) ? {} : { forget: forget },
  empty(eventsTopic) ? {} : { eventsTopic: replace(eventsTopic, '~', '/') },
  empty(secondSource) ? {} : { secondSource: secondSource, secondRetryQueue: replace(secondRetryQueue, '~', '/') },
  httpPort == 0 ? {} : { httpPort: httpPort },
  aksConsole ? { console: { clientId: identities.outputs.consoleClientId } } : {}
)

output databaseName string = databaseName

// The chart's defaults for stopping, destinations and replicas are left out, so that they override no other values file.
output chartValues object = union(optionalValues, stop == 'none' ? {} : { stop: stop }, empty(sendTo) ? {} : { sendTo: split(access.outputs.destinations, ',') }, {
  image: '${resources.outputs.registryServer}/${image}'
  serviceBusHost: resources.outputs.serviceBusHost
  cosmosEndpoint: resources.outputs.cosmosEndpoint
  database: databaseName
  identity: { clientId: resources.outputs.clientId, serviceAccount: serviceAccount }
  queue: isSubscription ? '' : replace(source, '~', '/')
  topic: isSubscription ? replace(split(source, '/')[0], '~', '/') : ''
  subscription: isSubscription ? last(split(source, '/')) : ''
  retryQueue: replace(retryQueue, '~', '/')
  format: messageFormat
  key: keyExpression
  type: handlerType
  typeFrom: typeFrom
  handlers: handlers
  variables: union(slots == 0 ? {} : { ONEEFFECT_WORKER_SLOTS: string(slots) }, toObject(items(variables), v => v.key, v => string(v.value)))
  keyVault: { name: last(split(vaultId, '/')), tenantId: tenant().tenantId, secrets: vaultReferences }
  scaling: union({ clientId: identities.outputs.scalerClientId }, minReplicas == 2 ? {} : { minReplicas: minReplicas }, maxReplicas == 40 ? {} : { maxReplicas: maxReplicas }, slots == 0 ? {} : { messagesPerReplica: 5 * slots })
  telemetry: union({ connectionString: monitoring.outputs.connectionString }, empty(collectorImage) ? {} : { collectorImage: collectorImage })
})

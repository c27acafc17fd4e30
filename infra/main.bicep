// The resources that oneeffect runs on, in one resource group. The services are deployed
// separately: by azd deploy on Container Apps, by scripts/deploy-aks.sh on AKS.
targetScope = 'subscription'

@description('Name of this deployment, used in resource names.')
@minLength(1)
@maxLength(32)
param environmentName string

@description('Region of all resources. Cosmos DB must have only one write region.')
param location string

@description('Platform that hosts the services.')
@allowed(['containerapps', 'aks'])
param target string = 'containerapps'

@description('Allow access to Service Bus and Cosmos DB only through private endpoints. Uses Service Bus Premium.')
param privateNetwork bool = false

@description('Meet the deny policies of an Azure landing zone: HTTPS to the collector, a security group on each subnet, and purge protection of the vault, which cannot be undone.')
param landingZone bool = false

@description('Service Bus tier. A namespace cannot change its tier.')
@allowed(['Standard', 'Premium'])
param serviceBusTier string = 'Standard'

@description('Messaging units of a Premium namespace. 0 keeps the units that it has, and starts with 1.')
@allowed([0, 1, 2, 4, 8, 16])
param messagingUnits int = 0

@description('The output ONEEFFECT_SERVICEBUS_HOST of the previous provisioning, which shows that the namespace exists.')
param previousServiceBusHost string = ''

@description('Resource ID of a restored Cosmos DB account to use. Its own settings are left unchanged. Empty creates an account.')
param cosmosId string = ''

@description('Cosmos DB capacity mode. serverless bills per request; autoscale bills the peak of each hour and allows higher throughput.')
@allowed(['serverless', 'autoscale'])
param cosmosCapacity string = 'serverless'

@description('Autoscale maximum of each container in RU/s.')
@minValue(1000)
param cosmosMaxThroughput int = 4000

@description('Object ID of the user or group that gets the operator roles of roles.json. Empty assigns none.')
param operatorPrincipalId string = ''

@description('Object ID that runs deploy-aks.sh, if it is not the operator. It administers the cluster.')
param deployerPrincipalId string = ''

@description('Virtual machine size of the AKS nodes.')
param aksNodeSize string = 'Standard_D4ds_v5'

@description('Minimum number of AKS nodes.')
@minValue(1)
param aksNodeCount int = 3

@description('Availability zones of the AKS nodes, separated by commas, or none.')
param aksZones string = '1,2,3'

@description('Image of the OpenTelemetry Collector, such as a copy in the registry. Empty uses the public one.')
param collectorImage string = ''

@description('vCPUs of a collector replica on Container Apps. It gets 2 GiB of memory per vCPU.')
@allowed(['0.25', '0.5', '1', '2'])
param collectorCpu string = '0.5'

@description('Tier of the container registry.')
@allowed(['Basic', 'Standard', 'Premium'])
param registryTier string = 'Standard'

@description('Lock duration of the task queue. A shorter lock recovers sooner from a crash and is renewed more often.')
@minValue(15)
@maxValue(300)
param lockSeconds int = 300

@description('Create the topic task-notifications, which receives an event for every final state.')
param notifications bool = false

@description('Entities that the worker\'s code sends to, as QUEUE or topics/TOPIC. The worker gets the sender role on each.')
param sendTo array = []

@description('Create the entities of sendTo. This overwrites the settings of those that exist.')
param createDestinations bool = true

@description('Whether the projector is deployed.')
param projector bool = true

@description('Whether the demo downstream for taskctl smoke is deployed.')
param demo bool = false

@description('Email address for alerts. Empty sends none.')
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

@description('Monitoring to leave out if Azure rejects it: alerts (with the workbook), diagnostics (the platform\'s logs), or all.')
@allowed(['none', 'alerts', 'diagnostics', 'all'])
param omitMonitoring string = 'none'

@description('The services that are stopped, and so send no heartbeat: workers (with the projector), or all.')
@allowed(['none', 'workers', 'all'])
param stop string = 'none'

var abbreviations = loadJsonContent('abbreviations.json')
var token = toLower(uniqueString(subscription().id, environmentName, location))
var tags = { 'azd-env-name': environmentName }
var maxThroughput = cosmosCapacity == 'serverless' ? 0 : cosmosMaxThroughput
var entities = ['tasks', 'task-events', 'reservations', 'inventory-retry']
var withAlerts = !contains(['alerts', 'all'], omitMonitoring)
var withDiagnostics = !contains(['diagnostics', 'all'], omitMonitoring)
var groupName = '${abbreviations.resourceGroup}${environmentName}'
var namespaceName = '${abbreviations.serviceBusNamespace}${token}'
var tier = privateNetwork ? 'Premium' : serviceBusTier
var keepUnits = tier == 'Premium' && messagingUnits == 0 && contains(previousServiceBusHost, namespaceName)
var restored = !empty(cosmosId)
var accountSubscription = restored ? split(cosmosId, '/')[2] : subscription().subscriptionId
var accountGroup = restored ? split(cosmosId, '/')[4] : groupName

resource group 'Microsoft.Resources/resourceGroups@2024-03-01' = {
  name: groupName
  location: location
  tags: tags
}

module identities 'modules/identities.bicep' = {
  name: 'identities'
  scope: group
  params: {
    prefix: '${abbreviations.managedIdentity}${token}'
    location: location
    tags: tags
  }
}

module monitoring 'modules/monitoring.bicep' = {
  name: 'monitoring'
  scope: group
  params: {
    workspaceName: '${abbreviations.logAnalyticsWorkspace}${token}'
    componentName: '${abbreviations.insightsComponent}${token}'
    location: location
    tags: tags
  }
}

module network 'modules/network.bicep' = if (privateNetwork) {
  name: 'network'
  scope: group
  params: {
    name: '${abbreviations.virtualNetwork}${token}'
    secured: landingZone
    location: location
    tags: tags
  }
}

module units 'modules/namespace-units.bicep' = if (keepUnits) {
  name: 'namespace-units'
  scope: group
  params: { name: namespaceName }
}

module namespace 'modules/namespace.bicep' = {
  name: 'namespace'
  scope: group
  params: {
    name: namespaceName
    location: location
    tags: tags
    skuName: tier
    messagingUnits: keepUnits ? units!.outputs.units : messagingUnits
    publicNetworkAccess: privateNetwork ? 'Disabled' : 'Enabled'
    workspaceId: withDiagnostics ? monitoring.outputs.workspaceId : ''
  }
}

module servicebus 'modules/servicebus.bicep' = {
  name: 'servicebus'
  scope: group
  params: {
    name: namespace.outputs.name
    workerPrincipalId: identities.outputs.workerPrincipalId
    orchestratorPrincipalId: identities.outputs.orchestratorPrincipalId
    projectorPrincipalId: identities.outputs.projectorPrincipalId
    scalerPrincipalId: identities.outputs.scalerPrincipalId
    operatorPrincipalId: operatorPrincipalId
    lockSeconds: lockSeconds
    notifications: notifications
  }
}

module destinations 'modules/servicebus-destinations.bicep' = {
  name: 'destinations'
  scope: group
  params: {
    namespaceName: servicebus.outputs.namespaceName
    principalId: identities.outputs.workerPrincipalId
    sendTo: sendTo
    create: createDestinations
    createdElsewhere: concat(entities, notifications ? ['task-notifications'] : [])
    grantedElsewhere: ['tasks', 'task-events']
  }
}

module cosmos 'modules/cosmos.bicep' = {
  name: 'cosmos'
  scope: resourceGroup(accountSubscription, accountGroup)
  params: {
    name: restored ? last(split(cosmosId, '/')) : '${abbreviations.cosmosAccount}${token}'
    restored: restored
    location: location
    tags: tags
    capacity: cosmosCapacity
    publicNetworkAccess: privateNetwork ? 'Disabled' : 'Enabled'
    workspaceId: withDiagnostics ? monitoring.outputs.workspaceId : ''
  }
}

module database 'modules/database.bicep' = {
  name: 'database'
  scope: resourceGroup(accountSubscription, accountGroup)
  params: {
    accountName: cosmos.outputs.accountName
    name: 'oneeffect'
    containerIds: ['claims', 'executions', 'inventory', 'webhooks', 'preflight']
    maxThroughput: maxThroughput
  }
}

module cosmosRoles 'modules/cosmos-roles.bicep' = {
  name: 'cosmos-roles'
  scope: resourceGroup(accountSubscription, accountGroup)
  params: {
    accountName: cosmos.outputs.accountName
    grants: [
      { principal: identities.outputs.workerPrincipalId, role: 'write', scope: '/dbs/oneeffect/colls/claims', key: 'claims' }
      { principal: identities.outputs.orchestratorPrincipalId, role: 'write', scope: '/dbs/oneeffect/colls/claims', key: 'claims' }
      { principal: identities.outputs.orchestratorPrincipalId, role: 'write', scope: '/dbs/oneeffect/colls/executions', key: 'executions' }
      { principal: identities.outputs.projectorPrincipalId, role: 'write', scope: '/dbs/oneeffect/colls/inventory', key: 'inventory' }
      { principal: identities.outputs.projectorPrincipalId, role: 'write', scope: '/dbs/oneeffect/colls/webhooks', key: 'webhooks' }
      { principal: projector ? identities.outputs.projectorPrincipalId : '', role: 'register', scope: '/dbs/oneeffect/colls/claims', key: 'claims' }
      { principal: operatorPrincipalId, role: 'read', scope: '/dbs/oneeffect', key: 'oneeffect' }
      { principal: operatorPrincipalId, role: 'write', scope: '/dbs/oneeffect/colls/preflight', key: 'preflight' }
      // For taskctl upgrade, which records the format version in the claims container.
      { principal: operatorPrincipalId, role: 'write', scope: '/dbs/oneeffect/colls/claims', key: 'claims' }
    ]
  }
  // Assign roles after every other change to the account, because an assignment needs an exclusive lock.
  dependsOn: [database, endpoints]
}

module vault 'modules/vault.bicep' = {
  name: 'vault'
  scope: group
  params: {
    name: '${abbreviations.keyVault}${token}'
    location: location
    tags: tags
    purgeProtection: landingZone
  }
}

module vaultAccess 'modules/vault-access.bicep' = {
  name: 'vault-access'
  scope: group
  params: { name: vault.outputs.name, principalId: identities.outputs.workerPrincipalId, operatorPrincipalId: operatorPrincipalId }
}

module endpoints 'modules/endpoints.bicep' = if (privateNetwork) {
  name: 'endpoints'
  scope: group
  params: {
    prefix: '${abbreviations.privateEndpoint}${token}'
    location: location
    tags: tags
    networkId: privateNetwork ? network!.outputs.networkId : ''
    subnetId: privateNetwork ? network!.outputs.endpointsSubnetId : ''
    namespaceId: servicebus.outputs.namespaceId
    accountId: cosmos.outputs.accountId
    accountSuffix: restored ? '-${uniqueString(toLower(cosmosId))}' : ''
  }
}

module registry 'modules/registry.bicep' = {
  name: 'registry'
  scope: group
  params: {
    name: '${abbreviations.containerRegistry}${token}'
    tier: registryTier
    location: location
    tags: tags
    pullPrincipalIds: [identities.outputs.workerPrincipalId, identities.outputs.orchestratorPrincipalId, identities.outputs.projectorPrincipalId]
  }
}

module environment 'modules/environment.bicep' = if (target == 'containerapps') {
  name: 'environment'
  scope: group
  params: {
    name: '${abbreviations.containerAppsEnvironment}${token}'
    location: location
    tags: tags
    subnetId: privateNetwork ? network!.outputs.appsSubnetId : ''
    workspaceId: withDiagnostics ? monitoring.outputs.workspaceId : ''
  }
}

module containerapps 'modules/containerapps.bicep' = if (target == 'containerapps') {
  name: 'containerapps'
  scope: group
  params: {
    environmentId: target == 'containerapps' ? environment!.outputs.id : ''
    collectorName: 'ca-collector'
    location: location
    tags: tags
    httpsOnly: landingZone
    insightsConnectionString: monitoring.outputs.connectionString
    collectorImage: collectorImage
    collectorCpu: collectorCpu
    registryServer: registry.outputs.loginServer
    pullIdentityId: identities.outputs.workerId
  }
}

module aks 'modules/aks.bicep' = if (target == 'aks') {
  name: 'aks'
  scope: group
  params: {
    name: '${abbreviations.kubernetesCluster}${token}'
    location: location
    tags: tags
    subnetId: privateNetwork ? network!.outputs.clusterSubnetId : ''
    workspaceId: withDiagnostics ? monitoring.outputs.workspaceId : ''
    adminPrincipalIds: filter(union([operatorPrincipalId], [deployerPrincipalId]), id => !empty(id))
    nodeSize: aksNodeSize
    nodeCount: aksNodeCount
    zones: aksZones == 'none' ? [] : split(replace(aksZones, ' ', ''), ',')
    registryName: registry.outputs.name
    workerIdentityName: identities.outputs.workerName
    orchestratorIdentityName: identities.outputs.orchestratorName
    projectorIdentityName: identities.outputs.projectorName
    scalerIdentityName: identities.outputs.scalerName
  }
}

module alerts 'modules/alerts.bicep' = if (withAlerts) {
  name: 'alerts'
  scope: group
  params: {
    location: location
    tags: tags
    actionGroupName: '${abbreviations.insightsActionGroup}${token}'
    alertEmail: alertEmail
    workspaceId: monitoring.outputs.workspaceId
    namespaceId: servicebus.outputs.namespaceId
    accountId: cosmos.outputs.accountId
    databaseName: 'oneeffect'
    services: { none: concat(['worker', 'orchestrator'], projector ? ['projector'] : []), workers: ['orchestrator'], all: [] }[stop]
    usualBacklog: usualBacklog
    sizeAlertMegabytes: sizeAlertMegabytes
    warningAlertMinutes: warningAlertMinutes
    entities: entities
    sources: concat(['tasks', 'task-events'], projector ? ['reservations', 'inventory-retry'] : [])
  }
}

module workbook 'modules/workbook.bicep' = if (withAlerts) {
  name: 'workbook'
  scope: group
  params: {
    location: location
    tags: tags
    workspaceId: monitoring.outputs.workspaceId
  }
}

output AZURE_RESOURCE_GROUP string = group.name
output AZURE_CONTAINER_REGISTRY_ENDPOINT string = registry.outputs.loginServer
output AZURE_AKS_CLUSTER_NAME string = target == 'aks' ? aks!.outputs.clusterName : ''
output AZURE_KEY_VAULT_NAME string = vault.outputs.name
output ONEEFFECT_API_URL string = target == 'containerapps' ? 'https://ca-orchestrator.${environment!.outputs.domain}' : ''
output ONEEFFECT_WEBHOOKS_URL string = target == 'containerapps' && projector ? 'https://ca-projector.${environment!.outputs.domain}/webhooks' : ''
output ONEEFFECT_DEMO_URL string = !demo ? '' : target == 'aks' ? 'http://demo:8082' : 'https://ca-demo.${environment!.outputs.domain}'

// Read by the predown hook of azure.yaml.
output ONEEFFECT_SELF_CONTAINED string = restored ? 'false' : 'true'

// Inputs of SERVICE.parameters.json and scripts/deploy-aks.sh.
output AZURE_TENANT_ID string = subscription().tenantId
output AZURE_KEY_VAULT_ENDPOINT string = vaultAccess.outputs.url
output AZURE_CONTAINER_APPS_ENVIRONMENT_ID string = target == 'containerapps' ? environment!.outputs.id : ''
output APPLICATIONINSIGHTS_CONNECTION_STRING string = monitoring.outputs.connectionString
output ONEEFFECT_COLLECTOR_URL string = target == 'containerapps' ? containerapps!.outputs.collectorUrl : ''
output ONEEFFECT_NOTIFY_TOPIC string = servicebus.outputs.notifyTopic
output ONEEFFECT_SERVICEBUS_NAME string = servicebus.outputs.namespaceName
output ONEEFFECT_SERVICEBUS_HOST string = servicebus.outputs.host
output ONEEFFECT_DESTINATIONS string = destinations.outputs.names
output ONEEFFECT_COSMOS_ENDPOINT string = database.outputs.endpoint
output ONEEFFECT_WORKER_CLIENT_ID string = identities.outputs.workerClientId
output ONEEFFECT_ORCHESTRATOR_CLIENT_ID string = identities.outputs.orchestratorClientId
output ONEEFFECT_PROJECTOR_CLIENT_ID string = identities.outputs.projectorClientId
output ONEEFFECT_SCALER_CLIENT_ID string = identities.outputs.scalerClientId
output ONEEFFECT_WORKER_IDENTITY_ID string = identities.outputs.workerId
output ONEEFFECT_ORCHESTRATOR_IDENTITY_ID string = identities.outputs.orchestratorId
output ONEEFFECT_PROJECTOR_IDENTITY_ID string = identities.outputs.projectorId
output ONEEFFECT_SCALER_IDENTITY_ID string = identities.outputs.scalerId

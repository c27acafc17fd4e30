// A worker on Container Apps for an existing namespace, Cosmos DB account and registry.
// Deploy it with az into a resource group of its own. It adds role assignments and one
// database to the existing resources.
param location string = resourceGroup().location

@description('Resource ID of the Service Bus namespace.')
param serviceBusId string

@description('What to consume: QUEUE, or TOPIC/SUBSCRIPTION.')
@minLength(1)
param source string

@description('Existing queue for scheduled retries of a subscription. Empty retries in place.')
param retryQueue string = ''

@description('Resource ID of the Cosmos DB account. It must have one write region.')
param cosmosId string

@description('Database to create for the claims.')
param databaseName string = 'oneeffect-worker'

@description('Autoscale maximum of the claims container in RU/s. Use 0 for a serverless account.')
param maxThroughput int = 0

@description('Resource ID of the container registry.')
param registryId string

@description('Image in that registry, as REPOSITORY:TAG.')
param image string

@allowed(['json', 'cloudevents', 'eventgrid', 'masstransit', 'nservicebus'])
param messageFormat string

@description('jq expression for the idempotency key. Required for the json format.')
param keyExpression string = ''

@description('Handler that runs every message. Empty chooses it by the message type.')
param handlerType string = ''

@description('Where the message type comes from: none to deduplicate by key alone (needs handlerType), or a jq expression. Empty uses the Subject, or the type of the format. Stop the workers before you change it.')
param typeFrom string = ''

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

@description('Object ID of the user or group that handles dead letters with taskctl.')
param operatorPrincipalId string = ''
param alertEmail string = ''

var token = uniqueString(resourceGroup().id)
var isSubscription = contains(source, '/')
var entity = split(source, '/')[0]
var subscriptionName = isSubscription ? split(source, '/')[1] : ''
// Resource Manager evaluates the scope of a module even if its condition is false.
var vaultScope = empty(vaultId) ? resourceGroup().id : vaultId

resource worker 'Microsoft.ManagedIdentity/userAssignedIdentities@2023-01-31' = {
  name: 'id-${token}-worker'
  location: location
}

resource scaler 'Microsoft.ManagedIdentity/userAssignedIdentities@2023-01-31' = {
  name: 'id-${token}-scaler'
  location: location
}

module servicebus 'modules/servicebus-access.bicep' = {
  name: 'servicebus-${token}'
  scope: resourceGroup(split(serviceBusId, '/')[2], split(serviceBusId, '/')[4])
  params: {
    name: last(split(serviceBusId, '/'))
    grants: [
      { principal: worker.properties.principalId, type: 'ServicePrincipal', role: 'receive', entity: source }
      { principal: worker.properties.principalId, type: 'ServicePrincipal', role: 'send', entity: isSubscription ? '' : source }
      { principal: worker.properties.principalId, type: 'ServicePrincipal', role: 'receive', entity: retryQueue }
      { principal: worker.properties.principalId, type: 'ServicePrincipal', role: 'send', entity: retryQueue }
      { principal: scaler.properties.principalId, type: 'ServicePrincipal', role: 'own', entity: source }
      { principal: operatorPrincipalId, type: null, role: 'own', entity: source }
      { principal: operatorPrincipalId, type: null, role: 'own', entity: retryQueue }
    ]
  }
}

module database 'modules/database.bicep' = {
  name: 'database-${token}'
  scope: resourceGroup(split(cosmosId, '/')[2], split(cosmosId, '/')[4])
  params: {
    accountName: last(split(cosmosId, '/'))
    name: databaseName
    containerIds: ['claims', 'preflight']
    maxThroughput: maxThroughput
  }
}

module cosmosRoles 'modules/cosmos-roles.bicep' = {
  name: 'cosmos-roles-${token}'
  scope: resourceGroup(split(cosmosId, '/')[2], split(cosmosId, '/')[4])
  params: {
    accountName: last(split(cosmosId, '/'))
    grants: [
      { principal: worker.properties.principalId, role: 'write', scope: '/dbs/${databaseName}/colls/claims', key: '${databaseName}/claims' }
      { principal: operatorPrincipalId, role: 'write', scope: '/dbs/${databaseName}', key: '${databaseName}/all' }
    ]
  }
  dependsOn: [database]
}

module registry 'modules/registry-access.bicep' = {
  name: 'registry-${token}'
  scope: resourceGroup(split(registryId, '/')[2], split(registryId, '/')[4])
  params: { name: last(split(registryId, '/')), principalId: worker.properties.principalId }
}

module vault 'modules/vault-access.bicep' = if (!empty(vaultId)) {
  name: 'vault-${token}'
  scope: resourceGroup(split(vaultScope, '/')[2], split(vaultScope, '/')[4])
  params: { name: last(split(vaultScope, '/')), principalId: worker.properties.principalId }
}

module monitoring 'modules/monitoring.bicep' = {
  name: 'monitoring'
  params: { workspaceName: 'log-${token}', componentName: 'appi-${token}', location: location, tags: {} }
}

module containerapps 'modules/containerapps.bicep' = {
  name: 'containerapps'
  params: {
    environmentName: 'cae-${token}'
    collectorName: 'ca-collector'
    location: location
    tags: {}
    subnetId: subnetId
    workspaceId: monitoring.outputs.workspaceId
    insightsConnectionString: monitoring.outputs.connectionString
  }
}

var settings = {
  ONEEFFECT_WORKER_PROBES: '0.0.0.0:8086'
  ONEEFFECT_WORKER_COSMOS_DATABASE: databaseName
  ONEEFFECT_WORKER_QUEUE: isSubscription ? '' : entity
  ONEEFFECT_WORKER_TOPIC: isSubscription ? entity : ''
  ONEEFFECT_WORKER_SUBSCRIPTION: subscriptionName
  ONEEFFECT_WORKER_RETRY_QUEUE: retryQueue
  ONEEFFECT_WORKER_FORMAT: messageFormat
  ONEEFFECT_WORKER_KEY: keyExpression
  ONEEFFECT_WORKER_TYPE: handlerType
  ONEEFFECT_WORKER_TYPE_FROM: typeFrom
}

module app 'modules/app.bicep' = {
  name: 'worker-app'
  params: {
    service: 'worker'
    location: location
    image: '${registry.outputs.loginServer}/${image}'
    platform: {
      tags: {}
      environmentId: containerapps.outputs.environmentId
      registryServer: registry.outputs.loginServer
      identityId: worker.id
      clientId: worker.properties.clientId
      scalerIdentityId: scaler.id
      serviceBusHost: servicebus.outputs.host
      cosmosEndpoint: database.outputs.endpoint
      collectorUrl: containerapps.outputs.collectorUrl
    }
    port: 8086
    minReplicas: 1
    maxReplicas: 20
    scaleOn: union({ messageCount: '40' }, isSubscription ? { topicName: entity, subscriptionName: subscriptionName } : { queueName: entity })
    variables: union(settings, variables)
    vaultReferences: vaultReferences
    vaultUrl: empty(vaultId) ? '' : vault!.outputs.url
    handlers: handlers
  }
  dependsOn: [cosmosRoles]
}

module alerts 'modules/alerts.bicep' = {
  name: 'alerts'
  params: {
    location: location
    tags: {}
    actionGroupName: 'ag-${token}'
    alertEmail: alertEmail
    workspaceId: monitoring.outputs.workspaceId
    namespaceId: serviceBusId
    accountId: cosmosId
    services: ['worker']
    entities: empty(retryQueue) ? [entity] : [entity, retryQueue]
  }
}

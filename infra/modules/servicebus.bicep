// The Service Bus entities of the full stack and their role assignments. make infra-check
// compares them with emulator/config.json and infra/roles.json.
param name string
param workerPrincipalId string
param orchestratorPrincipalId string
param projectorPrincipalId string
param scalerPrincipalId string
param operatorPrincipalId string
param lockSeconds int
param notifications bool

resource namespace 'Microsoft.ServiceBus/namespaces@2026-01-01' existing = {
  name: name
}

resource tasks 'Microsoft.ServiceBus/namespaces/queues@2026-01-01' = {
  parent: namespace
  name: 'tasks'
  properties: {
    lockDuration: 'PT${lockSeconds}S'
    maxDeliveryCount: 10
    defaultMessageTimeToLive: 'P14D'
    deadLetteringOnMessageExpiration: true
    // An optimisation only: correctness does not depend on duplicate detection.
    requiresDuplicateDetection: true
    duplicateDetectionHistoryTimeWindow: 'PT5M'
    requiresSession: false
    maxSizeInMegabytes: 5120
  }
}

resource taskEvents 'Microsoft.ServiceBus/namespaces/topics@2026-01-01' = {
  parent: namespace
  name: 'task-events'
  properties: {
    defaultMessageTimeToLive: 'P14D'
    // A republished completion must be delivered again.
    requiresDuplicateDetection: false
    maxSizeInMegabytes: 5120
  }
}

resource orchestrator 'Microsoft.ServiceBus/namespaces/topics/subscriptions@2026-01-01' = {
  parent: taskEvents
  name: 'orchestrator'
  properties: {
    lockDuration: 'PT5M'
    maxDeliveryCount: 10
    defaultMessageTimeToLive: 'P14D'
    deadLetteringOnMessageExpiration: true
    requiresSession: false
  }
}

resource reservations 'Microsoft.ServiceBus/namespaces/topics@2026-01-01' = {
  parent: namespace
  name: 'reservations'
  properties: {
    defaultMessageTimeToLive: 'P14D'
    requiresDuplicateDetection: false
    maxSizeInMegabytes: 5120
  }
}

resource inventory 'Microsoft.ServiceBus/namespaces/topics/subscriptions@2026-01-01' = {
  parent: reservations
  name: 'inventory'
  properties: {
    lockDuration: 'PT5M'
    maxDeliveryCount: 10
    defaultMessageTimeToLive: 'P14D'
    deadLetteringOnMessageExpiration: true
    requiresSession: false
  }
}

// The projector's -retry-queue. A replay to the topic would reach every subscriber.
resource inventoryRetry 'Microsoft.ServiceBus/namespaces/queues@2026-01-01' = {
  parent: namespace
  name: 'inventory-retry'
  properties: {
    lockDuration: 'PT5M'
    maxDeliveryCount: 10
    defaultMessageTimeToLive: 'P14D'
    deadLetteringOnMessageExpiration: true
    requiresDuplicateDetection: true
    duplicateDetectionHistoryTimeWindow: 'PT5M'
    requiresSession: false
    maxSizeInMegabytes: 5120
  }
}

var sender = subscriptionResourceId('Microsoft.Authorization/roleDefinitions', '69a216fc-b8fb-44d8-bc22-1f3c2cd27a39')
var receiver = subscriptionResourceId('Microsoft.Authorization/roleDefinitions', '4f6d3b9b-027b-4f4c-9142-0e5a2a2247e0')
var owner = subscriptionResourceId('Microsoft.Authorization/roleDefinitions', '090c5cfd-751d-490a-894a-3ce6f1109419')

// The worker receives tasks, schedules retries and publishes task events.
resource workerReceivesTasks 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: tasks
  name: guid(tasks.id, workerPrincipalId, receiver)
  properties: { principalId: workerPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: receiver }
}

resource workerSendsTasks 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: tasks
  name: guid(tasks.id, workerPrincipalId, sender)
  properties: { principalId: workerPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: sender }
}

resource workerSendsEvents 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: taskEvents
  name: guid(taskEvents.id, workerPrincipalId, sender)
  properties: { principalId: workerPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: sender }
}

// The orchestrator sends tasks, reads their dead-letter queue and receives task events.
resource orchestratorSendsTasks 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: tasks
  name: guid(tasks.id, orchestratorPrincipalId, sender)
  properties: { principalId: orchestratorPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: sender }
}

resource orchestratorReceivesTasks 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: tasks
  name: guid(tasks.id, orchestratorPrincipalId, receiver)
  properties: { principalId: orchestratorPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: receiver }
}

resource orchestratorReceivesEvents 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: orchestrator
  name: guid(orchestrator.id, orchestratorPrincipalId, receiver)
  properties: { principalId: orchestratorPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: receiver }
}

resource projectorReceivesReservations 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: inventory
  name: guid(inventory.id, projectorPrincipalId, receiver)
  properties: { principalId: projectorPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: receiver }
}

resource projectorReceivesRetries 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: inventoryRetry
  name: guid(inventoryRetry.id, projectorPrincipalId, receiver)
  properties: { principalId: projectorPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: receiver }
}

resource projectorSendsRetries 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: inventoryRetry
  name: guid(inventoryRetry.id, projectorPrincipalId, sender)
  properties: { principalId: projectorPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: sender }
}

// The scaler reads message counts from the management API, for which only Data Owner
// is documented. The role is scoped to the entities that it monitors.
resource scalerSeesTasks 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: tasks
  name: guid(tasks.id, scalerPrincipalId, owner)
  properties: { principalId: scalerPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: owner }
}

resource scalerSeesEvents 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: orchestrator
  name: guid(orchestrator.id, scalerPrincipalId, owner)
  properties: { principalId: scalerPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: owner }
}

resource scalerSeesReservations 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: inventory
  name: guid(inventory.id, scalerPrincipalId, owner)
  properties: { principalId: scalerPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: owner }
}

resource scalerSeesRetries 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: inventoryRetry
  name: guid(inventoryRetry.id, scalerPrincipalId, owner)
  properties: { principalId: scalerPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: owner }
}

// taskctl doctor reads entity settings, and taskctl preflight creates a temporary queue.
resource operatorManages 'Microsoft.Authorization/roleAssignments@2022-04-01' = if (!empty(operatorPrincipalId)) {
  scope: namespace
  name: guid(namespace.id, operatorPrincipalId, owner)
  properties: { principalId: operatorPrincipalId, roleDefinitionId: owner }
}

// Consumers create their own subscriptions.
resource notificationTopic 'Microsoft.ServiceBus/namespaces/topics@2026-01-01' = if (notifications) {
  parent: namespace
  name: 'task-notifications'
  properties: {
    defaultMessageTimeToLive: 'P14D'
    requiresDuplicateDetection: false
    maxSizeInMegabytes: 5120
    supportOrdering: true
  }
}

resource orchestratorNotifies 'Microsoft.Authorization/roleAssignments@2022-04-01' = if (notifications) {
  scope: notificationTopic
  name: guid(notificationTopic.id, orchestratorPrincipalId, sender)
  properties: { principalId: orchestratorPrincipalId, principalType: 'ServicePrincipal', roleDefinitionId: sender }
}

output namespaceId string = namespace.id
output namespaceName string = namespace.name
output host string = replace(replace(namespace.properties.serviceBusEndpoint, 'https://', ''), ':443/', '')
output notifyTopic string = notifications ? notificationTopic.name : ''

// The topic that taskctl evidence run uses. Its probes write wrong stock on purpose, so
// they share no entity with the services.
param namespaceName string
param operatorPrincipalId string

resource namespace 'Microsoft.ServiceBus/namespaces@2026-01-01' existing = {
  name: namespaceName
}

resource evidence 'Microsoft.ServiceBus/namespaces/topics@2026-01-01' = {
  parent: namespace
  name: 'evidence'
  properties: {
    defaultMessageTimeToLive: 'PT1H'
    requiresDuplicateDetection: false
  }
}

resource probes 'Microsoft.ServiceBus/namespaces/topics/subscriptions@2026-01-01' = {
  parent: evidence
  name: 'probes'
  properties: {
    // Short, because the probes wait for a killed process's lock to expire.
    lockDuration: 'PT5S'
    maxDeliveryCount: 10
    defaultMessageTimeToLive: 'PT1H'
    deadLetteringOnMessageExpiration: false
    requiresSession: false
  }
}

var sender = subscriptionResourceId('Microsoft.Authorization/roleDefinitions', '69a216fc-b8fb-44d8-bc22-1f3c2cd27a39')
var receiver = subscriptionResourceId('Microsoft.Authorization/roleDefinitions', '4f6d3b9b-027b-4f4c-9142-0e5a2a2247e0')

resource operatorSends 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: evidence
  name: guid(evidence.id, operatorPrincipalId, sender)
  properties: { principalId: operatorPrincipalId, roleDefinitionId: sender }
}

resource operatorReceives 'Microsoft.Authorization/roleAssignments@2022-04-01' = {
  scope: probes
  name: guid(probes.id, operatorPrincipalId, receiver)
  properties: { principalId: operatorPrincipalId, roleDefinitionId: receiver }
}

// The queues and topics that a worker's own code sends to, and its sender role on each.
param namespaceName string

@description('Empty assigns no roles.')
param principalId string

@description('QUEUE or topics/TOPIC, with ~ for a / within a name. queues/QUEUE is accepted too.')
@maxLength(64)
param sendTo array

@description('Whether to create the destinations. This overwrites the settings of those that exist.')
param create bool

@description('Names of the entities that another module creates.')
param createdElsewhere array

@description('Names of the entities on which another module assigns the role. Azure rejects a second assignment.')
param grantedElsewhere array

var sender = subscriptionResourceId('Microsoft.Authorization/roleDefinitions', '69a216fc-b8fb-44d8-bc22-1f3c2cd27a39')

// Entity names are case-insensitive.
var paths = union(map(sendTo, d => toLower(contains(d, '/') ? d : 'queues/${d}')), [])
var parsed = map(paths, p => { path: p, kind: split(p, '/')[0], name: split(p, '/')[1] })
var invalid = filter(parsed, d => empty(d.name) || !contains(['queues/${d.name}', 'topics/${d.name}'], d.path))
// For invalid input, this looks up an error message as a key. The key does not exist, so the deployment
// fails with an error that quotes the message.
var destinations = { valid: parsed }[empty(invalid)
  ? 'valid'
  : 'sendTo has ${join(map(invalid, d => d.path), ', ')}: write QUEUE or topics/TOPIC, with ~ for a / within a name']

var created = filter(destinations, d => create && !contains(map(createdElsewhere, name => toLower(name)), d.name))
var granted = filter(destinations, d => !empty(principalId) && !contains(map(grantedElsewhere, name => toLower(name)), d.name))
var onQueues = filter(granted, d => d.kind == 'queues')
var onTopics = filter(granted, d => d.kind == 'topics')

resource newQueues 'Microsoft.ServiceBus/namespaces/queues@2021-11-01' = [for d in filter(created, c => c.kind == 'queues'): {
  name: '${namespaceName}/${d.name}'
  properties: { lockDuration: 'PT5M', maxDeliveryCount: 10, deadLetteringOnMessageExpiration: true, maxSizeInMegabytes: 5120 }
}]

resource newTopics 'Microsoft.ServiceBus/namespaces/topics@2021-11-01' = [for d in filter(created, c => c.kind == 'topics'): {
  name: '${namespaceName}/${d.name}'
  properties: { maxSizeInMegabytes: 5120, supportOrdering: true }
}]

resource queues 'Microsoft.ServiceBus/namespaces/queues@2021-11-01' existing = [for d in onQueues: {
  name: '${namespaceName}/${d.name}'
}]

resource topics 'Microsoft.ServiceBus/namespaces/topics@2021-11-01' existing = [for d in onTopics: {
  name: '${namespaceName}/${d.name}'
}]

resource queueRoles 'Microsoft.Authorization/roleAssignments@2022-04-01' = [for (d, i) in onQueues: {
  scope: queues[i]
  name: guid(queues[i].id, principalId, sender)
  properties: { principalId: principalId, principalType: 'ServicePrincipal', roleDefinitionId: sender }
  dependsOn: [newQueues]
}]

resource topicRoles 'Microsoft.Authorization/roleAssignments@2022-04-01' = [for (d, i) in onTopics: {
  scope: topics[i]
  name: guid(topics[i].id, principalId, sender)
  properties: { principalId: principalId, principalType: 'ServicePrincipal', roleDefinitionId: sender }
  dependsOn: [newTopics]
}]

@description('The value of the worker\'s -send-to.')
output names string = join(map(destinations, d => d.name), ',')

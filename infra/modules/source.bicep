// The entities of a standalone worker. An empty name creates nothing.
param namespaceName string

@description('Each is QUEUE, or TOPIC/SUBSCRIPTION.')
param sources array

var distinct = union(sources, [])
var queueNames = filter(distinct, name => !empty(name) && !contains(name, '/'))
var subscriptionPaths = filter(distinct, name => contains(name, '/'))
var topicNames = union(map(subscriptionPaths, path => split(path, '/')[0]), [])

// The default time to live is unlimited, so a message outlasts any outage.
var receiving = { lockDuration: 'PT5M', maxDeliveryCount: 10, deadLetteringOnMessageExpiration: true }

// The most that the Standard tier allows. The timer of an answered wait stays in its queue until it is due.
var capacity = { maxSizeInMegabytes: 5120 }

resource queues 'Microsoft.ServiceBus/namespaces/queues@2021-11-01' = [for name in queueNames: {
  name: '${namespaceName}/${name}'
  properties: union(receiving, capacity)
}]

resource topics 'Microsoft.ServiceBus/namespaces/topics@2021-11-01' = [for name in topicNames: {
  name: '${namespaceName}/${name}'
  properties: union(capacity, { supportOrdering: true })
}]

resource subscriptions 'Microsoft.ServiceBus/namespaces/topics/subscriptions@2021-11-01' = [for path in subscriptionPaths: {
  name: '${namespaceName}/${path}'
  properties: receiving
  dependsOn: [topics]
}]

// The projector. azd deploy applies this template after it has pushed the image.
param location string = resourceGroup().location
@minLength(1)
param image string
param platform object

@description('Name of the webhook source. Empty disables webhooks.')
param webhookSource string
@secure()
param webhookSecret string

@description('workers and all stop the projector.')
@allowed(['none', 'workers', 'all'])
param stop string = 'none'

module app 'modules/app.bicep' = {
  name: 'projector-app'
  params: {
    service: 'projector'
    location: location
    image: image
    platform: platform
    port: 8083
    minReplicas: 1
    maxReplicas: 10
    stopped: stop != 'none'
    scaleOn: { topicName: 'reservations', subscriptionName: 'inventory', messageCount: '200' }
    retryQueue: 'inventory-retry'
    variables: {
      ONEEFFECT_PROJECTOR_RETRY_QUEUE: 'inventory-retry'
      ONEEFFECT_PROJECTOR_LOCK: '5m'
      ONEEFFECT_PROJECTOR_GRACE: '90s'
      ONEEFFECT_PROJECTOR_LISTEN: '0.0.0.0:8083'
      ONEEFFECT_PROJECTOR_RESERVATION_TTL: '336h'
    }
    secretVariables: empty(webhookSource) ? {} : { 'WEBHOOK_SECRET_${toUpper(replace(webhookSource, '-', '_'))}': webhookSecret }
  }
}

// Clear the hash that azd stores. Otherwise azd may skip this template, even if its parameters changed.
output SERVICE_PROJECTOR_TEMPLATE_HASH string = ''

// The worker. azd deploy applies this template after it has pushed the image.
param location string = resourceGroup().location
@minLength(1)
param image string
param platform object

@description('Environment variables for handlers.yaml and for worker settings. Empty values are omitted.')
param variables object

@description('Variable name to the name of a secret in the Key Vault.')
param vaultReferences object
param vaultUrl string

@description('URL of the demo downstream, or empty. It is the default of CRM_URL and PRINT_URL.')
param demoUrl string

// The worker discovers the lock duration and derives its timing from it.
var defaults = {
  ONEEFFECT_WORKER_MAX_DELIVERY: '10'
  ONEEFFECT_WORKER_PROBES: '0.0.0.0:8086'
  CRM_URL: demoUrl
  PRINT_URL: demoUrl
}

module app 'modules/app.bicep' = {
  name: 'worker-app'
  params: {
    service: 'worker'
    location: location
    image: image
    platform: platform
    port: 8086
    minReplicas: 1
    maxReplicas: 20
    scaleOn: { queueName: 'tasks', messageCount: '40' }
    variables: union(defaults, toObject(filter(items(variables), v => !empty(string(v.value))), v => v.key, v => v.value))
    vaultReferences: vaultReferences
    vaultUrl: vaultUrl
    handlers: loadTextContent('../handlers.yaml')
  }
}

// azd may skip a template whose hash it has stored, even if its parameters changed.
output SERVICE_WORKER_TEMPLATE_HASH string = ''

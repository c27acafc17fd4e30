// The OpenTelemetry Collector on Container Apps. The services are not here: azd deploy
// applies infra/SERVICE.bicep, so provisioning never changes an image.
param environmentId string
param collectorName string
param location string
param tags object

@description('Accept only HTTPS. A service that still has the HTTP address cannot export until it is deployed again.')
param httpsOnly bool

@secure()
param insightsConnectionString string

@description('Empty uses the public image. One in registryServer is pulled with pullIdentityId.')
param collectorImage string
param registryServer string
param pullIdentityId string

@description('vCPUs of a collector replica: a key of sizes.json.')
param collectorCpu string = '0.5'

var size = loadJsonContent('sizes.json')[collectorCpu]
var publicImage = 'ghcr.io/open-telemetry/opentelemetry-collector-releases/opentelemetry-collector-contrib:0.165.0'
var configuration = loadTextContent('../collector/config.yaml')
var fromRegistry = split(collectorImage, '/')[0] == registryServer

// The managed OpenTelemetry agent cannot export metrics to Application Insights, so a
// collector is deployed instead.
resource collector 'Microsoft.App/containerApps@2026-01-01' = {
  name: collectorName
  location: location
  tags: tags
  identity: fromRegistry ? { type: 'UserAssigned', userAssignedIdentities: { '${pullIdentityId}': {} } } : { type: 'None' }
  properties: {
    environmentId: environmentId
    configuration: {
      activeRevisionsMode: 'Single'
      // The identity pulls the image. The container cannot get its token.
      identitySettings: fromRegistry ? [{ identity: pullIdentityId, lifecycle: 'None' }] : []
      registries: fromRegistry ? [{ server: registryServer, identity: pullIdentityId }] : []
      secrets: [
        { name: 'connection-string', value: insightsConnectionString }
        // This is not confidential. It is a secret because only a secret can be mounted as a file.
        #disable-next-line use-secure-value-for-secure-inputs
        { name: 'configuration', value: configuration }
      ]
      // Reachable only inside the environment.
      ingress: {
        external: false
        targetPort: 4318
        transport: 'http'
        allowInsecure: !httpsOnly
      }
    }
    template: {
      containers: [
        {
          name: 'collector'
          image: empty(collectorImage) ? publicImage : collectorImage
          args: ['--config=/etc/collector/config.yaml']
          env: [
            { name: 'APPLICATIONINSIGHTS_CONNECTION_STRING', secretRef: 'connection-string' }
            { name: 'GOMEMLIMIT', value: size.goMemoryLimit }
            { name: 'HEAP_LIMIT_MIB', value: size.collectorHeapMiB }
            // A changed secret does not start a new revision. A changed variable does. The connection
            // string contains a random key, so it cannot be guessed from the hash.
            { name: 'SECRETS_HASH', value: uniqueString(configuration, insightsConnectionString) }
          ]
          resources: { cpu: json(collectorCpu), memory: size.memory }
          volumeMounts: [
            { volumeName: 'configuration', mountPath: '/etc/collector' }
          ]
        }
      ]
      scale: { minReplicas: 1, maxReplicas: 3 }
      volumes: [
        {
          name: 'configuration'
          storageType: 'Secret'
          secrets: [
            { secretRef: 'configuration', path: 'config.yaml' }
          ]
        }
      ]
    }
  }
}

// The environment's certificate covers only the full host name.
output collectorUrl string = httpsOnly ? 'https://${collector.properties.configuration.ingress.fqdn}' : 'http://${collector.name}'

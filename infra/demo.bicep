// The demo downstream for taskctl smoke. It is public and has no authentication, so that
// taskctl can read its ledger. Send it test data only.
param location string = resourceGroup().location
@minLength(1)
param image string
param environmentName string
param environmentId string
param registryServer string
param pullIdentityId string

resource app 'Microsoft.App/containerApps@2026-01-01' = {
  name: 'ca-demo'
  location: location
  tags: { 'azd-env-name': environmentName, 'azd-service-name': 'demo' }
  identity: {
    type: 'UserAssigned'
    userAssignedIdentities: { '${pullIdentityId}': {} }
  }
  properties: {
    environmentId: environmentId
    configuration: {
      activeRevisionsMode: 'Single'
      // The identity pulls the image. The container cannot get its token.
      identitySettings: [{ identity: pullIdentityId, lifecycle: 'None' }]
      registries: [{ server: registryServer, identity: pullIdentityId }]
      ingress: { external: true, targetPort: 8082, transport: 'http', allowInsecure: false }
    }
    template: {
      containers: [
        {
          name: 'demo'
          image: image
          args: ['-expose', '-downstream=0.0.0.0:8082']
          env: [{ name: 'GOMEMLIMIT', value: '900MiB' }]
          resources: { cpu: json('0.5'), memory: '1Gi' }
        }
      ]
      // The ledger is in memory.
      scale: { minReplicas: 1, maxReplicas: 1 }
    }
  }
}

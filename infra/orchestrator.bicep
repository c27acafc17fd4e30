// The orchestrator. azd deploy applies this template after it has pushed the image.
param location string = resourceGroup().location
@minLength(1)
param image string
param platform object

@description('Issuer of bearer tokens. infra/scripts/register-app.sh sets this and the other oidc parameters.')
param oidcIssuer string
param oidcAudience string

@description('Client ID for dashboard sign-in. Empty disables sign-in.')
param oidcClient string
@secure()
param oidcClientSecret string
param oidcScope string

@description('Public URL of the dashboard. Empty means apiUrl.')
param pageUrl string
param apiUrl string

@description('Topic for final-state notifications. Empty disables them.')
param notifyTopic string

@description('all stops the orchestrator.')
@allowed(['none', 'workers', 'all'])
param stop string = 'none'

// Until the API is registered, it requires a token for an audience that cannot exist: in a
// v2.0 token of Entra ID, the audience is an application ID.
var tenantIssuer = '${environment().authentication.loginEndpoint}${tenant().tenantId}/v2.0'
var unregistered = empty(oidcIssuer) && empty(oidcAudience)

module app 'modules/app.bicep' = {
  name: 'orchestrator-app'
  params: {
    service: 'orchestrator'
    location: location
    image: image
    platform: platform
    port: 8080
    minReplicas: 2
    maxReplicas: 10
    stopped: stop == 'all'
    scaleOn: { topicName: 'task-events', subscriptionName: 'orchestrator', messageCount: '200' }
    variables: {
      ONEEFFECT_ORCHESTRATOR_LOCK: '5m'
      ONEEFFECT_ORCHESTRATOR_GRACE: '90s'
      ONEEFFECT_ORCHESTRATOR_LISTEN: '0.0.0.0:8080'
      ONEEFFECT_ORCHESTRATOR_OIDC_ISSUER: empty(oidcIssuer) ? tenantIssuer : oidcIssuer
      ONEEFFECT_ORCHESTRATOR_OIDC_AUDIENCE: unregistered ? 'unregistered' : oidcAudience
      ONEEFFECT_ORCHESTRATOR_OIDC_CLIENT: oidcClient
      ONEEFFECT_ORCHESTRATOR_OIDC_SCOPE: oidcScope
      ONEEFFECT_ORCHESTRATOR_PAGE_URL: empty(pageUrl) ? apiUrl : pageUrl
      ONEEFFECT_ORCHESTRATOR_NOTIFY_TOPIC: notifyTopic
    }
    secretVariables: { OIDC_CLIENT_SECRET: oidcClientSecret }
  }
}

// Clear the hash that azd stores. Otherwise azd may skip this template, even if its parameters changed.
output SERVICE_ORCHESTRATOR_TEMPLATE_HASH string = ''

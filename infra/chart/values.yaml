# An empty value is not set. worker-only.bicep writes most of these for you:
# see docs/reference/deployment-options.md#a-worker-on-aks.

# Required. The worker of this repository, or a Go program that reads its variables.
image: ""
# Required, such as NAME.servicebus.windows.net.
serviceBusHost: ""
# Required, such as https://NAME.documents.azure.com:443/.
cosmosEndpoint: ""
# Workers with the same database and source name share their claims, even across Service Bus namespaces.
database: oneeffect

identity:
  # Required. The client ID of the worker's managed identity.
  clientId: ""
  # The service account that the identity trusts. Default: the release's name.
  serviceAccount: ""

# The worker's flags. Set queue, or topic and subscription.
queue: ""
topic: ""
subscription: ""
retryQueue: ""
# Required: task for the orchestrator's queue, or the format of an existing queue.
format: ""
key: ""
type: ""
typeFrom: ""
# On an existing queue: when the key of a completed or cancelled task is forgotten, such as 2160h.
# A later message with that key runs again. Default: never.
forget: ""
# The topic for completion events. The chart assigns no role.
eventsTopic: ""
# For a second worker in a Go program: QUEUE or TOPIC/SUBSCRIPTION, with ~ for a / within a name.
# See docs/reference/deployment-options.md#a-second-source.
secondSource: ""
secondRetryQueue: ""
# The port on which a Go program serves HTTP. It becomes the variable PORT, and port 80 of the Service RELEASE-http.
httpPort: 0
# The queues and topics that the worker's code sends to, such as [invoices, topics/shipped], for taskctl doctor.
# The chart assigns no role.
sendTo: []
# Arguments of the worker's container, such as [-log-level=debug]. A flag overrides its variable, so do not
# repeat a setting of this file: the scaler and the pod's grace period would not follow.
args: []

# Contents of handlers.yaml (--set-file handlers=handlers.yaml). Leave it empty for a Go worker.
# They become the annotation oneeffect/handlers of the pod, whose annotations are limited to 256 KiB.
# Exclude that annotation if your log collector copies annotations into each line.
handlers: ""
# Environment variables for the handlers and for further flags, such as ONEEFFECT_WORKER_SLOTS: "64".
variables: {}
# Environment variables from existing Kubernetes secrets, such as PAY_KEY: {name: pay, key: api-key}.
secretVariables: {}
# Needs the AKS add-on azure-keyvault-secrets-provider.
keyVault:
  name: ""
  tenantId: ""
  # Key Vault secrets, such as PAY_KEY: pay-key. Each becomes a variable and a file such as /etc/secrets/PAY_KEY.
  secrets: {}

# Set "workers" to stop the worker, "all" to stop the console too, and "none" to start them again:
# see docs/reference/runbook.md#stop-the-workers.
stop: none

# The hosted console, on port 80 of the Service RELEASE-console: see docs/reference/deployment-options.md#console.
console:
  enabled: false
  # Required. An image whose entry point is taskctl.
  image: ""
  # Required. The client ID of the console's own managed identity, which trusts the service account
  # with the worker's name and the suffix -console.
  clientId: ""
  # Required: the issuer and audience of tokens.
  oidcIssuer: ""
  oidcAudience: ""
  # For sign-in with a browser. The secret is an existing Kubernetes secret, such as {name: sign-in, key: secret}.
  oidcClient: ""
  oidcClientSecret: {}
  oidcScope: ""
  pageUrl: ""

scaling:
  # Without KEDA, minReplicas is the number of replicas.
  keda: true
  # Required with KEDA. The client ID of the identity that counts the messages.
  clientId: ""
  # 0 needs KEDA and an existing queue: see docs/reference/deployment-options.md#scale-to-zero. A schedule needs a running worker, so at least 1.
  # With 0, Helm may have no pod to wait for, and then accepts a worker that cannot start. Try each release with 1 first.
  minReplicas: 2
  maxReplicas: 40
  messagesPerReplica: 40

# Set one of these, or neither for no telemetry.
telemetry:
  # The connection string of Application Insights. If it is set, the chart runs a collector.
  connectionString: ""
  # The OTLP/HTTP URL of your own collector.
  endpoint: ""
  # With a collector, "fallback" prints only the log lines that the collector does not accept. "all" prints every line.
  console: fallback
  sampleRatio: 0.05
  collectorImage: ghcr.io/open-telemetry/opentelemetry-collector-releases/opentelemetry-collector-contrib:0.165.0

# The worker's -grace. With 0, the worker derives a grace period of at most 115 s, and the pod gets 120 s to stop.
# With httpPort, the pod first serves requests for 5 s more.
graceSeconds: 0
# Replicas that a node drain may stop at once. A pod that is not ready may always be stopped.
maxUnavailable: 1
cpu: 250m
memoryMiB: 512
# For the pods of the worker, the console and the collector.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
imagePullSecrets: []

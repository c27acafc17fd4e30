# Allow egress to Service Bus (AMQP over TLS) and to Cosmos DB, Entra ID and
# downstreams (HTTPS).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: azure
spec:
  podSelector:
    matchLabels:
      azure.workload.identity/use: "true"
  policyTypes: [Egress]
  egress:
    - ports:
        - {protocol: TCP, port: 443}
        - {protocol: TCP, port: 5671}
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: collector
      ports:
        - {protocol: TCP, port: 4318}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: collector
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: collector
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              azure.workload.identity/use: "true"
      ports:
        - {protocol: TCP, port: 4318}
  egress:
    - ports:
        - {protocol: TCP, port: 443}

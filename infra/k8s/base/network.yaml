# Deny all traffic by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nothing
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# Allow DNS lookups.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: names
spec:
  podSelector: {}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
      ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
---
# Allow API calls from namespaces with this label. Add it to the ingress controller's namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orchestrator-called
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: orchestrator
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              oneeffect/may-call: "true"
      ports:
        - {protocol: TCP, port: 8080}
---
# Allow webhook calls from the same namespaces.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: projector-called
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: projector
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              oneeffect/may-call: "true"
      ports:
        - {protocol: TCP, port: 8083}

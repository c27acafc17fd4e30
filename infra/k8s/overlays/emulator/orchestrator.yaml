# Without authentication, the API listens only on loopback. kubectl port-forward can
# reach it, but the kubelet's probes cannot.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orchestrator
spec:
  replicas: 1
  template:
    spec:
      containers:
        - name: orchestrator
          env:
            - name: SERVICEBUS_CONNECTION_STRING
              valueFrom: {secretKeyRef: {name: emulators, key: SERVICEBUS_CONNECTION_STRING}}
            - name: COSMOS_KEY
              valueFrom: {secretKeyRef: {name: emulators, key: COSMOS_KEY}}
            - name: ONEEFFECT_ORCHESTRATOR_COSMOS_ENDPOINT
              value: http://emulator:8081
            - name: ONEEFFECT_ORCHESTRATOR_LISTEN
              value: "127.0.0.1:8080"
          startupProbe: null
          livenessProbe: null
          readinessProbe: null

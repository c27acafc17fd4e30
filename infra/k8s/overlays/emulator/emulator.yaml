# In-memory Service Bus, Cosmos DB and downstream emulators in one pod.
# For testing only: the keys are public.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: emulator
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: emulator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: emulator
        app.kubernetes.io/part-of: oneeffect
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: emulator
          image: oneeffect/emulator:devel
          args:
            - -expose
            - -amqp=0.0.0.0:5672
            - -cosmos=0.0.0.0:8081
            - -cosmos-endpoint=http://emulator:8081
            - -downstream=0.0.0.0:8082
            - -control=0.0.0.0:8084
          env:
            - name: GOMEMLIMIT
              value: 900MiB
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: cosmos, containerPort: 8081}
            - {name: downstream, containerPort: 8082}
            - {name: control, containerPort: 8084}
          readinessProbe:
            tcpSocket: {port: amqp}
            periodSeconds: 2
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
---
apiVersion: v1
kind: Service
metadata:
  name: emulator
spec:
  selector:
    app.kubernetes.io/name: emulator
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: cosmos, port: 8081, targetPort: cosmos}
    - {name: downstream, port: 8082, targetPort: downstream}
    - {name: control, port: 8084, targetPort: control}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: setup
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/name: setup
        app.kubernetes.io/part-of: oneeffect
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: taskctl
          image: oneeffect/taskctl:devel
          args: [setup]
          env:
            - name: SERVICEBUS_CONNECTION_STRING
              valueFrom: {secretKeyRef: {name: emulators, key: SERVICEBUS_CONNECTION_STRING}}
            - name: COSMOS_KEY
              valueFrom: {secretKeyRef: {name: emulators, key: COSMOS_KEY}}
            - name: ONEEFFECT_TASKCTL_COSMOS_ENDPOINT
              value: http://emulator:8081
            - name: GOMEMLIMIT
              value: 57MiB
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: emulator
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/part-of: oneeffect
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: {}
      ports:
        - {protocol: TCP, port: 5672}
        - {protocol: TCP, port: 8081}
        - {protocol: TCP, port: 8082}
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: emulator
      ports:
        - {protocol: TCP, port: 5672}
        - {protocol: TCP, port: 8081}
        - {protocol: TCP, port: 8082}

apiVersion: apps/v1
kind: Deployment
metadata:
  name: collector
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: collector
  template:
    metadata:
      labels:
        app.kubernetes.io/name: collector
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
        - name: collector
          image: ghcr.io/open-telemetry/opentelemetry-collector-releases/opentelemetry-collector-contrib:0.165.0
          args: ["--config=/etc/collector/config.yaml"]
          env:
            # kubectl create secret generic insights --from-literal=connection-string=…
            - name: APPLICATIONINSIGHTS_CONNECTION_STRING
              valueFrom: {secretKeyRef: {name: insights, key: connection-string}}
            - name: GOMEMLIMIT
              value: 460MiB
          ports:
            - name: otlp-http
              containerPort: 4318
          resources:
            requests:
              cpu: 100m
              memory: 512Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: configuration
              mountPath: /etc/collector
              readOnly: true
      volumes:
        - name: configuration
          configMap:
            name: collector
---
apiVersion: v1
kind: Service
metadata:
  name: collector
spec:
  selector:
    app.kubernetes.io/name: collector
  ports:
    - name: otlp-http
      port: 4318
      targetPort: otlp-http
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: collector
spec:
  maxUnavailable: 1
  # Otherwise crashing pods would block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: collector

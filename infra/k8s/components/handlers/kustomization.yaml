# Reads handlers.yaml from the ConfigMap "handlers" instead of the image.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: Deployment, name: worker}
    patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: worker}
      spec:
        template:
          spec:
            containers:
              - name: worker
                env:
                  - {name: ONEEFFECT_WORKER_HANDLERS, value: /etc/oneeffect/handlers.yaml}
                volumeMounts:
                  - {name: handlers, mountPath: /etc/oneeffect, readOnly: true}
            volumes:
              - name: handlers
                configMap: {name: handlers}

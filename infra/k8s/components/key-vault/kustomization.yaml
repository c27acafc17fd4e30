# Mounts the Key Vault secrets that the SecretProviderClass "vault" lists.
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
                volumeMounts:
                  - {name: vault, mountPath: /etc/secrets, readOnly: true}
            volumes:
              - name: vault
                csi:
                  driver: secrets-store.csi.k8s.io
                  readOnly: true
                  volumeAttributes: {secretProviderClass: vault}

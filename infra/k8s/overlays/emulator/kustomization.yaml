apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: oneeffect
resources:
  - ../../base
  - emulator.yaml
secretGenerator:
  - name: emulators
    literals:
      # The emulators' well-known keys. They are not secret.
      - "SERVICEBUS_CONNECTION_STRING=Endpoint=sb://emulator;SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true;"
      - COSMOS_KEY=C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw==
patches:
  - path: worker.yaml
  - path: orchestrator.yaml
  - path: projector.yaml
images:
  - name: oneeffect/worker
  - name: oneeffect/orchestrator
  - name: oneeffect/projector
  - name: oneeffect/emulator
  - name: oneeffect/taskctl

# Removes the projector.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {name: "projector(-called)?"}
    patch: |
      $patch: delete
      apiVersion: v1
      kind: Any
      metadata: {name: projector}

# A kustomize base for an entity service. It runs examples/carts; docs/how-to/deploy-on-kubernetes.md shows how to
# create its secret, and how to run your own image with it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [deployment.yaml, services.yaml]
labels:
  - pairs: {app: carts}
    includeSelectors: true

# The data services of a shop. docs/operate/gitops.md explains this example.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - orders.yaml
  - pages.yaml

apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop-staging
resources: [../base, users.yaml]
patches:
  - path: shop.yaml

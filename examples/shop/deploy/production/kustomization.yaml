apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop-production
resources: [../base, backups.yaml]
patches:
  - path: shop.yaml
  - path: stores.yaml

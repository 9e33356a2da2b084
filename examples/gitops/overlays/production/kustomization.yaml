apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop-production
resources:
  - ../../base
patches:
  - path: orders.yaml
  - path: pages.yaml

apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata: { name: shop }
spec:
  image: registry.example.com/shop:1.0
  rollout: { analyseSeconds: 30, minRequests: 50 }

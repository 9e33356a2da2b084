apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata: { name: shop }
spec:
  image: registry.example.com/shop:1.0
  autoscaling: { maxReplicas: 10 }
  rollout: { steps: [{ weight: 10 }, { weight: 50 }], analyseSeconds: 300 }

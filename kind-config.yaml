# A Kubernetes in Docker with three workers, each in a zone of its own: docs/start/quickstart-kind.md.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: quorate
nodes:
  - role: control-plane
    image: kindest/node:v1.34.3@sha256:08497ee19eace7b4b5348db5c6a1591d7752b164530a36f855cb0f2bdcbadd48
  - role: worker
    image: kindest/node:v1.34.3@sha256:08497ee19eace7b4b5348db5c6a1591d7752b164530a36f855cb0f2bdcbadd48
    labels:
      topology.kubernetes.io/zone: z1
  - role: worker
    image: kindest/node:v1.34.3@sha256:08497ee19eace7b4b5348db5c6a1591d7752b164530a36f855cb0f2bdcbadd48
    labels:
      topology.kubernetes.io/zone: z2
  - role: worker
    image: kindest/node:v1.34.3@sha256:08497ee19eace7b4b5348db5c6a1591d7752b164530a36f855cb0f2bdcbadd48
    labels:
      topology.kubernetes.io/zone: z3

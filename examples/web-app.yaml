# An HTTP application with two replicas, here Python's file server.
# Under `quorate up` the command runs on this machine, and the image is not used.
apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata:
  name: hello
spec:
  image: python:3.13-alpine
  command: [sh, -c, 'cd "$SITE" && echo hello > index.html && exec python3 -m http.server --bind "$HOST" "$PORT"']
  env: [{name: SITE, value: /site}]
  volumes: [{mountPath: /site}]
  security: {runAsUser: 65532}

# An HTTP application with two replicas and an SLO.
# Under `quorate up` the command runs on this machine, and the image is not used.
apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata:
  name: demo
spec:
  image: python:3.13-alpine
  security: {runAsUser: 65532}
  monitoring: {enabled: true}
  command: [python3, -c]
  args:
    - |
      import http.server, os, signal, sys, time
      METRIC = "http_server_request_duration_seconds"  # an OpenTelemetry SDK exports this for you
      total = fast = 0

      class Handler(http.server.BaseHTTPRequestHandler):
          def do_GET(self):
              global total, fast
              start = time.monotonic()
              self.send_response(200)
              self.send_header("Content-Type", "text/plain")
              self.end_headers()
              if self.path == "/metrics":
                  self.wfile.write(f'{METRIC}_count {total}\n{METRIC}_bucket{{le="0.5"}} {fast}\n'.encode())
              else:
                  self.wfile.write(b"hello\n")
                  total += 1
                  fast += time.monotonic() - start <= 0.5

      signal.signal(signal.SIGTERM, lambda *_: sys.exit())
      http.server.ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT"])), Handler).serve_forever()

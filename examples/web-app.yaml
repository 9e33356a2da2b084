# An HTTP application with two replicas and an SLO.
# Under `quorate up` the command runs on this machine, and the image is not used.
apiVersion: quorate.dev/v1alpha1
kind: WebApp
metadata:
  name: demo
spec:
  image: python:3.15-alpine
  security: {runAsUser: 65532}
  monitoring: {enabled: true}
  command: [python3, -c]
  args:
    - |
      import http.server, os, signal, socket, sys, time
      METRIC = "http_server_request_duration_seconds"  # an OpenTelemetry SDK exports this for you
      buckets = dict.fromkeys(["0.005", "0.025", "0.1", "0.5", "+Inf"], 0)

      class Handler(http.server.BaseHTTPRequestHandler):
          def do_GET(self):
              start = time.monotonic()
              self.send_response(200)
              self.send_header("Content-Type", "text/plain")
              self.end_headers()
              if self.path == "/metrics":
                  lines = "".join(f'{METRIC}_bucket{{le="{le}"}} {n}\n' for le, n in buckets.items())
                  self.wfile.write(f'{lines}{METRIC}_count {buckets["+Inf"]}\n'.encode())
              else:
                  self.wfile.write(b"hello\n")
                  seconds = time.monotonic() - start
                  for le in buckets:
                      buckets[le] += seconds <= float(le)

      if ":" in os.environ["HOST"]:
          http.server.ThreadingHTTPServer.address_family = socket.AF_INET6
      signal.signal(signal.SIGTERM, lambda *_: sys.exit())
      http.server.ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT"])), Handler).serve_forever()

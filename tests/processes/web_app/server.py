"""Responds with its environment, on all addresses as most servers do, but only to this machine."""

import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if not self.client_address[0].startswith("127."):
            return
        self.send_response(200)
        self.end_headers()
        types = [it.read_text() for it in Path(os.environ["SERVICE_BINDING_ROOT"]).glob("*/type")]
        self.wfile.write(json.dumps({**os.environ, "pid": os.getpid(), "types": types}).encode())


HTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()

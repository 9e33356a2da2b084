"""Receives OTLP at argv[1] until a store's span has a parent in the shop, whose URL is argv[2]."""

import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

import requests
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

TRACE = "71" * 16
spans = {}


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        for batch in ExportTraceServiceRequest.FromString(body).resource_spans:
            service = next(it.value.string_value for it in batch.resource.attributes if it.key == "service.name")
            for scope in batch.scope_spans:
                spans.update({it.span_id: (service, it) for it in scope.spans if it.trace_id.hex() == TRACE})
        self.send_response_only(200)
        self.end_headers()


def ancestry(span_id):
    if span_id not in spans:
        return ""
    service, span = spans[span_id]
    return f"{ancestry(span.parent_span_id)} > {service}: {span.name}"


host, port = sys.argv[1].split(":")
server = HTTPServer((host, int(port)), Receiver)
server.timeout = 1
client = requests.Session()
client.post(f"{sys.argv[2]}/login", {"customer": "traced"}).raise_for_status()
headers = {"traceparent": f"00-{TRACE}-{'01' * 8}-01"}
client.post(f"{sys.argv[2]}/orders", {"item": "tea"}, headers=headers).raise_for_status()
deadline = time.monotonic() + 120
while not (found := [it for it in map(ancestry, spans) if "POST /orders" in it and "> limits" in it]):
    assert time.monotonic() < deadline, list(map(ancestry, spans))
    server.handle_request()
print(found[0])

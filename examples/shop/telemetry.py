"""OpenTelemetry setup: the HTTP metrics that the SLO reads, and traces if `spec.tracing` is set."""

import os

from flask import Flask, Response
from opentelemetry import metrics, trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.exporter.prometheus import PrometheusMetricReader
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.instrumentation.requests import RequestsInstrumentor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from prometheus_client import generate_latest


def instrument(app: Flask) -> None:
    # Selects the stable metric name, http.server.request.duration.
    os.environ.setdefault("OTEL_SEMCONV_STABILITY_OPT_IN", "http")
    metrics.set_meter_provider(MeterProvider([PrometheusMetricReader()]))
    if "OTEL_EXPORTER_OTLP_ENDPOINT" in os.environ:
        tracer_provider = TracerProvider()
        tracer_provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
        trace.set_tracer_provider(tracer_provider)
    app.add_url_rule("/metrics", "metrics", lambda: Response(generate_latest(), mimetype="text/plain"))
    app.add_url_rule("/readyz", "readyz", lambda: "ready\n")
    # Scrapes and probes must not count as good requests.
    FlaskInstrumentor.instrument_app(app, excluded_urls="/metrics$,/readyz$")
    RequestsInstrumentor().instrument()

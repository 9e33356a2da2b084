# A minimal OpenTelemetry Collector, for its builder. The module proxy serves no otlpreceiver for 0.167 and 0.168.
dist: { name: otelcol, output_path: . }
receivers:
  - gomod: go.opentelemetry.io/collector/receiver/otlpreceiver v0.166.0
exporters:
  - gomod: go.opentelemetry.io/collector/exporter/debugexporter v0.166.0
providers:
  - gomod: go.opentelemetry.io/collector/confmap/provider/envprovider v1.72.0
  - gomod: go.opentelemetry.io/collector/confmap/provider/fileprovider v1.72.0

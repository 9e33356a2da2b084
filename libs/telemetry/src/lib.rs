//! Trace context and OTLP export, for members and the operator.

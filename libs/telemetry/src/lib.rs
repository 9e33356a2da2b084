//! Trace context, OTLP export and the panic hook, for members and the operator.
//!
//! Until [`init`] finds an endpoint in the `OTEL_*` variables, a [`Span`] records nothing and only
//! passes its parent's context on.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod config;
mod context;
mod exporter;
mod http_client;
pub mod metrics;
mod panic;
mod span;

pub use context::{TraceContext, current, inject, within};
pub use exporter::{Service, init, is_exporting, shutdown};
pub use opentelemetry::trace::SpanKind;
pub use panic::{EXIT_INTERNAL_ERROR, exit_on_panic, exit_without_handlers};
pub use span::{OpenSpans, Span};

//! The process's span exporter: a bounded queue, which drops spans when full, and one thread.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result};
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::{EnvResourceDetector, TelemetryResourceDetector};
use opentelemetry_sdk::trace::{SdkTracer, SdkTracerProvider};

use crate::config::Config;
use crate::http_client::CollectorClient;

/// How long an exiting process waits for its last spans to be sent.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(250);

static EXPORTER: OnceLock<Exporter> = OnceLock::new();

struct Exporter {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
    client: Arc<CollectorClient>,
}

/// The process's identity. `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` override it.
#[derive(Clone, Copy, Debug)]
pub struct Service<'a> {
    /// `service.name`
    pub name: &'a str,
    /// `service.instance.id`
    pub instance: &'a str,
    /// `service.version`
    pub version: &'a str,
}

/// Starts the exporter if the `OTEL_*` variables ask for one. `warn` receives rate-limited messages
/// about failed exports.
///
/// An invalid variable is reported too, and turns export off. Clusters inject these variables into
/// every pod, and a value that is meant for another SDK must not stop a member.
pub fn init(service: Service<'_>, warn: impl Fn(String) + Clone + Send + Sync + 'static) {
    if let Err(error) = start(service, warn.clone()) {
        warn(format!("tracing is off: {error:#}"));
    }
}

fn start(service: Service<'_>, warn: impl Fn(String) + Send + Sync + 'static) -> Result<()> {
    let Some(config) = Config::read(|name| std::env::var(name).ok())? else {
        return Ok(());
    };
    let client = CollectorClient::new(&config, Box::new(warn));
    let client = Arc::new(client.context("the certificates for the OTLP collector")?);
    let exporter = SpanExporter::builder()
        .with_http()
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(config.url)
        .with_shared_http_client(client.clone())
        .build()?;
    EXPORTER.get_or_init(|| {
        let provider = SdkTracerProvider::builder()
            .with_resource(resource(service))
            .with_batch_exporter(exporter)
            .build();
        Exporter {
            tracer: provider.tracer("quorate"),
            provider,
            client,
        }
    });
    Ok(())
}

fn resource(service: Service<'_>) -> Resource {
    let name = std::env::var("OTEL_SERVICE_NAME")
        .ok()
        .filter(|name| !name.is_empty());
    Resource::builder_empty()
        .with_attributes([
            KeyValue::new("service.name", service.name.to_owned()),
            KeyValue::new("service.instance.id", service.instance.to_owned()),
            KeyValue::new("service.version", service.version.to_owned()),
        ])
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_detector(Box::new(EnvResourceDetector::new()))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
        .build()
}

/// Whether this process exports spans.
#[inline]
pub fn is_exporting() -> bool {
    EXPORTER.get().is_some()
}

pub(crate) fn tracer() -> Option<&'static SdkTracer> {
    EXPORTER.get().map(|exporter| &exporter.tracer)
}

/// Sends the queued spans before the process exits, unless the collector is known to fail.
pub fn shutdown() {
    if let Some(exporter) = EXPORTER.get().filter(|it| !it.client.is_failing()) {
        // After the timeout the spans are lost.
        let _ = exporter.provider.shutdown_with_timeout(SHUTDOWN_TIMEOUT);
    }
}

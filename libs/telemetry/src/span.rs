//! Exported spans. They are independent of the log filter.

use std::collections::BTreeMap;
use std::time::SystemTime;

use opentelemetry::trace::{
    Span as _, SpanBuilder, SpanContext, SpanKind, Status, TraceContextExt, TraceFlags, TraceState,
};
use opentelemetry::{Context, KeyValue, Value};

use crate::context::{TraceContext, current, within};
use crate::exporter::tracer;

/// Bounds the memory of requests that never get a response.
const MAX_OPEN_SPANS: usize = 4096;

/// A span that ends when it is dropped. The default one belongs to no trace.
#[derive(Debug, Default)]
#[must_use]
pub struct Span {
    context: Option<TraceContext>,
    recording: Option<Box<opentelemetry_sdk::trace::Span>>,
}

impl Span {
    /// Starts a span if the sampler chooses it. Without a parent it begins a new trace.
    pub fn start(parent: Option<TraceContext>, name: &'static str, kind: SpanKind) -> Self {
        Self::build(parent, || SpanBuilder::from_name(name).with_kind(kind))
    }

    /// Starts a span only if its parent is sampled.
    pub fn child_of(parent: Option<TraceContext>, name: &'static str, kind: SpanKind) -> Self {
        if parent.is_some_and(|parent| parent.is_sampled) {
            Self::start(parent, name, kind)
        } else {
            Self::unrecorded(parent)
        }
    }

    /// Starts a child of this task's [`current`] span.
    pub fn child(name: &'static str, kind: SpanKind) -> Self {
        Self::child_of(current(), name, kind)
    }

    /// Starts the trace of one reconcile.
    pub fn reconcile(kind: &str, namespace: &str, name: &str) -> Self {
        Self::build(None, || {
            SpanBuilder::from_name(format!("reconcile {kind}")).with_attributes([
                KeyValue::new("k8s.namespace.name", namespace.to_owned()),
                KeyValue::new("quorate.resource", name.to_owned()),
            ])
        })
    }

    /// Exports a span that has already ended, if its parent is sampled.
    pub fn record(parent: TraceContext, name: &'static str, start: SystemTime, end: SystemTime) {
        let builder = || SpanBuilder::from_name(name).with_start_time(start);
        if parent.is_sampled
            && let Some(mut span) = Self::build(Some(parent), builder).recording
        {
            span.end_with_timestamp(end.max(start));
        }
    }

    fn unrecorded(context: Option<TraceContext>) -> Self {
        Self {
            context,
            recording: None,
        }
    }

    fn build(parent: Option<TraceContext>, builder: impl FnOnce() -> SpanBuilder) -> Self {
        let Some(tracer) = tracer() else {
            return Self::unrecorded(parent);
        };
        let span =
            builder().start_with_context(tracer, &parent.map_or_else(Context::new, sdk_context));
        if !span.is_recording() {
            return Self::unrecorded(parent.map(|parent| TraceContext {
                is_sampled: false,
                ..parent
            }));
        }
        let ids = span.span_context();
        Self {
            context: Some(TraceContext {
                trace_id: u128::from_be_bytes(ids.trace_id().to_bytes()),
                span_id: u64::from_be_bytes(ids.span_id().to_bytes()),
                is_sampled: true,
            }),
            recording: Some(Box::new(span)),
        }
    }

    /// The context for children: this span's, or its parent's if it is not recorded.
    pub fn context(&self) -> Option<TraceContext> {
        self.context
    }

    /// Whether the span will be exported.
    pub fn is_recording(&self) -> bool {
        self.recording.is_some()
    }

    /// Replaces the name.
    pub fn rename(&mut self, name: String) {
        if let Some(span) = &mut self.recording {
            span.update_name(name);
        }
    }

    /// Sets an attribute. It must not hold a client's keys, values or credentials.
    pub fn set(&mut self, key: &'static str, value: impl Into<Value>) {
        if let Some(span) = &mut self.recording {
            span.set_attribute(KeyValue::new(key, value));
        }
    }

    /// Sets the status to `Error`.
    pub fn fail(&mut self, cause: impl std::fmt::Display) {
        if let Some(span) = &mut self.recording {
            span.set_status(Status::error(cause.to_string()));
        }
    }

    /// Runs `work` with this span as the [`current`] one.
    pub fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        within(self.context, work)
    }

    /// A log span that adds `trace_id` to the lines inside it, whatever their level.
    pub fn log_span(&self) -> tracing::Span {
        self.context.map_or_else(tracing::Span::none, |context| {
            tracing::error_span!("trace", trace_id = %format_args!("{:032x}", context.trace_id))
        })
    }
}

fn sdk_context(parent: TraceContext) -> Context {
    Context::new().with_remote_span_context(SpanContext::new(
        parent.trace_id.into(),
        parent.span_id.into(),
        TraceFlags::default().with_sampled(parent.is_sampled),
        true,
        TraceState::NONE,
    ))
}

/// The recorded spans of an event loop's unanswered requests.
#[derive(Debug)]
pub struct OpenSpans<K>(BTreeMap<K, Span>);

impl<K> Default for OpenSpans<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> OpenSpans<K> {
    /// Keeps a span open. At the limit, all earlier ones end.
    pub fn insert(&mut self, key: K, span: Span) {
        if self.0.len() >= MAX_OPEN_SPANS {
            self.0.clear();
        }
        if span.is_recording() {
            self.0.insert(key, span);
        }
    }

    /// The context of an open span.
    pub fn context(&self, key: &K) -> Option<TraceContext> {
        self.0.get(key)?.context
    }

    /// Ends a span, if it is open.
    pub fn end(&mut self, key: &K) {
        self.0.remove(key);
    }

    /// Whether no span is open.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

//! W3C trace context, which follows a request from the client to its commit, across members.

use std::fmt;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};

const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// Which trace a request belongs to, and the span that caused what follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceContext {
    /// The trace.
    pub trace_id: u128,
    /// The span.
    pub span_id: u64,
    /// Whether spans of this trace are exported.
    pub is_sampled: bool,
}

impl TraceContext {
    /// The root of a new trace that appears only in logs.
    pub fn root() -> Self {
        // Zero is no valid id.
        Self {
            trace_id: fastrand::u128(1..),
            span_id: fastrand::u64(1..),
            is_sampled: false,
        }
    }

    /// The context that a request carries.
    pub fn from_headers(headers: &HeaderMap) -> Option<Self> {
        Self::from_traceparent(headers.get(TRACEPARENT)?.to_str().ok()?)
    }

    /// Reads a `traceparent` header; `None` if it is malformed, which by the recommendation starts a new trace.
    pub fn from_traceparent(header: &str) -> Option<Self> {
        let mut parts = header.split('-');
        let (version, trace, span, flags) =
            (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        let known = version.len() == 2 && version != "ff" && trace.len() == 32 && span.len() == 16;
        if !known || flags.len() != 2 || (version == "00" && parts.next().is_some()) {
            return None;
        }
        Self {
            trace_id: hex(trace)?,
            span_id: u64::try_from(hex(span)?).ok()?,
            is_sampled: hex(flags)? & 1 == 1,
        }
        .valid()
    }

    /// 16 bytes of trace id and 8 of span id, then a zero if the trace is not sampled. Version 0.3
    /// ignores the longer form.
    pub fn to_bytes(self) -> Bytes {
        let mut bytes = Vec::with_capacity(25);
        bytes.extend_from_slice(&self.trace_id.to_be_bytes());
        bytes.extend_from_slice(&self.span_id.to_be_bytes());
        bytes.extend((!self.is_sampled).then_some(0));
        bytes.into()
    }

    /// Reads what [`TraceContext::to_bytes`] made; `None` if it is malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (trace, span) = bytes.split_first_chunk::<16>()?;
        let (span, flags) = span.split_first_chunk::<8>()?;
        Self {
            trace_id: u128::from_be_bytes(*trace),
            span_id: u64::from_be_bytes(*span),
            is_sampled: flags.is_empty(),
        }
        .valid()
    }

    fn valid(self) -> Option<Self> {
        (self.trace_id != 0 && self.span_id != 0).then_some(self)
    }
}

/// Lower-case hexadecimal digits only.
fn hex(text: &str) -> Option<u128> {
    let lower = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
    if lower {
        u128::from_str_radix(text, 16).ok()
    } else {
        None
    }
}

impl fmt::Display for TraceContext {
    /// Formats the context as a `traceparent` header.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "00-{:032x}-{:016x}-{:02x}",
            self.trace_id,
            self.span_id,
            u8::from(self.is_sampled)
        )
    }
}

tokio::task_local! {
    static CURRENT: Option<TraceContext>;
}

/// Runs `work` with `trace` as the [`current`] trace context.
pub fn within<F: Future>(trace: Option<TraceContext>, work: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(trace, work)
}

/// This task's trace context, if it works for a trace.
pub fn current() -> Option<TraceContext> {
    CURRENT.try_with(|trace| *trace).ok().flatten()
}

/// Adds the [`current`] context to an outgoing request.
pub fn inject(headers: &mut HeaderMap) {
    if let Some(trace) = current() {
        let value = HeaderValue::try_from(trace.to_string()).expect("hexadecimal digits");
        headers.insert(TRACEPARENT, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn header_and_bytes_round_trip() {
        let trace = TraceContext::from_traceparent(EXAMPLE).unwrap();
        assert_eq!(trace.to_string(), EXAMPLE);
        assert_eq!(TraceContext::from_bytes(&trace.to_bytes()), Some(trace));
        assert!(trace.is_sampled);
        assert_eq!(
            trace.to_bytes().len(),
            24,
            "the form that version 0.3 reads"
        );

        let header = EXAMPLE.replace("-01", "-00");
        let trace = TraceContext::from_traceparent(&header).unwrap();
        assert!(!trace.is_sampled);
        assert_eq!(trace.to_string(), header);
        assert_eq!(TraceContext::from_bytes(&trace.to_bytes()), Some(trace));
    }

    #[test]
    fn malformed_ones_start_a_new_trace() {
        let upper = EXAMPLE.to_uppercase();
        let zero = "00-00000000000000000000000000000000-b7ad6b7169203331-01";
        let longer = format!("{EXAMPLE}-x");
        let unknown = EXAMPLE.replacen("00", "ff", 1);
        for bad in [
            "",
            "00",
            upper.as_str(),
            zero,
            &longer,
            &unknown,
            "00-+af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
        ] {
            assert_eq!(TraceContext::from_traceparent(bad), None, "{bad}");
        }
        assert_eq!(TraceContext::from_bytes(&[0; 24]), None);
        assert_eq!(TraceContext::from_bytes(&[1; 23]), None);
    }
}

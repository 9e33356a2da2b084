//! The frame that carries the trace context of the request after it.

use quorate_rate_limiter_core::DecisionMode;
use quorate_rate_limiter_core::ring::DecideRequest;
use quorate_server_base::trace::TraceContext;

/// The first byte. No other message starts with it.
const KIND: u8 = b'T';

/// A member of release 0.6.0 sends this first, and trace frames only after the response. Real
/// requests are numbered from 1.
pub(super) const PROBE: DecideRequest = DecideRequest {
    number: 0,
    version: u64::MAX,
    mode: DecisionMode::Explain,
    ops: Vec::new(),
};
/// The number of the response to [`PROBE`].
pub(super) const SUPPORTED: u64 = u64::MAX;

pub(super) fn encode(trace: TraceContext) -> Vec<u8> {
    [&[KIND][..], &trace.to_bytes()].concat()
}

pub(super) fn decode(frame: &[u8]) -> Option<TraceContext> {
    TraceContext::from_bytes(frame.strip_prefix(&[KIND])?)
}

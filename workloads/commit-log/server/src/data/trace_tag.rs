//! Carries a trace context in a relayed Produce request, as a tagged field of its header. Brokers
//! skip tags that they do not know.

use bytes::Bytes;
use quorate_server_base::trace::TraceContext;

/// The header of a relayed Produce v9 up to its tags: key, version, correlation ID and client ID.
const HEADER: &[u8] = b"\0\0\0\x09\0\0\0\0\0\x04http";
const TAG: u8 = 127;

/// Adds the context to a frame without tags. Other requests stay as they are.
pub fn attach(frame: Bytes, trace: TraceContext) -> Bytes {
    let Some([0, body @ ..]) = frame.strip_prefix(HEADER) else {
        return frame;
    };
    let trace = trace.to_bytes();
    [HEADER, &[1, TAG, trace.len() as u8], &trace, body]
        .concat()
        .into()
}

/// Reads what [`attach`] added.
pub fn extract(frame: &[u8]) -> Option<TraceContext> {
    let [1, TAG, length, rest @ ..] = frame.strip_prefix(HEADER)? else {
        return None;
    };
    TraceContext::from_bytes(rest.get(..usize::from(*length))?)
}

//! Rate limit response headers. `RateLimit` and `RateLimit-Policy` follow draft-ietf-httpapi-ratelimit-headers: each is a list
//! (RFC 9651) with one member per enforcing rule. The legacy `X-RateLimit-*` headers describe only the rule closest to its limit.

use std::fmt::Write as _;
use std::time::Duration;

use crate::judgement::{Judgement, Said};

/// The header with the remaining quota.
pub const LEFT: &str = "ratelimit";
/// The header with the limits.
pub const POLICY: &str = "ratelimit-policy";

/// The legacy headers: limit, remaining hits, and seconds until reset.
pub const TRIPLET: [&str; 3] = [
    "x-ratelimit-limit",
    "x-ratelimit-remaining",
    "x-ratelimit-reset",
];

/// The values of [`LEGACY_HEADERS`]. `None` if no enforcing rule matched.
pub fn triplet(judgement: &Judgement) -> Option<[u64; 3]> {
    let said = judgement.said().filter(|said| !said.claim.is_shadow);
    let tightest = said.min_by_key(Said::tightness)?;
    let reset = Duration::from_micros(tightest.finding.fresh_in);
    Some([
        tightest.claim.quota.limit.into(),
        tightest.finding.remaining.into(),
        seconds(reset),
    ])
}

/// The values of the two standard headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers {
    /// The value of [`RATE_LIMIT`].
    pub left: String,
    /// The value of [`POLICY`].
    pub policy: String,
}

impl Headers {
    /// Returns `None` if no enforcing rule matched.
    pub fn of(judgement: &Judgement) -> Option<Self> {
        let mut headers = Self::default();
        for said in judgement.said().filter(|said| !said.claim.is_shadow) {
            let (quota, finding) = (&said.claim.quota, said.finding);
            let comma = match headers.left.is_empty() {
                true => "",
                false => ", ",
            };
            let (name, left) = (said.name, finding.remaining);
            let reset = seconds(Duration::from_micros(finding.fresh_in));
            let window = seconds(Duration::from_micros(quota.window.length()));
            let _ = write!(headers.left, "{comma}\"{name}\";r={left};t={reset}");
            let _ = write!(
                headers.policy,
                "{comma}\"{name}\";q={};w={window}",
                quota.limit
            );
        }
        (!headers.left.is_empty()).then_some(headers)
    }
}

/// Whole seconds, rounded up so that a client never retries too early.
pub fn seconds(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

//! The protobuf messages of admission control. They may be lost, delayed or duplicated.

use prost::Message;

use super::histogram::Histogram;
use super::request::Outcome;
use super::samples::Samples;
use super::throttle::Throttle;
use crate::Micros;
use crate::codec::Malformed;

/// A message between members about one service.
#[derive(Clone, PartialEq, Message)]
pub struct PeerMessage {
    /// The protected service.
    #[prost(string, tag = "1")]
    pub service: String,
    #[prost(oneof = "Body", tags = "2, 3, 4, 5")]
    pub(super) body: Option<Body>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Body {
    #[prost(message, boxed, tag = "2")]
    Report(Box<Report>),
    #[prost(message, tag = "3")]
    Grant(Grant),
    #[prost(message, tag = "4")]
    Release(Release),
    #[prost(message, tag = "5")]
    Renew(Renew),
}

/// A member's usage since its previous report, and its request for a share.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Report {
    #[prost(string, tag = "1")]
    pub member: String,
    #[prost(fixed64, tag = "2")]
    pub incarnation: u64,
    /// On the member's clock. It also orders reports and grants.
    #[prost(uint64, tag = "3")]
    pub sent_at: Micros,
    /// `sent_at` of the latest grant that the member has applied.
    #[prost(uint64, tag = "4")]
    pub applied: Micros,
    /// Its leased share.
    #[prost(uint32, optional, tag = "5")]
    pub share: Option<u32>,
    #[prost(uint32, tag = "6")]
    pub in_flight: u32,
    #[prost(double, tag = "7")]
    pub mean_in_flight: f64,
    #[prost(double, tag = "8")]
    pub mean_queued: f64,
    /// The permits that it could use, by priority.
    #[prost(double, repeated, tag = "9")]
    pub demand: Vec<f64>,
    #[prost(message, required, tag = "10")]
    pub samples: Samples,
    #[prost(uint32, tag = "11")]
    pub probes_succeeded: u32,
    #[prost(uint32, tag = "12")]
    pub probes_failed: u32,
    /// The time since its last request.
    #[prost(uint64, tag = "13")]
    pub idle_for: Micros,
    #[prost(message, required, tag = "14")]
    pub state: ControlState,
    /// The permits of long-lived responses. `mean_in_flight` omits them.
    #[prost(uint32, tag = "15")]
    pub streams: u32,
    /// By priority.
    #[prost(message, repeated, tag = "16")]
    pub outcomes: Vec<OutcomeCounts>,
    /// Of the successes in `samples`.
    #[prost(message, required, tag = "17")]
    pub latencies: Histogram,
}

/// The outcomes as the circuit breaker counts them: a service that refuses a request works.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct OutcomeCounts {
    #[prost(double, tag = "1")]
    pub succeeded: f64,
    #[prost(double, tag = "2")]
    pub failed: f64,
}

/// The coordinator's answer to the report with this `incarnation` and `sent_at`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Grant {
    #[prost(fixed64, tag = "1")]
    pub incarnation: u64,
    #[prost(uint64, tag = "2")]
    pub sent_at: Micros,
    /// Absent while a new coordinator waits for its predecessor's leases to expire.
    #[prost(uint32, optional, tag = "3")]
    pub share: Option<u32>,
    /// Whether the member may send one half-open probe.
    #[prost(bool, tag = "4")]
    pub has_probe: bool,
    #[prost(message, required, tag = "5")]
    pub state: ControlState,
}

/// What the coordinator has learned. Every member has a copy, from which a successor continues.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ControlState {
    /// Increases with each of the coordinator's ticks.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    #[prost(uint32, tag = "2")]
    pub limit: u32,
    #[prost(enumeration = "LimitReason", tag = "3")]
    pub reason: i32,
    /// The service's latency without queueing, in seconds.
    #[prost(double, optional, tag = "4")]
    pub baseline: Option<f64>,
    #[prost(bool, tag = "5")]
    pub is_slow_start: bool,
    #[prost(bool, tag = "6")]
    pub is_breaker_open: bool,
    /// For reported load, the Prometheus query and the shed rate.
    #[prost(message, repeated, tag = "7")]
    pub throttles: Vec<Throttle>,
    /// The part of `limit` that is added for long-lived responses.
    #[prost(uint32, tag = "8")]
    pub streams: u32,
    /// How many of the highest priorities pass an open breaker.
    #[prost(uint32, tag = "9")]
    pub exempt_priorities: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Release {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(enumeration = "Outcome", tag = "2")]
    pub outcome: i32,
    #[prost(double, optional, tag = "3")]
    pub load: Option<f64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Renew {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint64, optional, tag = "2")]
    pub lease: Option<Micros>,
}

/// Why the limit last changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub enum LimitReason {
    /// It has its initial value, or an edited bound.
    Configuration = 0,
    /// It rose because the service kept up.
    Demand = 1,
    /// It was fitted to the service's latency.
    Latency = 2,
    /// Requests failed, timed out or were refused.
    Errors = 3,
    /// It is lowered briefly to measure the baseline latency.
    Probe = 4,
    /// The service reported a load above the target.
    Load = 5,
    /// The query's result is above the target.
    Prometheus = 6,
}

impl LimitReason {
    /// The names in responses and metrics, in the order of the variants.
    pub const NAMES: [&str; 7] = [
        "configuration",
        "demand",
        "latency",
        "errors",
        "probe",
        "load",
        "prometheus",
    ];

    /// The name in responses and metrics.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

impl PeerMessage {
    /// The first byte of a frame. No other message between members starts with it.
    pub const KIND: u8 = b'A';

    pub(super) fn new(service: &str, body: Body) -> Self {
        Self {
            service: service.to_owned(),
            body: Some(body),
        }
    }

    /// Releases a permit on the member that issued it.
    pub fn release(service: &str, id: u64, outcome: Outcome, load: Option<f64>) -> Self {
        Self::new(
            service,
            Body::Release(Release {
                id,
                outcome: outcome.into(),
                load,
            }),
        )
    }

    /// Restarts a permit's lease on the member that issued it, optionally with a new length.
    pub fn renew(service: &str, id: u64, lease: Option<Micros>) -> Self {
        Self::new(service, Body::Renew(Renew { id, lease }))
    }

    /// Encodes the message.
    pub fn to_frame(&self) -> Vec<u8> {
        [&[Self::KIND][..], &self.encode_to_vec()].concat()
    }

    /// Decodes a message.
    pub fn from_frame(frame: &[u8]) -> Result<Self, Malformed> {
        Self::decode(frame.strip_prefix(&[Self::KIND]).ok_or(Malformed)?).map_err(|_| Malformed)
    }
}

//! The RateLimiter's core, without I/O: given the time and a request's Envoy descriptors, it decides whether the request is over
//! limit.
//!
//! [`Rules`] map descriptors to one [`CounterOp`] per matching counter. Its cost is a number of hits, as in Envoy's
//! `hits_addend`. [`Counters`] keeps the counters in bounded memory and decides all operations of a request atomically.
//!
//! In a cluster, the hash [`ring`] assigns each counter to one member (server instance), its owner. A quota [`lease`] lends part
//! of the quota to another member, which then decides locally. With [`gossip`] every member decides locally.
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod admission;
mod checkpoint;
mod codec;
mod counters;
pub mod gossip;
pub mod lease;
mod local_fallback;
pub mod notification;
mod overdraft;
pub mod overrides;
mod planted;
mod quota;
mod reservation;
pub mod ring;
mod rules;
mod state;
#[cfg(test)]
mod test_network;
mod window;

pub use checkpoint::Checkpoint;
pub use counters::{
    Action, CounterOp, Counters, Decision, DecisionMode, LEASE_DURATION, LEASE_EXPIRY, LeaseGrant,
    OnPartition, OpResult, RESERVATION_TTL, Sharing, Source, Usage,
};
pub use ipnet::IpNet;
pub use local_fallback::decide_local_fallback;
pub use overdraft::Overdraft;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use quota::{Algorithm, Quota};
pub use reservation::TwoPhaseReservation;
pub use rules::{
    Condition, Descriptor, Effect, Matcher, Network, OriginalLimit, RequestOps, Rule, Rules,
};
pub use window::{Unit, Window};

/// Microseconds, as a duration or since the Unix epoch. The caller reads the wall clock once and then advances it monotonically,
/// so that a clock step neither blocks clients nor resets their limits.
pub type Micros = u64;

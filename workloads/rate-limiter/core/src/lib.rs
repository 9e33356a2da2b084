//! The rate limiter's core, without I/O: given the time and a request's descriptors, it decides whether it is over limit.
//!
//! [`Rules`] map descriptors to one [`Claim`] per matching counter. [`Counters`] keeps the counters in bounded memory and
//! decides all claims of a request atomically. In a cluster, the [`ring`] assigns each counter an owner. A [`lease`] lets
//! another member decide locally, and with [`gossip`] every member does.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod accord;
mod alone;
mod checkpoint;
mod codec;
mod counters;
pub mod gossip;
pub mod lease;
#[cfg(test)]
mod network;
mod overdraft;
mod planted;
mod quota;
pub mod ring;
mod rules;
mod state;
mod window;

pub use accord::Accord;
pub use alone::decide_alone;
pub use checkpoint::Checkpoint;
pub use counters::{
    Act, Amount, Claim, Counters, Decision, Finding, HOLD, LOAN, LOAN_ENDS, Lent, OnPartition,
    Purpose, Sharing, Source,
};
pub use ipnet::IpNet;
pub use overdraft::Overdraft;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use quota::{Algorithm, Quota};
pub use rules::{Ask, Condition, Effect, Network, OriginalLimit, RequestClaims, Rule, Rules, Test};
pub use window::{Unit, Window};

/// Microseconds, as a duration or since the Unix epoch. The caller reads the wall clock once and then advances it monotonically,
/// so that a clock step neither blocks clients nor resets their limits.
pub type Micros = u64;

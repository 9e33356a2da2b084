//! The rate limiter without I/O: it is given time and descriptors of requests, and says whether they may go on.
//!
//! [`Rules`] say what a request would take of which counters: a [`Claim`] each. [`Counters`] hold these in bounded memory, and
//! decide on all claims of a request at once: it takes all that it needs, or nothing. Where several members keep one limit, the
//! [`ring`] says whose counters these are. By a [`lease`] others decide on them alone, and by [`gossip`] all do.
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

/// Microseconds since the epoch, or of a length of time. Whoever hands them in takes the time of day once and counts on by
/// himself, so that a clock that is set neither refuses for an hour nor starts a second budget.
pub type Micros = u64;

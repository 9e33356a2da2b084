//! Deterministic simulation of a RateLimiter cluster under injected faults. It runs the production counters, membership
//! controller, leases and gossip (`quorate_rate_limiter_core`) with a real Raft group.
//!
//! | module | contents |
//! |---|---|
//! | `parameters` | the random configuration of a run |
//! | `state` | the state of a run, and its events |
//! | `kind` | the connection to the harness, the clients and the liveness check |
//! | `process` | a member's state |
//! | `member` | request handling and peer messages |
//! | `membership` | the membership controller's outputs, ring updates and graceful shutdown |
//! | `handover` | the steps of a handover |
//! | `transfers` | replication, and the bounds on bulk transfers |
//! | `two_phase` | requests whose counters have several owners |
//! | `overrides` | tenant overrides, and their checks |
//! | `faults` | the faults, and which of them can lose usage |
//! | `oracle` | checks each member's decisions against the usage it knows of |
//! | `ownership` | checks that a counter has one active owner |
//! | `reservations` | checks two-phase reservations |
//! | `losses` | checks the limit across successive owners |
//! | `full_restart` | checks that long-window counters survive a restart of all members, a lost volume and a scale-in |
//! | `promises` | checks that lent quota stays withheld |
//! | `replays` | the old replies that must change nothing |
//! | `algorithms` | the bounds of short windows with other algorithms than `SlidingLog` |
//! | `admission`, `admission_state` | admission control and its bounds, in a quarter of the seeds |

mod admission;
mod admission_state;
mod algorithms;
mod faults;
mod full_restart;
mod handover;
mod kind;
mod losses;
mod member;
mod membership;
mod oracle;
mod overrides;
mod ownership;
mod parameters;
mod plan;
mod process;
mod promises;
mod replays;
mod reservations;
mod state;
#[cfg(test)]
mod tests;
mod transfers;
mod two_phase;

pub use state::RateLimiter;

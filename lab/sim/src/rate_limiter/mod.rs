//! Deterministic simulation of a RateLimiter cluster. It runs the production counters, ownership leases, quota leases and gossip
//! (`quorate_rate_limiter_core`) in one thread, with faults drawn from a seed. The Raft group is modelled as a linearizable
//! ring: reads may be slow or fail, and live members may be evicted.
//!
//! | module | contents |
//! |---|---|
//! | `swarm` | the faults and rules of a seed |
//! | `process` | a member's state and clock |
//! | `world` | the event loop, clients and network |
//! | `member` | request handling and peer messages |
//! | `two_phase` | requests whose counters have several owners |
//! | `group` | the model of the Raft group |
//! | `nemesis` | fault injection, healing and the liveness check |
//! | `oracle` | checks each process's decisions against the usage it knows of |
//! | `reservations` | checks two-phase reservations |
//! | `losses` | checks the limit across successive owners |

mod group;
mod losses;
mod member;
mod nemesis;
mod oracle;
mod process;
mod reservations;
mod runs;
mod swarm;
#[cfg(test)]
mod tests;
mod two_phase;
mod world;

/// The RateLimiter [`crate::Simulation`].
#[derive(Debug)]
pub struct Limiters;

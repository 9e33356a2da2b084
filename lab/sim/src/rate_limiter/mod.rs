//! Members that keep limits together, in one thread: the counters, seats, loans and gossip that ship
//! (`quorate_rate_limiter_core`), with faults from a seed. The raft group below them is a model: a ring that is linearizable,
//! which a member reads late or not at all, and from which it may be thrown out though it lives.
//!
//! | module | |
//! |---|---|
//! | `swarm` | which faults this seed has, and which rules |
//! | `process` | what a member is made of |
//! | `world` | the event loop, clients, and what is under way |
//! | `member` | how a member decides, and what it tells others |
//! | `accord` | requests that counters of several owners hold for |
//! | `group` | the ring: who reads it, and who changes it |
//! | `nemesis` | who breaks things, and the end of that |
//! | `oracle` | what must be true: who knows of which requests, and lets no more through |
//! | `held` | the same of what is set aside |
//! | `losses` | and of what all owners let through together, whoever of them is lost |

mod accord;
mod group;
mod held;
mod losses;
mod member;
mod nemesis;
mod oracle;
mod process;
mod runs;
mod swarm;
#[cfg(test)]
mod tests;
mod world;

/// See [`crate::Simulation`].
#[derive(Debug)]
pub struct Limits;

//! Simulates a GeoStore of up to three regions of three members, each a real `quorate_geo_store_core::node::Node`.
//!
//! | module | contents |
//! |---|---|
//! | `parameters` | the faults and sizes of a seed |
//! | `state`, `kind` | the state of a run; the connection to the harness |
//! | `process`, `machine` | a node's driver; its disk and wall clock |
//! | `redo_log` | the write-back cache and its log against a plain store |
//! | `client`, `keys` | sessions and requests; the data types that they use |
//! | `faults`, `operator` | faults of regions, disks and clocks; changes of the topology |
//! | `oracle`, `exemptions` | safety checks; the documented exceptions |
//! | `entries`, `stability` | version vectors, pruning and handoffs against the disks |
//! | `expiry` | keys whose expiry is renewed or shortened during writes |
//! | `indexes` | the backfill of collections' indexes, and their counts against the rows |
//! | `retries` | increments that are sent twice |
//! | `migration` | keys with hash tags, and their move |
//! | `promises` | what a member has reported or returned stays on its disk |
//! | `replays` | what an old reply must not change |
//! | `recovery` | catching up under load, and the bytes that it may take |
//! | `liveness` | convergence after the faults end |
//! | `backup` | a backup and a restore of the converged store |
//! | `repair` | the repair of a corrupt store |

mod backup;
mod client;
mod entries;
mod exemptions;
mod expiry;
mod faults;
mod indexes;
mod keys;
mod kind;
mod liveness;
mod machine;
mod migration;
mod operator;
mod oracle;
mod parameters;
mod plan;
mod process;
mod promises;
mod recovery;
mod redis;
mod redo_log;
mod repair;
mod replays;
mod retries;
mod stability;
mod state;
#[cfg(test)]
mod tests;

pub use state::GeoStore;

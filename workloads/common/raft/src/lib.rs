//! Raft (Ongaro and Ousterhout 2014, "the paper"; Ongaro's thesis of 2014, "the thesis") as a sans-io state machine.
//! `step(input, now)` handles inputs and `flush(now)` emits effects (see [`Raft`]).
//!
//! | module | contents |
//! |---|---|
//! | `types`, `io` | protocol types; inputs and effects |
//! | `state`, `raft` | node state; input dispatch and accessors |
//! | `election` | pre-vote, vote, check quorum |
//! | `replication`, `follower` | log replication on the leader and on the follower |
//! | `read`, `readers` | linearizable reads (ReadIndex) |
//! | `membership`, `configurations`, `quorum` | joint consensus, learners and quorums |
//! | `transfer` | leadership transfer |
//! | `log`, `disk`, `progress` | the in-memory log; its durability; follower progress |
//! | `quiescence` | stopping and restarting the clock of an idle node |
//! | `restore` | recovery after a restart |
//! | `leader_clock` | the replicated time by which client sessions expire |
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod config;
mod configurations;
mod disk;
mod election;
mod follower;
mod force_quorum;
mod io;
mod leader_clock;
mod log;
mod membership;
mod planted;
mod progress;
mod quiescence;
mod quorum;
mod raft;
mod read;
mod readers;
mod replication;
mod restore;
mod state;
mod status;
mod transfer;
mod types;
mod write_latency;

pub use config::{Config, ConfigError};
pub use io::*;
#[cfg(feature = "planted-bugs")]
pub use planted::{Bug, plant};
pub use restore::{RestoreError, Restored};
pub use state::Raft;
pub use status::{Ignored, MemberProgress, Role};
pub use types::*;

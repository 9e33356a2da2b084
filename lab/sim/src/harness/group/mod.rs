//! A real Raft group inside the simulated processes: `quorate-multi-raft-core` with its WAL, snapshots and state store on the
//! nodes' disks.
//!
//! | module | contents |
//! |---|---|
//! | `config`, `state`, `event` | the group's parameters, state and events |
//! | `access` | requests and queries |
//! | `member` | a member's start, its rounds and its messages |
//! | `batching` | its batch queue and its delayed commit notices |
//! | `snapshots` | the duration and the bounds of snapshot transfers |
//! | `snapshot_damage` | the faults that flip bits of snapshots |
//! | `old_replies` | replays of the replies of its peers |
//! | `storage` | its WAL writer and its disk tasks |
//! | `admin` | forms the group and replaces lost members, as the operator does |
//! | `volume_loss` | the fault that loses a member's volume |
//! | `controller` | connects a kind's controller to its member |
//! | `machine` | records the commands that are applied |
//! | `promises` | checks that no possible leader lacks an applied entry |
//! | `replay` | compares the members' states with a replay of the log |

mod access;
mod admin;
mod batching;
pub(super) mod config;
pub(super) mod controller;
pub(super) mod event;
pub(super) mod machine;
mod member;
mod old_replies;
mod promises;
mod replay;
mod snapshot_damage;
mod snapshots;
pub(super) mod state;
mod storage;
mod volume_loss;

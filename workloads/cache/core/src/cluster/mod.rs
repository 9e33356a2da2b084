//! The Cache's cluster mode, compatible with Redis Cluster clients: slot ownership, primary leases, replication, failover and
//! slot migration.
//!
//! | module | contents |
//! |---|---|
//! | `map` | the state in the Raft group: nodes, shards, primaries, in-sync sets |
//! | `controller` | runs beside the group: grants leases, promotes primaries |
//! | `node` | runs beside the engine: role, lease, replication |
//! | `keepalive` | renews a primary's lease while a long command blocks its node |
//! | `bus` | the messages between them |
//!
//! # Invariants
//! 1. **One primary.** Of two primaries of a slot at most one acknowledges at any time.
//! 2. **No acknowledged write is lost** (`acknowledge: replica`) while one in-sync process keeps its memory. At least two are
//!    in sync before a write is acknowledged. With `acknowledge: primary`, unreplicated writes are lost with the primary.
//! 3. **No value is served that was never written**, and none from an incomplete snapshot.
//!
//! # Why only one primary acknowledges
//! A primary P of epoch *e* replies only before `sent + lease` on its own boot-time clock, where `sent` is the send time of the
//! granted renewal. It checks the lease when the reply is about to be sent, not only when the command arrives.
//!
//! The controller C received that renewal at `received`, after `sent`, and then started a linearizable read. It granted the
//! lease because the map of that read showed C as the active controller and P as the primary of *e*.
//!
//! A new primary needs `Promote`, which the map accepts only in the controller epoch in which it was decided.
//! - **C decided.** It proposes once `lease x (1 + drift)` has passed on its clock since the latest `received`, and grants P
//!   nothing until it has seen the resulting map. `drift` bounds how much faster C's clock runs than P's, so P's lease has
//!   expired. If the proposal's outcome is unknown, C starts a new controller epoch, which fences it.
//! - **Another controller D decided.** The map has D's `Activate`. C's read did not show it, so it was not committed when C
//!   received the renewal, and D saw it later than that. D waits `lease x (1 + drift)` from when it saw it. So every lease
//!   that a deposed controller grants expires before its successor's first promotion. Safety does not depend on which member
//!   is the Raft leader.
//!
//! # Why no acknowledged write is lost
//! A write is acknowledged when every failover candidate has it (`node::primary`). In addition:
//! - A replica discards its data for a full resync only after it has left the in-sync set.
//! - A process is identified by its incarnation. A restarted one has no role until the map gives it one, and replaces only the
//!   incarnation that the map named before. So a primary that restarts empty cannot wipe its replicas.
//! - Slot ownership changes in one map command, after the target and its replicas have all the data. The source stops serving
//!   the slots before it requests that command (`node::migrating`).
//! - Once all in-sync processes have been replaced, a shard continues from the most complete copy,
//!   and waits for a silent node that may have it. If that copy was not in sync, or there is none,
//!   the map records the loss (`controller::recovery`).

mod bus;
mod controller;
mod keepalive;
mod map;
mod node;
mod settings;
mod wire;

pub use bus::*;
pub use keepalive::Keepalive;
pub use map::{
    ActiveController, ClusterMap, Command, DataLoss, Endpoint, Layout, MapStateMachine, Member,
    Name, ProcessId, Role, Shard, SlotMigration,
};
pub use settings::{Acknowledge, Settings};
pub use wire::Malformed;

/// The controller, with its inputs and effects.
pub mod control {
    pub use super::controller::{Controller, Effect, Event, Input, LossyFailover};
}

/// The node, with its inputs and effects.
pub mod member {
    pub use super::node::{
        AdmitError, Barrier, Damage, Effect, EngineHandle, FinalPosition, Health, Input, Node,
        Release, Route, TransferStatistics, WaitError,
    };
}

//! The cluster: who holds which slots, and what makes it safe that somebody answers for them.
//!
//! | module | |
//! |---|---|
//! | `map` | what the raft group agrees on: nodes, shards, primaries, who is in sync |
//! | `controller` | runs beside the group: grants leases, appoints primaries |
//! | `node` | runs beside the engine: role, lease, replication |
//! | `bus` | what they say to each other |
//!
//! # What always holds
//! 1. **One primary.** Of two primaries of a slot at most one acknowledges at any time.
//! 2. **Nothing acknowledged is lost** (`acknowledge: replica`) while one of the processes that the map lists in sync keeps
//!    its memory, and two are listed before anything is acknowledged. With `acknowledge: primary` what no replica had is
//!    lost with its primary.
//! 3. **Nothing is served that was never written**, nor from a copy that is not whole.
//!
//! # Why one primary acknowledges: who waits for whom, on whose clock
//! A primary P of epoch *e* answers only before `sent + lease`, on its own boot-time clock, where `sent` is when it sent the
//! renewal that was granted. It looks when a reply could leave, never only when the command came.
//!
//! The controller C that granted it had received the renewal at some `received` after `sent`, and asked the group for a
//! linearizable read after that. It granted as the map of that read said that C reigns and P is the primary of *e*.
//!
//! Another primary begins with `Promote`, which the map takes only under the reign in which it was decided.
//! - **C itself decided.** It proposes it when `lease x (1 + drift)` have passed on its clock since the latest `received`, and
//!   grants P nothing from the proposal on until it has seen the map after it. `drift` bounds how much faster its clock runs
//!   than P's, so P's lease is over. If nobody knows what became of the proposal, C begins a new reign, which ends it.
//! - **Another, D, decided.** The map has `Reign` of D. C's read did not show it, so it was not committed when C had received
//!   the renewal, and D saw it later than that. D waits `lease x (1 + drift)` from when it saw it. So a deposed
//!   leader of the group may grant for as long as it likes: what it grants is over before its successor's first decision.
//!   Where the group's leader is does not matter for safety at all.
//!
//! # Why nothing acknowledged is lost
//! See `node::primary`: a write is acknowledged when everybody holds it who may be promoted. Beside that:
//! - A replica is told to forget its data (a full synchronisation) only when the map lists it no more.
//! - A process is known by its incarnation: one that restarted holds nothing until the map says so, and takes its name over
//!   only from the process that the map named before. So an empty primary that comes back cannot wipe its replicas.
//! - Slots change hands in one step of the map, when the new shard has everything of them, and its replicas too. Until then
//!   they are the old one's, which answers for them no more from before it asked for that step: see `node::giver`.
//! - A shard begins anew without its keys only when all that were listed in sync are known to have lost their memory.

mod bus;
mod controller;
mod map;
mod node;
mod settings;
mod wire;

pub use bus::*;
pub use map::{
    Command, Contact, Gift, Id, Layout, Machine, Map, Member, Name, Role, Ruler, Shard, read_map,
};
pub use settings::{Acknowledge, Settings};
pub use wire::Malformed;

/// The controller, with its inputs and effects.
pub mod control {
    pub use super::controller::{Controller, Effect, Input, Outcome};
}

/// The node, with its inputs and effects.
pub mod member {
    pub use super::node::{
        Barrier, Data, Effect, Health, Input, Node, Refusal, Route, Uncounted, Verdict,
    };
}

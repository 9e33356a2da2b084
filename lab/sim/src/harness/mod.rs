//! The cluster simulator that every workload shares: one event loop with a network, disks, clocks, process lifecycle and fault
//! injection, all driven by one random seed.
//!
//! # Adding a workload
//! Implement [`Kind`] (one simulated workload) for a struct that holds what outlives a process: the seed's parameters, the
//! clients and the checkers. It is `world.kind`, and it is a `Simulation`. Larger kinds put their logic in
//! `impl World<TheKind>` blocks, and the struct and its events in a `state.rs` that imports none of
//! those files. `tests.rs` has a complete example.
//!
//! | to | use |
//! |---|---|
//! | send between processes | [`World::send`] or [`World::send_reliable`], then [`Kind::receive`] |
//! | run a process at its next deadline | [`World::wake_at`], then [`Kind::wake`] |
//! | schedule an event that pauses and dies with a process | [`World::after_on`], then [`Kind::handle`] |
//! | schedule any other event, such as a client's | [`World::after`], then [`Kind::handle`] |
//! | read a node's clocks and files | [`World::clock`], `nodes[at].clock`, `nodes[at].disk` |
//! | inject faults | list the harness's and your own in [`Nemesis::faults`] |
//! | vary limits, faults and run length by seed | [`draw_size`], [`FaultMix`], [`draw_run_length`] |
//! | make everything slow | [`World::slow_down`] |
//! | make bulk transfers slow, and bound them | [`World::limit_transfer_rate`], [`Kind::transfer_bytes`], [`World::count_transfer`] |
//! | check promises after every event | [`Kind::check_promises`] |
//! | have old replies replayed | [`Kind::is_reply`], [`Kind::state_for_replay`] |
//! | attract faults to an operation | [`Kind::OPERATIONS`], [`World::in_progress`] |
//! | bound background and repeated work | [`metered`], [`World::count_copy`] |
//! | run a Raft group | [`Config::group`], [`World::group_request`], [`Kind::on_group_event`] |
//! | run data groups beside it | [`GroupConfig::metadata_voters`], [`World::replica_request`] |
//! | lose a Raft member's volume | [`World::lose_member_volume`] |
//! | run a controller on that group | [`MetadataKind`] |
//! | run the chaos lab's plans | [`crate::plan::Target`], [`World::is_scripted`] |
//!
//! A run goes through the [`Phase`]s in order. A checker reports a safety violation by panicking.

mod aim;
mod aimed_faults;
mod clock;
mod disk;
mod group;
mod guarantees;
mod injector;
mod nemesis;
mod network;
mod process;
mod replays;
mod run;
mod script;
mod scripted_run;
mod shape;
mod swarm;
#[cfg(test)]
mod tests;
mod transport;
mod work;
mod work_bounds;
mod world;

pub(crate) use quorate_multi_raft_core::metadata::GROUP;

pub(crate) use aim::{ELECTION, MEMBERSHIP_CHANGE, SNAPSHOT_TRANSFER};
pub(crate) use clock::START_OF_RUN;
pub(crate) use group::config::{GroupConfig, SnapshotDamage};
pub(crate) use group::controller::MetadataKind;
pub(crate) use group::event::GroupEvent;
pub(crate) use group::machine::Applied;
pub(crate) use guarantees::Guarantee;
pub(crate) use injector::ActiveFault;
pub(crate) use network::FaultRates;
pub(crate) use script::{Action, Call, ListStep, Response};
pub(crate) use shape::DataShape;
pub(crate) use swarm::{
    FaultMix, draw_apply_limit, draw_raft_limits, draw_run_length, draw_size, side_rng,
};
pub(crate) use work::metered;
pub(crate) use work_bounds::MAX_COPIES;
pub(crate) use world::{Config, Kind, Nemesis, Phase, World};

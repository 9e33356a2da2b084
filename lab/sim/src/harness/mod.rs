//! The cluster simulator that every workload shares: one event loop with a network, disks, clocks, process lifecycle and fault
//! injection, all driven by one random seed.
//!
//! # Adding a workload
//! Implement [`Kind`] (one simulated workload) for a struct that holds what outlives a process: the seed's parameters, the
//! clients and the checkers. It is `world.kind`, and it is a [`Simulation`]. Larger kinds put their logic in
//! `impl World<TheKind>` blocks. `tests.rs` has a complete example.
//!
//! | to | use |
//! |---|---|
//! | send between processes | [`World::send`] or [`World::send_reliable`], then [`Kind::receive`] |
//! | run a process at its next deadline | [`World::wake_at`], then [`Kind::wake`] |
//! | schedule an event that pauses and dies with a process | [`World::after_on`], then [`Kind::handle`] |
//! | schedule any other event, such as a client's | [`World::after`], then [`Kind::handle`] |
//! | read a node's clocks and files | [`World::clock`], `nodes[at].clock`, `nodes[at].disk` |
//! | inject faults | list the harness's and your own in [`Nemesis::faults`] |
//! | attract faults to an operation | [`Kind::OPERATIONS`], [`World::in_progress`] |
//! | bound background and repeated work | [`metered`], [`World::count_copy`] |
//! | run a Raft group | [`Config::group`], [`World::group_request`], [`Kind::on_group_event`] |
//! | run a controller on that group | [`MetadataKind`] |
//!
//! A run goes through the [`Phase`]s in order. A checker reports a safety violation by panicking.

mod aim;
mod clock;
mod disk;
mod group;
mod guarantees;
mod nemesis;
mod network;
mod process;
mod shape;
#[cfg(test)]
mod tests;
mod work;
mod world;

use std::fmt::Debug;

use fastrand::Rng;

pub(crate) use aim::{ELECTION, MEMBERSHIP_CHANGE, SNAPSHOT_TRANSFER};
pub(crate) use group::{Applied, GROUP, GroupConfig, GroupEvent, MetadataKind};
pub(crate) use guarantees::Guarantee;
pub(crate) use nemesis::Nemesis;
pub(crate) use network::FaultRates;
pub(crate) use shape::DataShape;
pub(crate) use work::{MAX_COPIES, metered};
pub(crate) use world::{Config, Phase, World};

use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure};

/// A simulated workload. `at` is always a node's index.
pub(crate) trait Kind: Sized {
    /// The subcommand.
    const NAME: &str;
    /// The counters that a long run must reach.
    const COVERAGE: &[&str] = &[];
    /// The operations at which faults are aimed: see [`World::in_progress`]. They are coverage counters too.
    const OPERATIONS: &[&str];
    /// The table rows under "Guarantees" and "Cluster mode" on the kind's page in `docs/kinds`, in order.
    const GUARANTEES: &[Guarantee];
    /// The state of a process, which is lost when it exits.
    type Process;
    /// A message between processes.
    type Message: Clone + Debug;
    /// The kind's own events.
    type Event;

    /// Draws the parameters of a seed.
    fn new(shape: DataShape, rng: &mut Rng) -> (Self, Config<Self>);

    /// Schedules the first events. Afterwards the harness starts every node that `is_wanted`.
    fn begin(world: &mut World<Self>);

    /// Creates a process, which is woken at once. Events for it can already be scheduled.
    fn start(world: &mut World<Self>, at: usize) -> Self::Process;

    /// Delivers a message to a running process.
    fn receive(world: &mut World<Self>, at: usize, from: usize, message: Self::Message);

    /// Handles one of the kind's own events.
    fn handle(world: &mut World<Self>, event: Self::Event);

    /// The liveness check, polled after the faults end. `None` ends the current phase. Otherwise it describes what is
    /// missing, and the run fails if that lasts for [`Config::recovery_timeout`].
    fn check(world: &mut World<Self>) -> Option<String>;

    /// Describes a member that has not caught up after the faults. Clients keep writing until this is `None`.
    fn lagging(world: &World<Self>) -> Option<String>;

    /// Checks the internal state of a running process. It is called after recovery, after a snapshot, on sampled events and at
    /// the end, so it may be expensive.
    fn audit(world: &mut World<Self>, at: usize);

    /// The bytes that one [`metered`] step may allocate.
    fn max_step_bytes(&self) -> usize;

    /// Runs a process at the time given to [`World::wake_at`].
    fn wake(_world: &mut World<Self>, _at: usize) {}

    /// Called after a process has exited.
    fn on_exit(_world: &mut World<Self>, _at: usize, _process: Self::Process) {}

    /// Called after `world.phase` has changed.
    fn on_phase(_world: &mut World<Self>) {}

    /// The nodes whose failure matters most, besides the Raft leader. Fault injection prefers them.
    fn leaders(_world: &World<Self>) -> Vec<usize> {
        Vec::new()
    }

    /// Injects the next fault. Override it to skip faults that the system need not survive in its current state.
    fn fault(world: &mut World<Self>, victim: usize) {
        world.random_fault(victim);
    }

    /// Adjusts the configuration of a Raft member that is about to start.
    fn configure_member(&self, _at: usize, _config: &mut quorate_multi_raft_core::Config) {}

    /// Reports what a node's Raft member did.
    fn on_group_event(_world: &mut World<Self>, _at: usize, _event: GroupEvent<'_>) {}

    /// A message as the trace prints it.
    fn describe(message: &Self::Message) -> String {
        format!("{message:?}")
    }

    /// The bugs that can be planted in this build.
    fn bugs() -> Vec<Bug> {
        Vec::new()
    }
}

impl<K: Kind> Simulation for K {
    const NAME: &str = <K as Kind>::NAME;
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(World::<K>::new(seed, print).run())
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        let guarantees = K::GUARANTEES.iter().map(|(_, counter)| *counter);
        counters.without(
            K::COVERAGE
                .iter()
                .chain(K::OPERATIONS)
                .copied()
                .chain(guarantees),
        )
    }

    fn bugs() -> Vec<Bug> {
        <K as Kind>::bugs()
    }
}

//! A model of the metadata Raft group: one state, changed by one batch at a time. A proposal through a member without a quorum
//! gets no response, but may still be applied.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_commit_log_core::cluster::control::Input;
use quorate_commit_log_core::cluster::{
    ClusterMetadata, FEATURE_LEVEL, MetadataMachine, PartitionState,
};
use quorate_group_core::metadata;

use super::world::{Event as Happens, World};
use crate::queue::{Time, ms};

/// An event in the metadata group.
#[derive(Debug)]
pub enum Event {
    /// Members catch up, and a leader without a quorum is replaced.
    Tick,
    /// A proposal reaches the log.
    Commit {
        at: usize,
        generation: u64,
        ticket: u64,
        commands: Bytes,
        /// Whether the proposer was already notified that the outcome is unknown.
        is_abandoned: bool,
    },
}

/// The state of the modelled group.
#[derive(Debug, Default)]
pub struct Group {
    /// The committed metadata.
    pub state: Arc<ClusterMetadata>,
    pub leader: Option<usize>,
    /// When the current leader was elected.
    pub led_since: Time,
    /// Since when the leader has no quorum.
    no_quorum_since: Option<Time>,
    /// Each member's process generation and the leader that it knows.
    known_leaders: BTreeMap<usize, (u64, Option<usize>)>,
}

impl World {
    /// Whether a member is connected to a quorum, counting itself.
    fn reaches_majority(&self, at: usize) -> bool {
        let reached = (0..self.swarm.voters()).filter(|other| {
            let node = &self.nodes[*other];
            let runs = node.process.is_some() && node.paused_until <= self.now();
            let linked = !self.network.is_cut(at, *other) && !self.network.is_cut(*other, at);
            runs && (at == *other || linked)
        });
        reached.count() > self.swarm.voters() / 2
    }

    pub(super) fn propose(&mut self, at: usize, ticket: u64, commands: Bytes) {
        let commit = Event::Commit {
            at,
            generation: self.nodes[at].generation,
            ticket,
            commands,
            is_abandoned: false,
        };
        let delay = self.rng.u64(300..3000);
        self.queue.after(delay, Happens::Group(commit));
    }

    pub(super) fn step_group(&mut self, event: Event) {
        match event {
            Event::Tick => self.tick_group(),
            Event::Commit {
                at,
                generation,
                ticket,
                commands,
                is_abandoned: is_reported,
            } => self.commit(at, generation, ticket, commands, is_reported),
        }
    }

    fn commit(
        &mut self,
        at: usize,
        generation: u64,
        ticket: u64,
        commands: Bytes,
        is_reported: bool,
    ) {
        let is_indeterminate =
            self.swarm.unknown_outcomes && !is_reported && self.rng.u8(..12) == 0;
        if !is_reported && (is_indeterminate || !self.reaches_majority(at)) {
            self.counters.add("proposals with an unknown outcome");
            if self.rng.bool() {
                let late = Event::Commit {
                    at,
                    generation,
                    ticket,
                    commands,
                    is_abandoned: true,
                };
                let delay = ms(self.rng.u64(1..900));
                self.queue.after(delay, Happens::Group(late));
            }
            let outcome = metadata::Outcome::Unknown;
            return self.queue.after(
                ms(200),
                Happens::Control {
                    at,
                    generation,
                    input: Input::Proposed {
                        id: ticket,
                        outcome,
                    },
                },
            );
        }
        let outcome = metadata::Outcome::Applied(self.apply(at, commands));
        if !is_reported {
            let input = Input::Proposed {
                id: ticket,
                outcome,
            };
            // Deliver the outcome after the new metadata.
            let delay = self.rng.u64(400..2000);
            self.queue.after(
                delay,
                Happens::Control {
                    at,
                    generation,
                    input,
                },
            );
        }
    }

    fn apply(&mut self, at: usize, commands: Bytes) -> Bytes {
        let before = Arc::clone(&self.group.state);
        let mut state = ClusterMetadata::clone(&before);
        let response =
            MetadataMachine::run(&mut state, commands).expect("a proposed command decodes");
        let now = self.now();
        self.trace.event(now, &[6, state.version as u64], || {
            format!(
                "the group has state {}: {}",
                state.version,
                describe(&state)
            )
        });
        self.count_leader_changes(&before, &state);
        self.group.state = Arc::new(state);
        for other in 0..self.swarm.voters() {
            if other == at || self.reaches_majority(other) {
                let delay = match self.rng.u8(..8) {
                    0 if other != at => ms(self.rng.u64(1..80)),
                    _ => self.rng.u64(100..390),
                };
                self.send_metadata(other, delay);
            }
        }
        response
    }

    fn count_leader_changes(&mut self, before: &ClusterMetadata, after: &ClusterMetadata) {
        for (name, topic) in &after.topics {
            let old = before.topics.get(name);
            for (index, partition_state) in topic.partitions.iter().enumerate() {
                let old = old.and_then(|old| old.partitions.get(index));
                let was = old.map(|old| old.leader);
                let is_new = was.is_some_and(|was| was != partition_state.leader);
                let leads = partition_state.leader != PartitionState::NO_LEADER;
                self.counters
                    .add_if("partition leader changes", is_new && leads);
                self.counters
                    .add_if("leaderless partitions", is_new && !leads);
                let was_in_elr = old.is_some_and(|old| old.elr.contains(&partition_state.leader));
                self.counters
                    .add_if("leaders elected from the ELR", is_new && was_in_elr);
                let more = old.is_some_and(|old| old.isr.len() < partition_state.isr.len());
                self.counters.add_if("ISR expansions", more);
                let is_first = partition_state.replicas.first() == Some(&partition_state.leader);
                let is_in_isr = was.is_some_and(|was| partition_state.isr.contains(&was));
                self.counters.add_if(
                    "preferred leader elections",
                    is_new && is_first && is_in_isr,
                );
            }
        }
    }

    fn send_metadata(&mut self, at: usize, delay: Time) {
        let (generation, input) = (
            self.nodes[at].generation,
            Input::State(Arc::clone(&self.group.state)),
        );
        self.queue.after(
            delay,
            Happens::Control {
                at,
                generation,
                input,
            },
        );
    }

    fn tick_group(&mut self) {
        let now = self.now();
        let leads = self
            .group
            .leader
            .is_some_and(|at| self.reaches_majority(at));
        let since = self.group.no_quorum_since.filter(|_| !leads);
        self.group.no_quorum_since = (!leads).then_some(since.unwrap_or(now));
        if since.is_some_and(|since| now > since + ms(100)) {
            self.elect();
        }
        for at in 0..self.swarm.voters() {
            let generation = self.nodes[at].generation;
            let believes = (generation, self.group.leader);
            // A partitioned member keeps its stale view.
            if !self.reaches_majority(at) || self.rng.u8(..3) == 0 {
                continue;
            }
            if self.group.known_leaders.insert(at, believes) != Some(believes) {
                let leader = Input::Leader(self.group.leader.map(|at| format!("broker-{at}")));
                for input in [Input::Level(FEATURE_LEVEL), leader] {
                    self.queue.after(
                        1,
                        Happens::Control {
                            at,
                            generation,
                            input,
                        },
                    );
                }
                self.send_metadata(at, 2);
            }
        }
        let pause = ms(self.rng.u64(10..40));
        self.queue.after(pause, Happens::Group(Event::Tick));
    }

    /// Elects a random member that has a quorum.
    pub(super) fn elect(&mut self) {
        let able = (0..self.swarm.voters()).filter(|at| self.reaches_majority(*at));
        let able: Vec<usize> = able.collect();
        if able.is_empty() {
            return;
        }
        let leader = Some(able[self.rng.usize(..able.len())]);
        if leader != self.group.leader {
            self.counters.add("raft leader changes");
            self.group.led_since = self.now();
        }
        self.group.leader = leader;
    }
}

/// Describes the partition states for the trace.
fn describe(state: &ClusterMetadata) -> String {
    let topics = state.topics.iter().map(|(name, topic)| {
        let partitions = topic.partitions.iter().map(|partition_state| {
            let PartitionState {
                leader,
                epoch,
                isr,
                elr: eligible,
                ..
            } = partition_state;
            format!("{leader} in {epoch} of {isr:?} and {eligible:?}")
        });
        // The offsets topic has many partitions.
        let first: Vec<_> = partitions.take(3).collect();
        format!("{name}: {}", first.join(", "))
    });
    topics.collect::<Vec<_>>().join("; ")
}

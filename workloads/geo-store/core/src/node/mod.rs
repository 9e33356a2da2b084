//! GeoStore replication as a sans-io state machine: one [`Node`] per member.
//!
//! | module | contents |
//! |---|---|
//! | `routing`, `coordinator`, `key_order` | client requests: forwarding, sessions and consistency levels |
//! | `first_replica`, `busy`, `barrier`, `regions` | Redis commands, and levels that span regions |
//! | `reply_room` | keeps responses within the memory that is reserved for them |
//! | `deltas` | delta replication and hinted handoff |
//! | `migration` | the move of an older store's keys to the partitions of their hash tags |
//! | `read_repair` | quorum reads |
//! | `reports` | the periodic exchange of version vectors |
//! | `anti_entropy`, `repair_source` | Merkle-tree repair of what deltas did not deliver |
//! | `membership`, `first_copy` | topology changes, filling an empty replica, recovery and handoff |
//! | `stability` | the causal stability frontier, and pruning |
//! | `indexing` | the backfill of collection indexes after an upgrade |
//! | `inspect` | messages and progress, as the simulator sees them |
//! | `storage` | when a batch may use the redo log |
//! | `status` | divergence and other measurements |
//!
//! # Invariants
//! - No effect leaves a member before the state behind it is fsynced, so acknowledgements and reports describe its disk.
//! - A version vector covers an update only if the replica has its effect. Safety depends on that alone, and not on clocks,
//!   failure detection or agreement on the topology.

mod anti_entropy;
pub mod backup;
mod barrier;
mod busy;
mod coordinator;
mod deltas;
mod first_copy;
mod first_replica;
mod forward_trace;
mod history;
mod indexing;
mod inspect;
mod io;
mod key_order;
mod membership;
mod message;
mod migration;
mod partition;
mod peer;
mod pending;
mod placement;
mod progress;
mod read_repair;
mod regions;
mod repair_source;
mod reply_room;
mod reports;
mod routing;
mod single_winner;
mod stability;
mod state;
mod status;
mod storage;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use quorate_replication::FailureDetector;
use quorate_store::{Read, StateError};
use quorate_wire::geo_store::Topology;

pub use crate::partition_set::PartitionSet;
use crate::planted::planted;
use crate::replica::{Replica, ReplicaError};
pub use busy::BUSY_INTERVAL;
pub use forward_trace::{Forwarding, attach_trace, extract_trace};
pub use inspect::{MessageKind, MessageSummary, describe_message, summarize_message};
pub use io::*;
pub use membership::LEAVING_TIMEOUT;
use message::Message;
use partition::PartitionState;
use pending::Origin;
use reports::ROUND_INTERVAL;
pub use state::Node;

impl<S: Read> Node<S> {
    /// Opens the member's data.
    pub fn open(
        store: S,
        mut config: Config,
        topology: &Topology,
        now: Now,
    ) -> Result<Self, StateError> {
        let seed = config.replica.actor;
        if planted!(ReusesActor) {
            config.replica.actor = crate::ring::hash(config.me.to_string().as_bytes());
        }
        let partition = |_| PartitionState {
            exchanged_at: now.monotonic,
            verified_at: now.monotonic,
            ..PartitionState::default()
        };
        let members = topology
            .region(&config.me.region)
            .map_or(0, |region| region.members);
        let mut node = Self {
            now,
            replica: Replica::open_with_stable(store, config.replica, stability::saved_stable)?,
            partitions: (0..config.replica.layout.partitions())
                .map(partition)
                .collect(),
            topology: Topology::default(),
            topology_digest: 0,
            topology_since: Default::default(),
            placement: Default::default(),
            owned: Default::default(),
            peers: Vec::new(),
            detector: FailureDetector::new(
                config.me.ordinal,
                members,
                now.unix_ms,
                seed,
                now.monotonic,
            ),
            pending: Default::default(),
            round: 0,
            round_at: now.monotonic,
            divergence: Default::default(),
            started_at: now.monotonic,
            saved_at: now.monotonic,
            saved_uncopied: Default::default(),
            needs_repair: false,
            round_unix_ms: 0,
            is_disk_full: false,
            overdraft_bytes: 0,
            is_draining: false,
            migration: Default::default(),
            redis: Default::default(),
            remote_actors: Vec::new(),
            last_id: crate::ring::hash(&seed.to_be_bytes()) >> 1,
            effects: Vec::new(),
            published: Vec::new(),
            counters: Counters::default(),
            repair: None,
            config,
        };
        node.load_stability()?;
        node.set_topology(topology.clone());
        node.load_first_copies();
        Ok(node)
    }

    /// Handles one input. After an error the member must stop.
    pub fn step(&mut self, input: Input, now: Now) -> Result<(), StateError> {
        self.now = now;
        match input {
            Input::Request(id, request) => return self.accept(Origin::Client(id), request, None),
            Input::Message(bytes) => {
                let result = self.receive(bytes);
                self.replicate_resets();
                self.ignore_malformed(result)?;
            }
            Input::Disconnected(id) => {
                if let Some(peer) = self.peers.iter_mut().find(|peer| peer.id == id) {
                    peer.is_disconnected = true;
                    peer.hints.rewind();
                }
                self.fail_forwarded(&id);
            }
            Input::Topology(topology) if topology.regions != self.topology.regions => {
                self.set_topology(topology)
            }
            Input::Topology(topology) => self.topology = topology,
            Input::DiskFull(is_full) => {
                self.is_disk_full = is_full;
                if !is_full {
                    self.overdraft_bytes = 0;
                }
            }
            Input::Drain => {
                self.is_draining = true;
                self.send_reports();
            }
            Input::Tick => self.tick()?,
        }
        self.pending.may_progress = true;
        Ok(())
    }

    /// Lets the store look up the rows of these requests together, before they are stepped. It
    /// changes no result.
    pub fn prefetch<'a>(
        &self,
        requests: impl Iterator<Item = &'a crate::api::Request>,
    ) -> Result<(), StateError> {
        let commands = requests.map(|request| &request.command);
        let is_owned = |command: &&_| self.owned.contains(self.replica.locate(command).0);
        self.replica.prefetch(commands.filter(is_owned))
    }

    /// Ends a group of steps.
    pub fn ready(&mut self, now: Now) -> Result<Ready, StateError> {
        self.now = now;
        if self.pending.may_progress {
            self.advance_imports();
            self.pass_barriers();
            self.retry_parked()?;
        }
        if self.uncopied() != self.saved_uncopied {
            self.save_state();
        }
        self.migration.moved_bytes = 0;
        self.pending.relayed_bytes = 0;
        self.counters.gossip_errors = self.detector.errors();
        self.send_deltas();
        self.send_barriers();
        for (ordinal, gossip) in self.detector.take_messages() {
            self.send(self.local_id(ordinal), Message::Gossip(gossip));
        }
        self.effects.extend(
            self.replica
                .take_conflicts()
                .into_iter()
                .map(Effect::Conflict),
        );
        Ok(Ready {
            batch: self.replica.take_batch(),
            effects: std::mem::take(&mut self.effects),
            changed_keys: self.replica.take_changed(),
            published: std::mem::take(&mut self.published),
        })
    }

    fn tick(&mut self) -> Result<(), StateError> {
        let now = self.now.monotonic;
        self.detector.tick(now);
        for peer in &mut self.peers {
            peer.hints.tick(now);
            self.counters.hints_dropped += peer.hints.take_dropped();
        }
        for partition in self.all_partitions() {
            if self.owned.contains(partition) {
                self.recover(partition);
            }
        }
        if self.round == 0 || now + TICK_INTERVAL / 2 >= self.round_at + ROUND_INTERVAL {
            self.run_round()?;
        }
        self.backfill()?;
        self.run_anti_entropy();
        self.retry_reads()?;
        self.expire_requests();
        self.poll_region_writes();
        Ok(())
    }

    fn receive(&mut self, bytes: Bytes) -> Result<(), ReplicaError> {
        let envelope = message::decode(bytes).ok_or(ReplicaError::Malformed)?;
        let me = &self.config.me;
        if envelope.to_ordinal != me.ordinal || envelope.to_region != *me.region {
            return Err(ReplicaError::Malformed);
        }
        let Some(from) = self.find_peer(&envelope.region, envelope.ordinal) else {
            self.counters.ignored_messages += 1;
            return Ok(());
        };
        if !self.follow_moves(from, &envelope)? {
            return Ok(());
        }
        self.peers[from].is_disconnected = false;
        let is_local = self.is_local(&self.peers[from]);
        match envelope.message {
            Some(Message::Report(report)) => self.on_report(from, envelope.actor, report),
            Some(Message::Deltas(batch)) => self.on_deltas(from, &batch)?,
            Some(Message::DeltasAck(ack)) => self.on_deltas_ack(from, &ack),
            Some(Message::TreeRequest(request)) => self.on_tree_request(from, &request)?,
            Some(Message::TreeResponse(response)) => self.on_tree_response(&response)?,
            Some(Message::PageRequest(request)) => self.on_page_request(from, &request)?,
            Some(Message::PageResponse(response)) => self.on_page_response(response)?,
            Some(Message::Barrier(request)) => self.on_barrier(from, envelope.actor, request),
            Some(Message::BarrierResponse(response)) => {
                self.on_barrier_response(from, &response)?
            }
            Some(_) if !is_local => return Err(ReplicaError::Malformed),
            Some(Message::Gossip(gossip)) => self.detector.receive(&gossip, self.now.monotonic),
            Some(Message::Forward(forward)) => self.on_forward(envelope.ordinal, forward)?,
            Some(Message::ForwardResponse(response)) => self.on_forward_response(response),
            Some(Message::Read(read)) => self.on_read(from, &read)?,
            Some(Message::ReadResponse(response)) => self.on_read_response(from, response)?,
            Some(Message::Publish(publication)) => self.published.push(publication),
            Some(Message::Busy(())) => self.on_busy(from),
            None => self.counters.ignored_messages += 1,
        }
        Ok(())
    }
}

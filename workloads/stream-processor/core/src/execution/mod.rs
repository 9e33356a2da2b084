//! A worker's part in one attempt. A new attempt drops it, with all state since the last checkpoint.
//!
//! # Invariants
//! - A worker is in one epoch at a time, and leaves batches of the next one in their channels.
//! - Rows precede the watermark and the barrier that cover them, on one ordered channel per peer.
//! - Backpressure stops only sources, timers and paused work. Shuffled rows are always processed or
//!   added to a backlog in the state, so that two workers never wait for each other.

mod barrier;
pub mod channel;
mod graph;
mod input_order;
mod key_groups;
mod lowering;
mod merge;
mod peer;
mod rows;
mod timers;
mod watermarks;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_store::StateStore;
use quorate_stream_processor_operators::StateError;
use quorate_stream_sql::{Operation, Plan};
use quorate_wire::stream_processor::Guarantee;

pub use self::barrier::{Sealed, Upload};
use self::graph::Vertex;
use self::peer::{Peer, Pressure};
use self::rows::Held;
use crate::config::Config;
use crate::connectors::{ConnectorConfig, Connectors, OutputMerge};
use crate::group_set::{GroupSet, KEY_GROUPS};
use crate::io::{Effect, NodeStatus, Now};
use crate::message::{Body, Frame, Lateness, MergePosition, Watermark};
use crate::metadata::{Assignment, LATE_TOPIC_LEVEL, LOG_POSITION_LEVEL, Lowering, Metadata};
use crate::planted::planted;
use crate::state::overlay::Overlay;

pub struct Execution {
    config: Arc<Config>,
    /// The worker ID.
    pub id: u64,
    pub attempt: u64,
    now: Now,
    vertices: Vec<Vertex>,
    pub connectors: Connectors,
    pub state: Overlay,
    /// The pages of the latest snapshots of each key group's sources and sinks.
    snapshots: Vec<[Vec<Bytes>; 2]>,
    peers: Vec<Peer>,
    /// This worker's output watermark of each source and stateful node.
    watermarks: Vec<Watermark>,
    /// The latest lowering in the metadata, and the epoch of the last one that was applied here.
    lowering: Option<Lowering>,
    lowered_epoch: u64,

    /// The checkpoint that will end the current epoch.
    pub epoch: u64,
    /// The newest completed checkpoint.
    completed: u64,
    assignment: Assignment,
    /// The index in `peers` of each key group's owner, or `None` for this worker.
    routes: [Option<usize>; KEY_GROUPS],
    /// The assignment behind the barrier, once the coordinator has begun this epoch's checkpoint.
    next_assignment: Option<Assignment>,
    /// The highest stage to which the barrier was sent, or 0.
    barrier: u32,
    /// The stage of the sink shards.
    last_stage: u32,
    pub sealed: Option<Sealed>,

    pub owned: GroupSet,
    /// The owned key groups that do not run yet, and those among them that lack their handoff.
    waiting: GroupSet,
    awaits_handoff: GroupSet,
    held: Vec<Held>,
    held_bytes: usize,
    /// When the restore or the latest barrier began.
    paused_at: Duration,

    /// The time of the rows that are being produced. See [`input_order`].
    row_time: i64,
    /// The size of the nodes' queues, and whether rows wait there only for a budget.
    queued_bytes: usize,
    has_due_rows: bool,
    queued_output: OutputMerge,
    /// How far the sources had decoded when they stopped for this epoch's barrier.
    final_decoded: Option<i64>,
    sent_progress: Option<MergePosition>,

    /// Whether the latest poll has left work that needs no input.
    has_work: bool,
    /// Whether the end of all input has passed every node.
    has_ended: bool,
    effects: Vec<Effect>,
}

impl Execution {
    /// Starts the participant `id` of `metadata`.
    pub fn new(
        config: Arc<Config>,
        store: Arc<dyn StateStore>,
        plan: &Plan,
        metadata: &Metadata,
        id: u64,
        first_call_id: u64,
        now: Now,
    ) -> Result<Self, String> {
        let job = metadata.parse_job();
        let state_ttl_ms = job
            .state_ttl_ms
            .map(|ttl| i64::try_from(ttl).unwrap_or(i64::MAX));
        let vertices = graph::build(plan, metadata, state_ttl_ms)?;
        let mut connected = plan.clone();
        for (sink, _) in plan.sinks().filter(|_| config.capture_sinks) {
            connected.nodes[sink].operation = Operation::Union;
        }
        let connectors = ConnectorConfig {
            job: config.job_name.clone(),
            generation: job.reset,
            key_groups: KEY_GROUPS as u32,
            default_brokers: job.bootstrap_servers,
            default_registry: job.registry_url,
            exactly_once: job.guarantee == Guarantee::ExactlyOnce,
            dead_letter_topic: job.dead_letter_topic,
            output_bytes: config.output_bytes,
            transaction_bytes: config.file_bytes.min(config.output_bytes),
            decompressed_bytes: config.decompressed_bytes,
            first_call_id,
            active_node: config.active_node.clone(),
        };
        let state = Overlay::new(store, config.state_buffer_bytes / 2, config.steps.clone());
        let mut execution = Self {
            config,
            id,
            attempt: metadata.attempt,
            now,
            connectors: Connectors::new(&connected, connectors, now.unix_ms),
            state,
            snapshots: vec![Default::default(); KEY_GROUPS],
            peers: Vec::new(),
            watermarks: vec![Watermark::UNKNOWN; vertices.len()],
            lowering: None,
            lowered_epoch: 0,
            epoch: metadata.checkpoint.epoch + 1,
            completed: metadata.checkpoint.epoch,
            assignment: metadata.assignment.clone(),
            routes: [None; KEY_GROUPS],
            next_assignment: None,
            barrier: 0,
            last_stage: vertices
                .iter()
                .map(|vertex| vertex.stage)
                .max()
                .unwrap_or(0)
                + 1,
            vertices,
            sealed: None,
            owned: GroupSet::EMPTY,
            waiting: GroupSet::EMPTY,
            awaits_handoff: GroupSet::EMPTY,
            held: Vec::new(),
            held_bytes: 0,
            paused_at: now.monotonic,
            row_time: i64::MIN,
            queued_bytes: 0,
            has_due_rows: false,
            queued_output: OutputMerge::default(),
            final_decoded: None,
            sent_progress: None,
            has_work: true,
            has_ended: false,
            effects: Vec::new(),
        };
        (execution.connectors).enable_merge(|node| execution.vertices[node].is_merged);
        execution.apply_level();
        execution.on_metadata(metadata, now);
        execution.waiting = execution.owned;
        if execution.owned.is_empty() {
            // A worker that joins at the barrier has no part in the epoch before it.
            execution.seal();
        }
        Ok(execution)
    }

    pub fn on_metadata(&mut self, metadata: &Metadata, now: Now) {
        self.peers
            .retain(|peer| metadata.participants().any(|owner| owner.id == peer.id));
        for owner in metadata.participants() {
            if owner.id != self.id && self.peers.iter().all(|peer| peer.id != owner.id) {
                self.peers
                    .push(Peer::new(owner, &self.config, now.monotonic));
            }
        }
        self.update_routes();
        self.lowering = metadata.lowering;
        self.completed = metadata.checkpoint.epoch;
        assert!(
            self.completed < self.epoch,
            "a checkpoint needs every worker"
        );
        self.connectors.checkpoint_completed(self.completed);
        if self.completed + 1 == self.epoch {
            self.next_assignment.clone_from(&metadata.barrier);
        }
    }

    fn apply_level(&mut self) {
        if self.assignment.level >= LOG_POSITION_LEVEL {
            self.connectors.enable_log_positions();
        }
        if self.assignment.level >= LATE_TOPIC_LEVEL && !self.config.drops_late_rows {
            self.connectors.keep_late_rows();
        }
    }

    fn update_routes(&mut self) {
        let groups_of = |id| {
            self.assignment
                .owners
                .iter()
                .filter(|it| it.id == id)
                .map(|it| it.groups)
                .collect()
        };
        self.owned = groups_of(self.id);
        self.routes = [None; KEY_GROUPS];
        for (index, peer) in self.peers.iter_mut().enumerate() {
            peer.groups = groups_of(peer.id);
            for group in peer.groups.iter() {
                self.routes[group] = Some(index);
            }
        }
        // Whether records carry times depends on the number of workers.
        self.set_row_time(i64::MIN);
    }

    /// Returns the frame if it is not for one of this worker's channels.
    pub fn on_frame(&mut self, frame: Frame, now: Now) -> Option<Frame> {
        let mut peer = self
            .peers
            .iter()
            .position(|peer| (peer.id, self.id) == (frame.from, frame.to));
        if planted!(OldOwnerNotFenced) {
            peer = self
                .peers
                .iter()
                .position(|peer| peer.id % 64 == frame.from % 64 && frame.to <= self.id);
        }
        let Some(peer) = peer else {
            return Some(frame);
        };
        self.peers[peer].channel.on_frame(frame, now.monotonic);
        None
    }

    /// Does a bounded amount of work. `current` are the key groups whose local state is at the last
    /// checkpoint.
    pub fn poll(
        &mut self,
        current: GroupSet,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), quorate_store::StateError> {
        (self.now, self.has_work) = (now, false);
        if !self.owned.is_empty() {
            self.run(current).map_err(|error| self.state.cause(error))?;
        }
        self.config.active_node.clear();
        self.flush();
        self.connectors.poll(now.unix_ms);
        for peer in &mut self.peers {
            while let Some(frame) = peer.channel.next_frame(now.monotonic) {
                let frame = Frame {
                    from: self.id,
                    to: peer.id,
                    ..frame
                };
                out.push(Effect::Send(
                    peer.name.clone(),
                    Body::Frame(frame).into_bytes(),
                ));
            }
        }
        out.extend(self.connectors.take_calls().into_iter().map(Effect::Kafka));
        out.extend(
            self.connectors
                .take_schema_requests()
                .into_iter()
                .map(Effect::Schema),
        );
        out.append(&mut self.effects);
        Ok(())
    }

    fn run(&mut self, current: GroupSet) -> Result<(), StateError> {
        self.start_key_groups(current)?;
        self.connectors.poll(self.now.unix_ms);
        if !self.connectors.is_ready() || self.is_halted() {
            return Ok(());
        }
        self.renew_budgets();
        self.receive_batches()?;
        self.release_rows()?;
        self.advance_watermarks()?;
        self.config.active_node.clear();
        self.advance_barrier()?;
        self.read_sources()?;
        self.release_rows()
    }

    /// Whether this worker still sends batches in the current epoch.
    fn is_sending(&self) -> bool {
        !self.owned.is_empty() && self.barrier < self.last_stage
    }

    fn flush(&mut self) {
        if self.is_sending() {
            self.shuffle_output();
            self.release_output();
            let progress = self.merges_workers().then(|| self.progress());
            if progress != self.sent_progress {
                for peer in self.peers.iter_mut().filter(|peer| peer.is_active()) {
                    peer.batch.progress.clone_from(&progress);
                }
                self.sent_progress = progress;
            }
            let pressure = Pressure {
                is_congested: self.is_congested(),
                has_backlog: self.has_backlog(),
            };
            for peer in self.peers.iter_mut().filter(|peer| peer.is_active()) {
                peer.flush(self.epoch, &self.watermarks, pressure, self.now.monotonic);
            }
        }
    }

    fn active_peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| peer.is_active())
    }

    /// Whether the epoch can no longer be checkpointed.
    fn is_halted(&self) -> bool {
        self.connectors
            .halt()
            .is_some_and(|halt| !halt.allows_checkpoints())
    }

    fn is_congested(&self) -> bool {
        self.state.active_bytes() > 2 * self.config.state_buffer_bytes
            || self.held_bytes > self.config.state_buffer_bytes
            || self.are_queues_full()
            || !self.is_restored()
            || self.connectors.halt().is_some()
            || self.connectors.is_full()
            || self.active_peers().any(|peer| peer.channel.is_backlogged())
    }

    pub fn node_statuses(&self) -> Vec<NodeStatus> {
        self.vertices.iter().map(|vertex| vertex.status).collect()
    }

    pub fn lateness(&self) -> Vec<Lateness> {
        let inputs = self.vertices.iter().flat_map(|vertex| &vertex.lateness);
        let used = inputs.filter(|it| it.on_time_ms.or(it.late_ms).is_some());
        used.cloned().collect()
    }

    fn is_backpressured(&self) -> bool {
        self.is_congested() || self.active_peers().any(|peer| peer.pressure.is_congested)
    }

    pub fn are_sources_stopped(&self) -> bool {
        self.is_backpressured()
            || self.has_backlog()
            || self.active_peers().any(|peer| peer.pressure.has_backlog)
    }

    /// Whether the key groups with which it began the attempt are loaded.
    pub fn is_restored(&self) -> bool {
        self.waiting.is_empty() || self.sealed.is_some()
    }

    /// Whether a barrier can start here at once.
    pub fn is_ready(&self) -> bool {
        self.waiting.is_empty()
            && self.sealed.is_none()
            && self.connectors.is_ready()
            && self.connectors.is_recovered()
            && !self.connectors.has_output_of_earlier_level()
            && !self.is_halted()
    }

    pub fn wants_checkpoint(&self) -> bool {
        self.state.active_bytes() > self.config.state_buffer_bytes
            || self.connectors.wants_checkpoint()
            || self.are_queues_full()
    }

    pub fn is_finished(&self) -> bool {
        self.has_ended && self.are_queues_empty() && self.connectors.is_drained()
    }

    /// A worker that has not answered for longer than a failure takes to detect.
    pub fn unreachable_peer(&self) -> Option<&str> {
        let is_silent = |peer: &&Peer| {
            peer.channel.silence(self.now.monotonic) > self.config.failure_timeout() * 2
        };
        self.peers.iter().find(is_silent).map(|peer| &*peer.name)
    }

    pub fn deadline(&self) -> Duration {
        let now = self.now.monotonic;
        if self.has_work {
            return now;
        }
        // The tick serves processing-time timers, credits and probes.
        let tick = now + self.config.heartbeat_interval / 4;
        let connectors = self.connectors.next_deadline().map(|at| {
            now + Duration::from_millis(at.saturating_sub(self.now.unix_ms).max(1).unsigned_abs())
        });
        let unsent = self
            .active_peers()
            .filter(|peer| self.is_sending() && peer.sent_watermarks != self.watermarks);
        unsent
            .map(|peer| peer.watermarks_due)
            .chain(connectors)
            .fold(tick, Duration::min)
    }
}

//! A simulated Raft member: recovery from the disk, event loop rounds and peer messages. It stands in for the event loop of the
//! production runtime, `quorate-multi-raft`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{
    BatchQueue, CommitNotices, Config, Effect, Input, PeerBody, PeerMessage, Reply, decode_message,
    encode_message, open_identity, recover,
};
use quorate_raft::{Body, Index, MemberAddress, MemberId, Payload, Role, WriteId};
use quorate_store::{Disk, MapStore};

use super::admin::FIRST_ADMIN_REQUEST;
use super::event::{Envelope, GroupEvent, MemberEvent};
use super::state::{IoQueues, Member};
use crate::harness::aim::{ELECTION, MEMBERSHIP_CHANGE, SNAPSHOT_TRANSFER};
use crate::harness::network::Channel;
use crate::harness::swarm::draw_size;
use crate::harness::work::metered;
use crate::harness::world::{Kind, ProcessEvent, World};
use crate::queue::{Time, ms};
use crate::trace::fingerprint;

const CLUSTER: &str = "simulated";
/// How often a leader's status is published. Its view of the followers changes without any effect.
const STATUS_INTERVAL: Time = ms(100);

impl<K: Kind> World<K> {
    /// Recovers the node's member, if it has one. Fails on an I/O error.
    pub(in crate::harness) fn start_member(&mut self, at: usize) -> anyhow::Result<()> {
        let Some(group) = self.group.as_ref().filter(|it| at < it.config.members) else {
            return Ok(());
        };
        // The limits are small, so that a short run compacts the log and sends snapshots.
        let mut config = Config {
            feature_level: group.config.feature_level,
            metadata_group: group.config.metadata_voters.map(|_| GROUP),
            election_timeout: Duration::from_millis(150),
            heartbeat_interval: Duration::from_millis(50),
            request_timeout: Duration::from_millis(600),
            compact_after_entries: if self.is_scripted() { 500 } else { 20 },
            keep_entries: 5,
            segment_bytes: 8 << 10,
            min_store_bytes_to_hold: 0,
            ..Config::new(self.member_address(at), self.rng.u64(..))
        };
        self.kind.configure_member(at, &mut config);
        self.fit_chunks_to_transfer_rate(&mut config);
        let (clock, node) = (self.clock(at), &mut self.nodes[at]);
        let data = &mut node.disk.raft;
        let disk: Disk = Arc::new(data.fs.clone());
        let new_id = MemberId(self.rng.u64(1..));
        let identity = open_identity(&disk, CLUSTER, &node.name, new_id, &[])?;
        // An earlier start may have created the identity and then failed.
        let is_fresh = identity.damage.is_none() && data.identity != Some(identity.id);
        if identity.fresh || is_fresh {
            // In production, the store's files move with the quarantined data.
            data.store = MapStore::default();
        }
        // Some members take their store for large, and so keep the log for followers that are behind.
        let store_size = (config.seed % 4 == 1).then_some(Input::StoreSize(16 << 10));
        let max_batch = draw_size(&mut self.rng, 1024);
        let mut recovered = recover(config, &identity, &disk, &data.store, clock)?;
        if is_fresh {
            data.identity = Some(identity.id);
        }
        recovered.groups.set_machine(group.machine.clone());
        node.member = Some(Member {
            groups: recovered.groups,
            log: recovered.log,
            io: IoQueues::default(),
            inbox: store_size.into_iter().collect(),
            replayed: Vec::new(),
            batch_queue: BatchQueue::new(Duration::from_micros(group.config.batch_delay)),
            max_batch,
            proposals: BTreeSet::new(),
            notices: CommitNotices::default(),
            round_at: None,
            stalled_until: 0,
            held: Vec::new(),
            durable: 0,
            published: (Index::MAX, 0),
        });
        self.sample_state(at, GROUP, self.raft(at).map_or(0, |raft| raft.applied()));
        self.schedule_round(at, self.now());
        if is_fresh {
            self.schedule_reconcile();
        }
        let event = GroupEvent::Recovered {
            torn: recovered.torn,
            is_fresh,
            quarantined: identity.quarantined.is_some(),
        };
        K::on_group_event(self, at, event);
        Ok(())
    }

    /// Fault: the Raft leader's driver thread stalls. The rest of its process runs on, and still sees itself as the leader.
    pub fn stall_group_leader(&mut self, _: usize) {
        let until = self.now() + self.pause_duration();
        let leader = self.group_leader();
        if let Some(member) = leader.and_then(|at| self.nodes[at].member.as_mut()) {
            member.stalled_until = until;
            self.counters.add("stalled Raft leaders");
        }
    }

    /// Queues an input for the next round of a node's member.
    pub fn push_input(&mut self, at: usize, input: Input) {
        if let Some(member) = &mut self.nodes[at].member {
            member.inbox.push(input);
            self.wake_member(at);
        }
    }

    pub(super) fn wake_member(&mut self, at: usize) {
        let delay = self.rng.u64(..300);
        self.schedule_round(at, self.now() + delay);
    }

    fn schedule_round(&mut self, at: usize, time: Time) {
        if let Some(member) = &mut self.nodes[at].member
            && member.round_at.is_none_or(|due| time < due)
        {
            member.round_at = Some(time);
            self.member_event_after(time - self.now(), at, MemberEvent::Round(time));
        }
    }

    pub(super) fn member_event_after(&mut self, delay: Time, at: usize, event: MemberEvent) {
        let (time, generation) = (self.now() + delay, self.nodes[at].generation);
        self.schedule(time, at, Some(generation), ProcessEvent::Member(event));
    }

    pub(in crate::harness) fn on_member_event(&mut self, at: usize, event: MemberEvent) {
        match event {
            MemberEvent::Round(time) => self.run_member_round(at, time),
            // The transport refuses messages for another identity.
            MemberEvent::Message(envelope) | MemberEvent::Replay(envelope)
                if self.nodes[at].disk.raft.identity != Some(envelope.to) => {}
            MemberEvent::Message(envelope) => {
                let message = self.decode_from_peer(at, &envelope);
                self.maybe_replay_peer_reply(at, &envelope, &message);
                self.push_peer_message(at, &envelope, message);
            }
            MemberEvent::Replay(envelope) => self.replay_peer_reply(at, &envelope),
            MemberEvent::Unreachable(id) => self.push_input(at, Input::Unreachable(id)),
            MemberEvent::SyncDue => self.sync_wal(at),
            MemberEvent::TaskDue(group, task) => self.run_task(at, group, task),
            MemberEvent::Progress(group, task, bytes) => {
                self.push_input(at, Input::Progress { group, task, bytes })
            }
            MemberEvent::TaskEnded(group, queue, result) => {
                self.end_task(at, group, queue, *result)
            }
        }
    }

    fn run_member_round(&mut self, at: usize, time: Time) {
        let Some(member) = &mut self.nodes[at].member else {
            return;
        };
        if member.round_at.take_if(|due| *due == time).is_none() {
            return;
        }
        if self.queue.now() < member.stalled_until {
            let until = member.stalled_until;
            return self.schedule_round(at, until);
        }
        let mut inputs = std::mem::take(&mut member.inbox);
        let replayed = std::mem::take(&mut member.replayed);
        self.take_due_batch(at, &mut inputs);
        K::on_group_event(self, at, GroupEvent::RoundStarted(&inputs));
        let clock = self.clock(at);
        let has_data_groups = self.group().config.metadata_voters.is_some();
        let mut effects = Vec::new();
        for (position, input) in inputs.into_iter().enumerate() {
            if replayed.contains(&position) {
                self.step_replayed(at, input, clock, &mut effects);
            } else {
                self.step_member(at, input, clock, &mut effects);
            }
        }
        let member = self.nodes[at].member.as_ref();
        let deadline = member.and_then(|member| member.groups.deadline());
        if deadline.is_some_and(|due| due <= clock) {
            self.step_member(at, Input::Tick, clock, &mut effects);
        }
        let Some(Member { groups, .. }) = &mut self.nodes[at].member else {
            return;
        };
        metered(|| groups.flush(clock, &mut effects));
        let changes = has_data_groups.then(|| groups.take_changes());
        K::on_group_event(self, at, GroupEvent::Stepped);
        if let Some(changes) = changes {
            K::on_group_event(self, at, GroupEvent::Replicas(changes));
        }
        let changed = effects.iter().any(|it| matches!(it, Effect::Changed));
        for effect in effects {
            // An effect may end the process.
            if self.nodes[at].member.is_some() {
                K::on_group_event(self, at, GroupEvent::Effect(&effect));
                self.execute_group_effect(at, effect);
            }
        }
        self.send_due_notices(at);
        self.end_member_round(at, changed);
    }

    pub(super) fn step_member(
        &mut self,
        at: usize,
        input: Input,
        clock: Duration,
        effects: &mut Vec<Effect>,
    ) {
        K::on_group_event(self, at, GroupEvent::Stepping(&input));
        if let Some(member) = &mut self.nodes[at].member {
            metered(|| member.groups.step(input, clock, effects));
            K::on_group_event(self, at, GroupEvent::Stepped);
        }
    }

    fn end_member_round(&mut self, at: usize, changed: bool) {
        let Some(member) = &mut self.nodes[at].member else {
            return;
        };
        let raft = member.groups.raft(GROUP);
        let applied = raft.map_or(0, |raft| raft.applied());
        let led = raft.filter(|raft| raft.role() == Role::Leader);
        let term = led.map_or(0, |raft| raft.term());
        let now = self.queue.now();
        let is_due = led.is_some() && member.published.1 + STATUS_INTERVAL <= now;
        let publishes = changed || is_due || member.published.0 != applied;
        if publishes {
            member.published = (applied, now);
        }
        let deadlines = [
            member.groups.deadline(),
            member.batch_queue.schedule(member.proposals.len()),
            member.notices.deadline(),
        ];
        if let Some(deadline) = deadlines.into_iter().flatten().min() {
            self.schedule_round(at, self.time_of_deadline(at, deadline));
        }
        let led_term = self.group().led_term;
        if term > led_term {
            self.group().led_term = term;
            self.counters.add_if("Raft leader changes", led_term > 0);
            let name = &self.nodes[at].name;
            self.trace.event(now, &[111, at as u64, term], || {
                format!("{name} leads term {term}")
            });
        }
        K::on_group_event(self, at, GroupEvent::RoundEnded);
        if publishes {
            K::on_group_event(self, at, GroupEvent::Changed);
        }
    }

    fn execute_group_effect(&mut self, at: usize, effect: Effect) {
        let (now, node) = (self.now(), &mut self.nodes[at]);
        let Some(member) = &mut node.member else {
            return;
        };
        match effect {
            Effect::Log { id, records } => self.write_wal(at, id, records),
            Effect::DropSegments { below } => self.drop_segments(at, below),
            Effect::Task { group, task } => self.enqueue_task(at, group, task),
            Effect::Send {
                to,
                member_address,
                message,
                after,
            } => match after.filter(|after| member.durable < *after) {
                Some(after) => member.held.push((after, to, member_address, message)),
                None => self.send_or_delay(at, (to, member_address, message)),
            },
            Effect::Reply {
                correlation_id: id,
                reply,
            } => {
                member.proposals.remove(&id);
                self.trace.event(now, &[112, at as u64, id], || {
                    format!("{} answers request {id}: {reply:?}", node.name)
                });
                if id < FIRST_ADMIN_REQUEST {
                    let is_unknown = reply == Reply::Unknown;
                    self.counters
                        .add_if("group requests with an unknown outcome", is_unknown);
                    K::on_group_event(self, at, GroupEvent::Reply(id, reply));
                }
            }
            Effect::TransferStarted { .. } | Effect::Changed => {}
        }
    }

    /// Sends the messages that waited for the writes up to `durable`.
    pub(super) fn release_messages(&mut self, at: usize, durable: WriteId) {
        let Some(member) = &mut self.nodes[at].member else {
            return;
        };
        member.durable = durable;
        let released = member.held.extract_if(.., |held| held.0 <= durable);
        for (_, to, member_address, message) in released.collect::<Vec<_>>() {
            self.send_or_delay(at, (to, member_address, message));
        }
    }

    pub(super) fn send_to_peer(
        &mut self,
        at: usize,
        to: MemberId,
        member_address: &MemberAddress,
        message: &PeerMessage,
    ) {
        let Some(from) = self.nodes[at].disk.raft.identity else {
            return;
        };
        K::on_group_event(self, at, GroupEvent::Sending(to, message));
        let host = member_address.address.split_once(':');
        let Some(target) = host.and_then(|(host, _)| self.node_named(host)) else {
            panic!("n-{at} sends to an unknown address {member_address:?}")
        };
        self.report_raft_progress(at, target, message);
        let event = |bytes| {
            ProcessEvent::Member(MemberEvent::Message(Envelope {
                sender: at,
                from,
                to,
                bytes,
            }))
        };
        let chunk_bytes = self.count_snapshot(target, to, message);
        let bytes = encode_message(self.damage_chunk(message).as_ref().unwrap_or(message));
        let arrives = self.transmit(Channel::Raft, at, target, chunk_bytes, bytes, event)
            && self.nodes[target].disk.raft.identity == Some(to);
        if !arrives && self.rng.u8(..8) == 0 {
            self.member_event_after(ms(5), at, MemberEvent::Unreachable(to));
        }
    }

    /// Reports the operation that a message belongs to, and the data that it copies.
    fn report_raft_progress(&mut self, from: usize, to: usize, message: &PeerMessage) {
        // The leading digits of an item tell the groups apart.
        let first_item = message.group.saturating_sub(GROUP) * 1_000_000_000;
        match &message.body {
            PeerBody::SnapshotChunk { offset, .. } => {
                self.in_progress(SNAPSHOT_TRANSFER, [from, to]);
                self.count_copy(to, "the snapshot chunk at", first_item + offset);
            }
            PeerBody::Raft(message) => match &message.body {
                Body::TimeoutNow | Body::VoteReply { pre: false, .. } => {
                    self.in_progress(ELECTION, [from, to])
                }
                Body::Append { entries, .. } => {
                    for entry in entries {
                        self.count_copy(to, "Raft entry", first_item + entry.index);
                        if matches!(entry.payload, Payload::Configuration(_)) {
                            self.in_progress(MEMBERSHIP_CHANGE, [from, to]);
                        }
                    }
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Decodes and traces a message that has arrived.
    pub(super) fn decode_from_peer(&mut self, at: usize, envelope: &Envelope) -> PeerMessage {
        let sender = envelope.sender;
        let fields = [
            113,
            at as u64,
            envelope.from.0,
            fingerprint(&envelope.bytes),
        ];
        let message = decode_message(envelope.bytes.clone())
            .unwrap_or_else(|error| panic!("a message cannot be decoded: {error}"));
        self.trace.event(self.queue.now(), &fields, || {
            format!(
                "n-{at} <- n-{sender}: g{} {:?}",
                message.group, message.body
            )
        });
        message
    }

    pub(super) fn push_peer_message(
        &mut self,
        at: usize,
        envelope: &Envelope,
        message: PeerMessage,
    ) {
        let input = Input::Peer {
            from: envelope.from,
            member_address: self.member_address(envelope.sender),
            message,
        };
        self.push_input(at, input);
    }
}

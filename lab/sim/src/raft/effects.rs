//! Executes the members' effects in the simulation: WAL writes, messages, tasks and replies.

use bytes::Bytes;
use quorate_group_core::{
    Effect, Input, Lane, PeerBody, PeerMessage, Reply, Task, TaskResult, encode_message,
};
use quorate_raft::{Body, CorrelationId, MemberAddress, MemberId, SnapshotMeta, Term};

use super::GROUP;
use super::counters::Reached;
use super::world::{Event, Phase, Requester, World};
use crate::network::MessageFault;
use crate::queue::{Time, ms};

/// How often a stalled disk is polled.
const STALL_POLL_INTERVAL: Time = ms(10);

impl World {
    pub(super) fn handle_effects(&mut self, slot: usize, effects: Vec<Effect>) {
        let incarnation = self.slots[slot].incarnation;
        for effect in effects {
            if !self.is_running(slot, incarnation) {
                return;
            }
            self.handle_effect(slot, effect);
        }
    }

    fn handle_effect(&mut self, slot: usize, effect: Effect) {
        let node = &mut self.slots[slot];
        let Some(process) = &mut node.process else {
            return;
        };
        match effect {
            Effect::Log { id, records } => {
                if let Some(raft) = process.groups.raft(GROUP) {
                    self.safety.logged(raft, &records, &mut self.counters);
                }
                process.to_write.push((id, records));
                self.write(slot);
            }
            Effect::Send {
                to,
                contact,
                message,
                after,
            } => match after {
                Some(after) if process.durable < after => {
                    process.held.push((after, to, contact, message))
                }
                _ => self.send(slot, to, &contact, &message),
            },
            Effect::Task { task, .. } => self.enqueue(slot, task),
            Effect::Reply {
                correlation_id,
                reply,
            } => self.replied(slot, correlation_id, reply),
            Effect::DropSegments { below } => {
                let Some(log) = &mut process.log else { return };
                let first = log.log().first_segment();
                let dropped = log.drop_below(below);
                if log.log().first_segment() > first {
                    self.counters.hit(Reached::SegmentDropped);
                }
                if dropped.is_err() {
                    self.disk_failed(slot);
                }
            }
            Effect::TransferStarted {
                to,
                degradation: cause,
                ..
            } => self.on_auto_transfer(slot, to, cause),
            Effect::Changed => {}
        }
    }

    /// Appends all queued records and schedules one sync, like the runtime's writer thread.
    fn write(&mut self, slot: usize) {
        let now = self.now();
        let node = &mut self.slots[slot];
        let Some(process) = &mut node.process else {
            return;
        };
        if process.syncing || process.to_write.is_empty() {
            return;
        }
        let Some(log) = &mut process.log else {
            panic!("{} is damaged and wants to write", node.name)
        };
        let tears = node.tears && process.to_write.len() > 2;
        for (id, records) in std::mem::take(&mut process.to_write) {
            node.wal_model.append(&records);
            if log.append(id, &records).is_err() {
                return self.disk_failed(slot);
            }
        }
        process.syncing = true;
        if tears {
            node.tears = false;
            let power_loss = true;
            self.queue.after(50, Event::Crash { slot, power_loss });
        }
        let (incarnation, slow) = (node.incarnation, now < node.slow_until);
        let delay = self.sync_delay(slow);
        self.queue.after(delay, Event::Synced { slot, incarnation });
    }

    fn sync_delay(&mut self, slow: bool) -> Time {
        if slow && self.rng.u8(..6) == 0 {
            self.counters.hit(Reached::StuckSync);
            return ms(self.rng.u64(150..600));
        }
        if slow {
            ms(self.rng.u64(5..60))
        } else {
            100 + self.rng.u64(..2500)
        }
    }

    pub(super) fn synced(&mut self, slot: usize, incarnation: u64) {
        if !self.is_running(slot, incarnation) {
            return;
        }
        if self.slots[slot].is_frozen(self.now(), true) {
            return self
                .queue
                .after(STALL_POLL_INTERVAL, Event::Synced { slot, incarnation });
        }
        let node = &mut self.slots[slot];
        let Some(process) = &mut node.process else {
            return;
        };
        let Some(log) = &mut process.log else { return };
        process.syncing = false;
        let Ok(synced) = log.sync() else {
            self.counters.hit(Reached::FailedSync);
            return self.disk_failed(slot);
        };
        let entries = node.wal_model.sync();
        if let Some(id) = node.identity {
            self.safety.durable(id, &entries);
        }
        let Some(input) = synced else { return };
        if let Input::Written(durable) = &input {
            process.durable = durable.writes.last().map_or(process.durable, |(id, _)| *id);
        }
        let durable = process.durable;
        let (free, held) = std::mem::take(&mut process.held)
            .into_iter()
            .partition(|(after, ..)| *after <= durable);
        process.held = held;
        self.push_input(slot, input);
        for (_, to, contact, message) in free {
            self.send(slot, to, &contact, &message);
        }
        self.write(slot);
    }

    /// Ends the process after a WAL failure, as the runtime does, and schedules a restart.
    fn disk_failed(&mut self, slot: usize) {
        self.kill(slot, false);
        self.slots[slot].disk.fail_syncs(0);
        self.slots[slot].sync_fails = false;
        let delay = ms(self.rng.u64(1..100));
        self.queue.after(delay, Event::Start { slot });
    }

    fn send(&mut self, slot: usize, to: MemberId, contact: &MemberAddress, message: &PeerMessage) {
        let now = self.now();
        let node = &self.slots[slot];
        let (Some(from), Some(process)) = (node.identity, &node.process) else {
            return;
        };
        assert!(
            process.log.is_some() || !makes_promise(message),
            "{} is damaged but sends {message:?}",
            node.name
        );
        if let Some((term, candidate)) = vote_in(message, from, to) {
            assert!(
                node.wal_model.has_voted(term, candidate),
                "durability: {} sends its vote for {candidate} in term {term}, which is not on its disk",
                node.name
            );
        }
        self.safety.sent(from, to, message);
        if let PeerBody::SnapshotChunk { snapshot, .. } = &message.body
            && self
                .raft(slot)
                .is_some_and(|raft| raft.log_start().index > snapshot.meta.index)
        {
            self.counters.hit(Reached::CompactedBeyondSnapshot);
        }
        let Some(target) = self
            .slots
            .iter()
            .position(|other| contact.address.starts_with(&format!("{}:", other.name)))
        else {
            panic!("{} sends to an unknown address {contact:?}", node.name)
        };
        let bytes: Bytes = encode_message(message);
        let own = node.contact();
        let incarnation = node.incarnation;
        let (network, counters) = (&mut self.network, &mut self.counters);
        let arrivals = network.arrivals(slot, target, now, &mut self.rng, |fault| {
            counters.hit(match fault {
                MessageFault::Lost => Reached::MessageLost,
                MessageFault::Duplicated => Reached::MessageTwice,
                MessageFault::Reordered => Reached::MessageLate,
            });
        });
        let there = self.slots[target].process.is_some() && self.slots[target].identity == Some(to);
        if (!there || arrivals.is_empty()) && self.rng.u8(..8) == 0 {
            self.queue.after(
                ms(5),
                Event::Unreachable {
                    slot,
                    incarnation,
                    to,
                },
            );
        }
        for time in arrivals {
            let (contact, bytes) = (own.clone(), bytes.clone());
            self.queue.at(
                time,
                Event::Deliver {
                    from,
                    contact,
                    to,
                    slot: target,
                    bytes,
                },
            );
        }
    }

    fn enqueue(&mut self, slot: usize, task: Task) {
        let number = self.next_id();
        if let Task::Apply(entries) = &task {
            self.attempts.commit(entries);
        }
        let Some(process) = &mut self.slots[slot].process else {
            return;
        };
        if task.lane() == Lane::State {
            process.state_lane.push_back(task);
            return self.next_state_task(slot);
        }
        process.running.insert(number, task);
        self.run_later(slot, number);
    }

    fn next_state_task(&mut self, slot: usize) {
        let number = self.next_id();
        let Some(process) = &mut self.slots[slot].process else {
            return;
        };
        if process.state_task.is_some() {
            return;
        }
        let Some(task) = process.state_lane.pop_front() else {
            return;
        };
        process.running.insert(number, task);
        process.state_task = Some(number);
        self.run_later(slot, number);
    }

    fn run_later(&mut self, slot: usize, task: u64) {
        let slow = self.now() < self.slots[slot].slow_until;
        let process = self.slots[slot].process.as_ref();
        let installs = process.is_some_and(|process| {
            matches!(process.running.get(&task), Some(Task::Install { .. }))
        });
        let longest = match (installs, slow) {
            (true, _) if self.swarm.slow_installs => ms(400),
            (_, true) => ms(50),
            _ => 1500,
        };
        let delay = self.rng.u64(50..longest);
        let incarnation = self.slots[slot].incarnation;
        self.queue.after(
            delay,
            Event::TaskDue {
                slot,
                incarnation,
                task,
            },
        );
    }

    pub(super) fn task_due(&mut self, slot: usize, incarnation: u64, number: u64) {
        if !self.is_running(slot, incarnation) {
            return;
        }
        let until = self.slots[slot].paused_until;
        if self.now() < until {
            return self.queue.at(
                until,
                Event::TaskDue {
                    slot,
                    incarnation,
                    task: number,
                },
            );
        }
        if self.slots[slot].is_frozen(self.now(), false) {
            let task = number;
            return self.queue.after(
                STALL_POLL_INTERVAL,
                Event::TaskDue {
                    slot,
                    incarnation,
                    task,
                },
            );
        }
        let Some(process) = &mut self.slots[slot].process else {
            return;
        };
        let Some(task) = process.running.remove(&number) else {
            return;
        };
        let lane = task.lane();
        if self.interrupts(slot, &task) {
            let budget = self.rng.u64(..4);
            self.counters.hit(Reached::CrashInTask);
            self.slots[slot].run(task, &self.machine, Some(budget));
            self.note_applied();
            let power_loss = self.rng.bool();
            self.kill(slot, power_loss);
            self.slots[slot].disk.fail_after(None);
            let delay = ms(self.rng.u64(1..200));
            return self.queue.after(delay, Event::Start { slot });
        }
        let result = self.slots[slot].run(task, &self.machine, None);
        self.note_applied();
        self.note_result(slot, &result);
        self.push_input(
            slot,
            Input::Done {
                group: GROUP,
                result,
            },
        );
        if lane == Lane::State {
            if let Some(process) = &mut self.slots[slot].process {
                process.state_task = None;
            }
            self.next_state_task(slot);
        }
    }

    /// Whether the process dies in the middle of this task.
    fn interrupts(&mut self, slot: usize, task: &Task) -> bool {
        let often = if matches!(task, Task::Install { .. }) {
            4
        } else {
            400
        };
        let may =
            self.swarm.crashes && self.phase == Phase::Faults && self.slots[slot].process.is_some();
        may && self.rng.u64(..often) == 0
    }

    fn note_applied(&mut self) {
        for applied in self.machine.take() {
            self.model.apply(applied, self.safety.committed());
        }
    }

    fn note_result(&mut self, slot: usize, result: &TaskResult) {
        match result {
            TaskResult::Applied { outcomes, .. } => self.model.outcomes(outcomes),
            TaskResult::SnapshotTaken(_) => self.counters.hit(Reached::SnapshotTaken),
            TaskResult::Installed { meta, .. } => {
                self.counters.hit(Reached::SnapshotInstalled);
                self.count_install(slot, meta);
                if let Some(id) = self.slots[slot].identity {
                    self.safety.installed(id, meta.index);
                }
            }
            TaskResult::Fatal(why) => {
                assert!(self.slots[slot].damaged, "{}: {why}", self.slots[slot].name);
                self.counters.hit(Reached::Damaged);
            }
            _ => {}
        }
    }

    /// Counts whether an installed snapshot keeps a log suffix or covers a pending command.
    fn count_install(&mut self, slot: usize, meta: &SnapshotMeta) {
        let Some(raft) = self.raft(slot) else { return };
        let agrees = raft.term_at(meta.index) == Some(meta.term);
        let keeps = agrees && raft.last_index() > meta.index;
        let id = raft.id();
        let mut pending = self
            .pending_requests
            .iter()
            .filter(|(_, pending)| pending.slot == slot);
        let waits = pending.any(|(correlation_id, _)| {
            let mut positions = self.attempts.positions(*correlation_id).iter();
            positions.any(|(index, term)| {
                *index <= meta.index && self.safety.leader_of(*term) == Some(id)
            })
        });
        if keeps {
            self.counters.hit(Reached::SuffixKept);
        }
        if waits {
            self.counters.hit(Reached::Covered);
        }
    }

    fn replied(&mut self, slot: usize, correlation_id: CorrelationId, reply: Reply) {
        let now = self.now();
        let Some(pending) = self.pending_requests.remove(&correlation_id) else {
            panic!("request {correlation_id} was answered twice, or was never made: {reply:?}")
        };
        let name = &self.slots[slot].name;
        self.trace
            .event(now, &[5, slot as u64, correlation_id], || {
                format!("{name} answers {:?} with {reply:?}", pending.requester)
            });
        if let Reply::Refused(_) = reply {
            self.attempts.refuse(correlation_id);
        }
        match pending.requester {
            Requester::Client { client, op, since } => {
                self.on_client_reply(client, correlation_id, slot, &op, since, reply)
            }
            Requester::Admin => self.on_admin_reply(correlation_id, reply),
            Requester::Nemesis => self.on_nemesis_reply(reply),
        }
    }
}

/// The vote that a message depends on: a candidate's own, or a granted one.
fn vote_in(message: &PeerMessage, from: MemberId, to: MemberId) -> Option<(Term, MemberId)> {
    let PeerBody::Raft(message) = &message.body else {
        return None;
    };
    match message.body {
        Body::RequestVote { pre: false, .. } => Some((message.term, from)),
        Body::VoteReply {
            pre: false,
            granted: true,
        } => Some((message.term, to)),
        _ => None,
    }
}

/// Whether the message makes a promise that a damaged member must not make.
fn makes_promise(message: &PeerMessage) -> bool {
    let PeerBody::Raft(message) = &message.body else {
        return false;
    };
    matches!(
        message.body,
        Body::VoteReply { granted: true, .. }
            | Body::AppendReply { result: Ok(_), .. }
            | Body::Append { .. }
            | Body::RequestVote { .. }
            | Body::ReadIndexReply { index: Some(_), .. }
    )
}

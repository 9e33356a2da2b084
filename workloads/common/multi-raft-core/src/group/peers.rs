//! Handles a Raft group's peer messages and drives snapshot transfers.

use quorate_raft::{Index, Input as CoreInput, MemberId};

use super::{Group, send_config};
use crate::message::PeerBody;
use crate::planted::planted;
use crate::snapshot_receive::Action as Receive;
use crate::snapshot_send::Action as Send;
use crate::step_context::StepContext;
use crate::types::SnapshotFile;
use crate::work::Task;

impl Group {
    /// Handles a message from a peer.
    pub(crate) fn receive(&mut self, from: MemberId, body: PeerBody, ctx: &mut StepContext<'_>) {
        if self.self_removed {
            return;
        }
        if self.removed.contains(&from) {
            if body != PeerBody::RemovalNotice {
                self.send(from, PeerBody::RemovalNotice, None, ctx);
            }
            return;
        }
        let body = if self.is_data {
            self.filter_message(from, body, ctx)
        } else {
            Some(body)
        };
        let Some(body) = body else { return };
        match body {
            PeerBody::Raft(message) => self.step_raft(CoreInput::Receive { from, message }, ctx),
            PeerBody::Forward { term, id, command } => {
                self.on_forward(from, term, id, command, ctx)
            }
            PeerBody::ForwardReply { id, reply } => {
                let addressed_reply = self.requests.on_forward_reply(ctx.shared, from, id, reply);
                self.send_replies(addressed_reply, ctx);
            }
            PeerBody::SnapshotOffer { term, snapshot } => {
                self.on_snapshot_offer(from, term, snapshot, ctx)
            }
            PeerBody::SnapshotWant { snapshot, offset } => {
                if offset.is_some_and(|offset| self.sender.is_progress(from, &snapshot, offset)) {
                    self.holds.progressed(from, ctx.now);
                }
                let actions =
                    self.sender
                        .wanted(from, &snapshot, offset, ctx.now, send_config(ctx));
                self.send_snapshots(actions, ctx);
            }
            PeerBody::SnapshotChunk {
                term,
                snapshot,
                offset,
                data,
                crc,
            } => {
                if term >= self.raft.term() {
                    let action = self.receiver.chunk(from, &snapshot, offset, data, crc);
                    self.receive_snapshots(action, ctx);
                }
            }
            // Only a member of this cluster can send this, and only after a committed removal. The sender need not be in
            // the locally known configuration, because all members may have been replaced since.
            PeerBody::RemovalNotice => self.self_removed = true,
            PeerBody::ReplicaRemoved { .. }
            | PeerBody::Quiesce { .. }
            | PeerBody::Probe
            | PeerBody::MemberHeartbeat { .. }
            | PeerBody::MemberHeartbeatReply { .. } => {}
        }
    }

    /// Handles a snapshot offer. Any snapshot is safe, as it holds only committed state, but stale terms are ignored.
    fn on_snapshot_offer(
        &mut self,
        from: MemberId,
        term: u64,
        snapshot: SnapshotFile,
        ctx: &mut StepContext<'_>,
    ) {
        if term < self.raft.term() || snapshot.size == 0 {
            return;
        }
        if self.raft.wants_snapshot(&snapshot.meta) && self.is_own_snapshot(&snapshot.meta) {
            let action = self.receiver.offered(from, snapshot);
            self.receive_snapshots(action, ctx);
        } else {
            self.send(
                from,
                PeerBody::SnapshotWant {
                    snapshot,
                    offset: None,
                },
                None,
                ctx,
            );
        }
    }

    pub(super) fn receive_snapshots(
        &mut self,
        actions: impl IntoIterator<Item = Receive>,
        ctx: &mut StepContext<'_>,
    ) {
        for action in actions {
            match action {
                Receive::Open { from, snapshot } => ctx.task(Task::OpenPart { from, snapshot }),
                Receive::Want {
                    to,
                    snapshot,
                    offset,
                } => {
                    self.send(
                        to,
                        PeerBody::SnapshotWant {
                            snapshot,
                            offset: Some(offset),
                        },
                        None,
                        ctx,
                    );
                }
                Receive::Write {
                    snapshot,
                    offset,
                    data,
                } => ctx.task(Task::WritePart {
                    snapshot,
                    offset,
                    data,
                }),
            }
        }
    }

    pub(super) fn start_snapshot(
        &mut self,
        to: MemberId,
        mut at_least: Index,
        ctx: &mut StepContext<'_>,
    ) {
        if self.is_data {
            let senders = &mut ctx.shared.snapshot_senders;
            let has_slot = senders.len() < ctx.shared.config.max_snapshot_sends
                || senders.contains(&ctx.group);
            // The receiver accepts only a snapshot that lists it. Raft asks again after a heartbeat.
            if !has_slot || !self.configuration.contains(to) {
                return self.step_raft(CoreInput::SnapshotDone { to, index: None }, ctx);
            }
            senders.insert(ctx.group);
            at_least = at_least.max(self.configuration_index);
        }
        self.holds.hold_for_snapshot(to, at_least, ctx.now);
        if planted!(LogNotHeldWhileSnapshotIsWritten) {
            self.holds.release(to);
        }
        let actions = self.sender.need(to, at_least, ctx.now, send_config(ctx));
        self.send_snapshots(actions, ctx);
    }

    fn offer(&self, to: MemberId, snapshot: &SnapshotFile, ctx: &mut StepContext<'_>) {
        let (term, snapshot) = (self.raft.term(), snapshot.clone());
        self.send(to, PeerBody::SnapshotOffer { term, snapshot }, None, ctx);
    }

    pub(super) fn send_snapshots(&mut self, actions: Vec<Send>, ctx: &mut StepContext<'_>) {
        let term = self.raft.term();
        for action in actions {
            match action {
                Send::Take => ctx.task(Task::TakeSnapshot),
                Send::Start(to, snapshot) => {
                    ctx.shared.catch_up_stats.snapshots_started += 1;
                    self.holds
                        .hold_for_snapshot(to, snapshot.meta.index, ctx.now);
                    self.offer(to, &snapshot, ctx);
                }
                Send::Offer(to, snapshot) => self.offer(to, &snapshot, ctx),
                Send::Read {
                    to,
                    snapshot,
                    offset,
                    len,
                } => {
                    ctx.task(Task::ReadChunk {
                        snapshot,
                        to,
                        offset,
                        len,
                    });
                }
                Send::Chunk {
                    to,
                    snapshot,
                    offset,
                    data,
                    completes,
                } => {
                    let stats = &mut ctx.shared.catch_up_stats;
                    stats.snapshots_sent += u64::from(completes);
                    stats.snapshot_bytes_sent += data.len() as u64;
                    let (snapshot, crc) = (SnapshotFile::clone(&snapshot), crc32fast::hash(&data));
                    self.send(
                        to,
                        PeerBody::SnapshotChunk {
                            term,
                            snapshot,
                            offset,
                            data,
                            crc,
                        },
                        None,
                        ctx,
                    );
                }
                Send::Done { to, index } => {
                    self.step_raft(CoreInput::SnapshotDone { to, index }, ctx)
                }
                Send::Remove(snapshot) => ctx.task(Task::RemoveSnapshot(snapshot)),
            }
        }
    }
}

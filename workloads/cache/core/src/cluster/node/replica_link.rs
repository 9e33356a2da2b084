//! A Cache primary's replication stream to one replica: resync state, flow control and what to send next.
//!
//! A snapshot is sent while writes continue, in one order with the stream's frames. A snapshot chunk is read only after all
//! earlier writes were sent, so a frame never follows a chunk that already contains its effect. A chunk with a whole
//! collection may take many messages, and later writes wait in the backlog until all of them are sent.
//!
//! Writes wait for a receiver that makes progress, so only a silent one falls out of the backlog. It keeps its data and gets a
//! snapshot of the slots that have changed. Messages are kept until they are acknowledged, for [`super::receiver`]'s repairs.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

use super::history::ReplicationState;
use super::{Effect, EngineHandle};
use crate::Snapshot;
use crate::change;
use crate::cluster::bus::{Message, Payload, Position, ReplicationMessage};
use crate::cluster::map::ProcessId;
use crate::planted::planted;
use crate::slot::Slots;

/// The maximum unacknowledged bytes. For a slow replica, each message waits in memory as a copy.
const WINDOW_BYTES: usize = 2 << 20;

/// The primary's view of one replica, or of an importing primary.
#[derive(Debug)]
pub(super) struct ReplicaLink {
    pub id: ProcessId,
    pub stream_id: u64,
    /// When the replica last made progress; `None` if it is disconnected.
    pub last_heard: Option<Duration>,
    /// The time of the latest acknowledgement. Unlike `last_heard`, it outlasts a disconnect.
    pub last_ack: Duration,
    /// Whether the replica has a complete copy, however old. False from the start of a snapshot until its end is acknowledged.
    pub has_copy: bool,
    /// The migrating slots, if the receiver is an importing primary.
    slot_filter: Option<Slots>,
    sync_state: SyncState,
    /// The unsent frames of the latest snapshot chunk.
    chunk: Bytes,
    /// The chunks since the snapshot began, or since the latest `Remaining`.
    unreported_chunks: u32,
    /// The offset up to which the stream was sent.
    sent: u64,
    next_sequence: u64,
    in_flight: VecDeque<InFlight>,
    /// The sequence number from which the receiver has asked for the messages again.
    resend_from: Option<u64>,
    /// Whether the receiver has repeated an acknowledgement while messages are in flight.
    needs_probe: bool,
    acked_offset: Option<u64>,
    last_sent: Duration,
}

/// An unacknowledged message.
#[derive(Debug)]
struct InFlight {
    payload: Payload,
    /// The receiver's offset after it, if the receiver's data is then complete.
    offset: Option<u64>,
}

/// The state and settings that a primary sends from.
pub(super) struct SendContext<'a> {
    pub history: &'a ReplicationState,
    pub snapshot_chunk_bytes: usize,
    pub send_window: usize,
    /// An idle stream gets a heartbeat after this time.
    pub heartbeat_interval: Duration,
    /// The number of snapshot chunks between two `Remaining` messages.
    pub chunks_per_report: u32,
    pub now: Duration,
}

#[derive(Debug)]
enum SyncState {
    /// The replica continues from its position.
    PartialResync,
    /// The replica needs these slots, and the changes of the others since `sent`; with `None`, a full resync.
    NeedsSnapshot(Option<Slots>),
    SendingSnapshot(Snapshot),
    /// Only the end marker of the snapshot remains to be sent.
    SnapshotSent,
    Online,
}

impl ReplicaLink {
    pub fn new(id: ProcessId, stream_id: u64, resumes: Option<Position>, now: Duration) -> Self {
        let offset = resumes.map(|position| position.offset);
        Self {
            id,
            stream_id,
            last_heard: Some(now),
            last_ack: now,
            has_copy: resumes.is_some(),
            slot_filter: None,
            sync_state: match offset {
                Some(_) => SyncState::PartialResync,
                None => SyncState::NeedsSnapshot(None),
            },
            chunk: Bytes::new(),
            unreported_chunks: 0,
            sent: offset.unwrap_or(0),
            next_sequence: 0,
            in_flight: VecDeque::new(),
            resend_from: None,
            needs_probe: false,
            acked_offset: offset,
            last_sent: now,
        }
    }

    /// A link to the primary that imports these slots.
    pub fn for_import(id: ProcessId, stream_id: u64, slots: Slots, now: Duration) -> Self {
        Self {
            slot_filter: Some(slots),
            ..Self::new(id, stream_id, None, now)
        }
    }

    /// Continues a snapshot whose other slots the replica has as of `offset`.
    pub fn resume_snapshot(&mut self, offset: u64, missing: Slots) {
        self.sync_state = SyncState::NeedsSnapshot(Some(missing));
        self.sent = offset;
    }

    /// The number of unacknowledged messages; `usize::MAX` while anything is unsent.
    pub fn lag(&self, end: u64) -> usize {
        match self.sync_state {
            SyncState::Online if self.sent == end => self.in_flight.len(),
            _ => usize::MAX,
        }
    }

    /// The acknowledged offset; `None` until the replica has a complete snapshot.
    pub fn acked_offset(&self) -> Option<u64> {
        self.acked_offset
    }

    /// Whether the replica is responding.
    pub fn is_alive(&self, now: Duration, timeout: Duration) -> bool {
        self.last_heard.is_some_and(|at| now < at + timeout)
    }

    /// Whether the replica has complete data and is responding.
    pub fn is_healthy(&self, now: Duration, timeout: Duration) -> bool {
        self.is_alive(now, timeout) && self.acked_offset.is_some()
    }

    /// Whether writes must wait until the stream is sent up to an offset. A receiver that fell out of the backlog would have to
    /// copy the changed slots, and under a steady load that is all of them, again and again.
    pub fn holds_backlog_before(&self, end: u64, now: Duration, timeout: Duration) -> bool {
        if planted!(WritesOverrunCopy) && self.acked_offset.is_none() {
            return false;
        }
        self.sent < end
            && self.is_alive(now, timeout)
            && !matches!(self.sync_state, SyncState::NeedsSnapshot(_))
    }

    /// The sequence number of the oldest unacknowledged message.
    fn first_in_flight(&self) -> u64 {
        self.next_sequence - self.in_flight.len() as u64
    }

    /// Acknowledges all messages before `next`.
    pub fn on_ack(&mut self, next: u64, now: Duration) {
        self.last_ack = now;
        // A repetition is no progress. Writes must not wait for a receiver that hears nothing.
        self.needs_probe = next <= self.first_in_flight() && !self.in_flight.is_empty();
        if self.needs_probe {
            return;
        }
        self.last_heard = Some(now);
        while self.first_in_flight() < next
            && let Some(message) = self.in_flight.pop_front()
        {
            self.acked_offset = message.offset;
            self.has_copy |= message.offset.is_some();
        }
        if planted!(AckRepeatsWindow) && !self.has_copy {
            self.resend_from = Some(next);
        }
    }

    pub fn on_resend_request(&mut self, next: u64) {
        self.resend_from = Some(next);
    }

    /// Repeats the messages that the receiver has asked for, or lets it find out whether it has lost any.
    fn repair(&mut self, context: &SendContext<'_>, out: &mut Vec<Effect>) {
        let mut from = self.resend_from.take();
        let is_idle = context.now >= self.last_sent + context.heartbeat_interval;
        if std::mem::take(&mut self.needs_probe) && is_idle && from.is_none() {
            // One heartbeat is repeated, so that a long wait does not grow the window.
            match self.in_flight.back().map(|it| &it.payload) {
                Some(Payload::Heartbeat) => from = Some(self.next_sequence - 1),
                _ => self.send(context, Payload::Heartbeat, out),
            }
        }
        let Some(from) = from else { return };
        let messages = (self.first_in_flight()..).zip(&self.in_flight);
        for (sequence, message) in messages.filter(|(sequence, _)| *sequence >= from) {
            out.push(self.message(context, sequence, message.payload.clone()));
        }
        self.last_sent = context.now;
    }

    /// Fills the send window, or sends a heartbeat when idle. With `keeps_data` no snapshot starts, because that would
    /// discard the replica's data.
    pub fn send_pending(
        &mut self,
        context: &SendContext<'_>,
        data: &mut EngineHandle<'_>,
        keeps_data: bool,
        out: &mut Vec<Effect>,
    ) {
        self.repair(context, out);
        if self.last_heard.is_none() {
            return;
        }
        while self.has_room(context.send_window) || self.owes_chunk(context) {
            if self.awaits_first_ack(context) {
                return;
            }
            let idle = context.now >= self.last_sent + context.heartbeat_interval;
            let payload = match self.next_payload(context, data, keeps_data) {
                Some(payload) => payload,
                None if idle && !matches!(self.sync_state, SyncState::NeedsSnapshot(_)) => {
                    Payload::Heartbeat
                }
                None => return,
            };
            self.send(context, payload, out);
        }
    }

    /// Whether a large block waits until the replica has confirmed this stream. During a long script, a replica asks for a
    /// new stream each second, and each of those would get a copy of the script's writes.
    fn awaits_first_ack(&self, context: &SendContext<'_>) -> bool {
        self.first_in_flight() == 0
            && matches!(self.sync_state, SyncState::Online)
            && context.history.backlog.rest_of_block(self.sent) > WINDOW_BYTES
    }

    /// The unacknowledged bytes.
    pub fn in_flight_bytes(&self) -> usize {
        let bytes = |message: &InFlight| match &message.payload {
            Payload::Frames(frames) | Payload::Snapshot(frames) => frames.len(),
            _ => 0,
        };
        self.in_flight.iter().map(bytes).sum()
    }

    fn has_room(&self, window: usize) -> bool {
        self.in_flight.len() < window && self.in_flight_bytes() < WINDOW_BYTES
    }

    /// Whether the latest message has caught up with the writes. A chunk then follows it even if the window is full, or steady
    /// writes would take every place that becomes free.
    fn owes_chunk(&self, context: &SendContext<'_>) -> bool {
        let latest = self.in_flight.back().map(|it| &it.payload);
        matches!(
            self.sync_state,
            SyncState::SendingSnapshot(_) | SyncState::SnapshotSent
        ) && matches!(latest, Some(Payload::Frames(_)))
            && self.sent == context.history.backlog.end()
    }

    fn next_payload(
        &mut self,
        context: &SendContext<'_>,
        data: &mut EngineHandle<'_>,
        keeps_data: bool,
    ) -> Option<Payload> {
        if !self.chunk.is_empty() {
            return Some(self.next_chunk_part(context));
        }
        let end = context.history.backlog.end();
        // `PartialResync` gives the replica this epoch. If it could not catch up then, a recovery would rank it above copies that
        // have more of the previous epoch.
        if matches!(self.sync_state, SyncState::PartialResync)
            && !context.history.backlog.covers(self.sent)
        {
            self.require_snapshot();
        }
        if let SyncState::NeedsSnapshot(rest) = &self.sync_state {
            if keeps_data {
                return None;
            }
            // Replaying the backlog costs less than copying every slot that it has touched.
            let backlog = &context.history.backlog;
            let replays = rest.is_some() && backlog.covers(self.sent);
            let offset = if replays { self.sent } else { end };
            let missing = rest.clone().and_then(|mut missing| {
                if !replays {
                    missing.insert_all(&backlog.changed_since(self.sent)?);
                }
                Some(missing)
            });
            let payload = match &missing {
                Some(_) => Payload::SlotResync { offset },
                None => Payload::FullResync { offset },
            };
            // A replica gets every slot, including those being imported.
            let slots = missing.unwrap_or_else(Slots::all);
            self.sync_state = SyncState::SendingSnapshot(match &self.slot_filter {
                Some(only) => Snapshot::for_migration(&only.intersection(&slots)),
                None => Snapshot::of(&slots),
            });
            self.sent = offset;
            self.unreported_chunks = 0;
            self.has_copy = false;
            return Some(payload);
        }
        if matches!(self.sync_state, SyncState::PartialResync) {
            self.sync_state = SyncState::Online;
            return Some(Payload::PartialResync { offset: self.sent });
        }
        while self.sent < end {
            if planted!(SnapshotOvertakesFrames)
                && matches!(self.sync_state, SyncState::SendingSnapshot(_))
            {
                break;
            }
            let Some(frames) = context.history.backlog.read(self.sent) else {
                // The replica has fallen out of the backlog.
                self.require_snapshot();
                return self.next_payload(context, data, keeps_data);
            };
            self.sent += frames.len() as u64;
            let frames = match &self.slot_filter {
                Some(only) => change::filter_slots(&frames, only, false).into(),
                None => frames,
            };
            if let SyncState::SendingSnapshot(snapshot) = &mut self.sync_state {
                snapshot.observe(&frames);
            }
            if !frames.is_empty() {
                return Some(Payload::Frames(frames));
            }
        }
        let is_report_due =
            self.unreported_chunks >= context.chunks_per_report && self.slot_filter.is_none();
        match &mut self.sync_state {
            SyncState::SendingSnapshot(snapshot) if is_report_due => {
                self.unreported_chunks = 0;
                Some(Payload::Remaining(snapshot.remaining_slots().into()))
            }
            SyncState::SendingSnapshot(snapshot) => {
                self.unreported_chunks = self.unreported_chunks.saturating_add(1);
                let (frames, more) = data.snapshot_chunk(snapshot, context.snapshot_chunk_bytes);
                if !more {
                    self.sync_state = SyncState::SnapshotSent;
                }
                self.chunk = frames;
                Some(self.next_chunk_part(context))
            }
            SyncState::SnapshotSent => {
                self.sync_state = SyncState::Online;
                Some(Payload::SnapshotEnd)
            }
            _ => None,
        }
    }

    /// Takes one message of whole frames from the chunk.
    fn next_chunk_part(&mut self, context: &SendContext<'_>) -> Payload {
        let mut part = std::mem::take(&mut self.chunk);
        let (mut frames, mut length) = (change::frames(&part), 0);
        while length < context.snapshot_chunk_bytes && frames.next().is_some() {
            length = part.len() - frames.rest().len();
        }
        if length < part.len() {
            self.chunk = part.split_off(length);
        }
        Payload::Snapshot(part)
    }

    /// Switches to a snapshot. Acknowledgements of messages in flight no longer imply complete data.
    fn require_snapshot(&mut self) {
        let rest = match &self.sync_state {
            _ if planted!(RestOfSnapshotForgotten) => Slots::none(),
            SyncState::SendingSnapshot(snapshot) => snapshot.remaining_slots(),
            _ => Slots::none(),
        };
        self.sync_state = SyncState::NeedsSnapshot(Some(rest));
        self.acked_offset = None;
        self.in_flight
            .iter_mut()
            .for_each(|message| message.offset = None);
    }

    fn send(&mut self, context: &SendContext<'_>, payload: Payload, out: &mut Vec<Effect>) {
        assert!(
            self.acked_offset <= Some(self.sent),
            "only offsets that were sent count as acknowledged"
        );
        let is_complete = matches!(
            self.sync_state,
            SyncState::PartialResync | SyncState::Online
        );
        out.push(self.message(context, self.next_sequence, payload.clone()));
        self.in_flight.push_back(InFlight {
            payload,
            offset: is_complete.then_some(self.sent),
        });
        self.next_sequence += 1;
        self.last_sent = context.now;
    }

    fn message(&self, context: &SendContext<'_>, sequence: u64, payload: Payload) -> Effect {
        Effect::Send {
            to: self.id.name.clone(),
            message: Message::Replication(ReplicationMessage::Data {
                to: self.id.incarnation,
                epoch: context.history.epoch,
                stream_id: self.stream_id,
                sequence,
                payload,
            }),
        }
    }
}

//! A Cache primary's replication stream to one replica: resync state, flow control and what to send next.
//!
//! A snapshot is sent while writes continue, in one order with the stream's frames. A snapshot chunk is read only after all
//! earlier writes were sent, so a frame never follows a chunk that already contains its effect. A chunk with a whole
//! collection may take many messages, and later writes wait in the backlog until all of them are sent.
//!
//! A replica that falls out of the backlog keeps its data and gets a snapshot of the slots that have changed.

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
    /// `None` if the replica is disconnected.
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
    /// Whether that chunk needs more than one message.
    is_chunk_split: bool,
    /// Whether the snapshot has reached a large collection, which is too costly to copy again.
    has_large_collection: bool,
    /// The offset up to which the stream was sent.
    sent: u64,
    /// The next sequence number. `in_flight` has each unacknowledged message's resulting offset and size.
    next_sequence: u64,
    in_flight: VecDeque<(Option<u64>, usize)>,
    acked_offset: Option<u64>,
    last_sent: Duration,
}

/// The state and settings that a primary sends from.
pub(super) struct SendContext<'a> {
    pub history: &'a ReplicationState,
    pub snapshot_chunk_bytes: usize,
    pub send_window: usize,
    /// An idle stream gets a heartbeat after this time.
    pub heartbeat_interval: Duration,
    pub now: Duration,
}

#[derive(Debug)]
enum SyncState {
    /// The replica continues from its position.
    PartialResync,
    /// The replica needs these slots and all that changed since `sent`; with `None`, a full resync.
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
            is_chunk_split: false,
            has_large_collection: false,
            sent: offset.unwrap_or(0),
            next_sequence: 0,
            in_flight: VecDeque::new(),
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

    /// Whether writes must wait until the stream is sent up to an offset. They wait for a healthy replica, and for a large
    /// collection, whose copy would start again each time that the receiver fell out of the backlog.
    pub fn holds_backlog_before(&self, end: u64, now: Duration, timeout: Duration) -> bool {
        self.sent < end
            && self.is_alive(now, timeout)
            && (self.is_chunk_split
                || self.has_large_collection
                || self.slot_filter.is_none() && self.acked_offset.is_some())
    }

    /// Acknowledges all messages before `next`.
    pub fn on_ack(&mut self, next: u64, now: Duration) {
        self.last_heard = Some(now);
        self.last_ack = now;
        while self.next_sequence - (self.in_flight.len() as u64) < next {
            let Some((acked_offset, _)) = self.in_flight.pop_front() else {
                return;
            };
            self.acked_offset = acked_offset;
            self.has_copy |= acked_offset.is_some();
        }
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
        if self.last_heard.is_none() {
            return;
        }
        while self.has_room(context.send_window) {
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

    /// The unacknowledged bytes.
    pub fn in_flight_bytes(&self) -> usize {
        self.in_flight.iter().map(|(_, bytes)| bytes).sum()
    }

    fn has_room(&self, window: usize) -> bool {
        self.in_flight.len() < window && self.in_flight_bytes() < WINDOW_BYTES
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
            let missing = rest.as_ref().and_then(|rest| {
                let mut missing = context.history.backlog.changed_since(self.sent)?;
                missing.insert_all(rest);
                Some(missing)
            });
            let payload = match &missing {
                Some(_) => Payload::SlotResync { offset: end },
                None => Payload::FullResync { offset: end },
            };
            // A replica gets every slot, including those being imported.
            let mut slots = missing.unwrap_or_else(Slots::all);
            if let Some(only) = &self.slot_filter {
                slots = only.intersection(&slots);
            }
            self.sync_state = SyncState::SendingSnapshot(Snapshot::of(&slots));
            self.sent = end;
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
            let Some(frames) = context.history.backlog.block(self.sent) else {
                // The replica has fallen out of the backlog.
                self.require_snapshot();
                return self.next_payload(context, data, keeps_data);
            };
            self.sent += frames.len() as u64;
            let frames = match &self.slot_filter {
                Some(only) => change::filter_slots(frames, only).into(),
                None => frames.clone(),
            };
            if let SyncState::SendingSnapshot(snapshot) = &mut self.sync_state {
                snapshot.observe(&frames);
            }
            if !frames.is_empty() {
                return Some(Payload::Frames(frames));
            }
        }
        match &mut self.sync_state {
            SyncState::SendingSnapshot(snapshot) => {
                let (frames, more) = data.snapshot_chunk(snapshot, context.snapshot_chunk_bytes);
                self.has_large_collection |= snapshot.has_pending_pieces();
                if !more {
                    self.sync_state = SyncState::SnapshotSent;
                }
                self.chunk = frames;
                let part = self.next_chunk_part(context);
                self.is_chunk_split = !self.chunk.is_empty();
                Some(part)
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
            .for_each(|(acked_offset, _)| *acked_offset = None);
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
        let bytes = match &payload {
            Payload::Frames(frames) | Payload::Snapshot(frames) => frames.len(),
            _ => 0,
        };
        self.in_flight
            .push_back((is_complete.then_some(self.sent), bytes));
        let message = ReplicationMessage::Data {
            to: self.id.incarnation,
            epoch: context.history.epoch,
            stream_id: self.stream_id,
            sequence: self.next_sequence,
            payload,
        };
        self.next_sequence += 1;
        self.last_sent = context.now;
        out.push(Effect::Send {
            to: self.id.name.clone(),
            message: Message::Replication(message),
        });
    }
}

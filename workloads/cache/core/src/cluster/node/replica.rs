//! The replica's side of Cache replication. It applies messages in sequence, and sends a new `Psync` after a gap. Each `Psync`
//! has its own stream id, so messages of an earlier stream or primary are ignored.

use std::time::Duration;

use super::history::ReplicationState;
use super::{Effect, EngineHandle};
use crate::CorruptFrame;
use crate::cluster::bus::{Message, Payload, Position, ReplicationMessage};
use crate::cluster::map::Name;
use crate::cluster::settings::Settings;
use crate::planted::planted;

/// The state of the stream from the primary.
#[derive(Debug, Default)]
pub(super) struct Replica {
    /// The recipient of the latest `Psync`.
    primary: Option<Name>,
    epoch: u64,
    stream_id: u64,
    next: u64,
    /// The time of the latest `Psync` or message from the primary. `None` triggers a `Psync`.
    last_heard: Option<Duration>,
    ack_due: bool,
}

impl Replica {
    /// Switches to the primary of this epoch.
    pub fn begin(&mut self, epoch: u64) {
        self.stop();
        self.epoch = epoch;
    }

    /// Abandons the current stream.
    pub fn stop(&mut self) {
        self.stream_id += 1;
        self.next = 0;
        self.last_heard = None;
        self.ack_due = false;
    }

    /// Resyncs immediately if the primary disconnected. If it has not responded yet, the retry waits for the timeout.
    pub fn on_disconnect(&mut self, name: &Name) {
        if self.primary.as_ref() == Some(name) && self.next > 0 {
            self.stop();
        }
    }

    /// Whether a message is the next in the stream.
    pub fn expects(&mut self, epoch: u64, stream_id: u64, sequence: u64, now: Duration) -> bool {
        if (epoch, stream_id) != (self.epoch, self.stream_id) {
            if planted!(AppliesOlderEpoch) {
                return epoch < self.epoch;
            }
            return false;
        }
        self.last_heard = Some(now);
        self.ack_due = true;
        if sequence > self.next {
            // A gap: the rest of this stream is unusable.
            self.stop();
        }
        sequence == self.next
    }

    /// Applies the next message.
    pub fn apply(
        &mut self,
        payload: Payload,
        replication: &mut ReplicationState,
        data: &mut EngineHandle<'_>,
    ) -> Result<(), CorruptFrame> {
        self.next += 1;
        match payload {
            Payload::Heartbeat => {}
            Payload::PartialResync { .. } => replication.epoch = self.epoch,
            Payload::FullResync { offset } => {
                data.clear();
                replication.is_complete = false;
                replication.epoch = self.epoch;
                replication.backlog.restart(offset);
            }
            Payload::SlotResync { offset } => {
                replication.is_complete = false;
                replication.epoch = self.epoch;
                replication.backlog.restart(offset);
            }
            Payload::Snapshot(frames) => data.apply(&frames)?,
            Payload::SnapshotEnd => replication.is_complete = true,
            Payload::Frames(frames) => {
                data.apply(&frames)?;
                replication.backlog.push(frames);
            }
        }
        Ok(())
    }

    /// Acknowledges this round's messages, or sends a new `Psync` if the stream is silent.
    pub fn flush(
        &mut self,
        primary: &Name,
        position: Option<Position>,
        settings: &Settings,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let epoch = self.epoch;
        if self.ack_due {
            // The time that it took to apply the messages is not silence.
            self.last_heard = Some(now);
        }
        let silent = self
            .last_heard
            .is_none_or(|at| now >= at + settings.replication_timeout);
        let stream = if silent {
            self.stop();
            self.last_heard = Some(now);
            self.primary = Some(primary.clone());
            let stream_id = self.stream_id;
            ReplicationMessage::Psync {
                epoch,
                stream_id,
                position,
            }
        } else if std::mem::take(&mut self.ack_due) {
            let (stream_id, next) = (self.stream_id, self.next);
            ReplicationMessage::Ack {
                epoch,
                stream_id,
                next,
            }
        } else {
            return;
        };
        out.push(Effect::Send {
            to: primary.clone(),
            message: Message::Replication(stream),
        });
    }
}

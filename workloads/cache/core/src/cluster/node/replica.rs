//! The replica's side of Cache replication. It applies messages in sequence (see [`super::receiver`]). Each `Psync` has its own
//! stream id, so messages of an earlier stream or primary are ignored.

use std::time::Duration;

use super::history::ReplicationState;
use super::receiver::{Receiver, Request};
use super::{Effect, EngineHandle};
use crate::CorruptFrame;
use crate::cluster::bus::{Message, Payload, ReplicationMessage};
use crate::cluster::map::Name;
use crate::cluster::settings::Settings;
use crate::planted::planted;
use crate::slot::Slots;

/// The state of the stream from the primary.
#[derive(Debug, Default)]
pub(super) struct Replica {
    /// The recipient of the latest `Psync`.
    primary: Option<Name>,
    epoch: u64,
    pub receiver: Receiver,
}

impl Replica {
    /// Switches to the primary of this epoch.
    pub fn begin(&mut self, epoch: u64) {
        self.stop();
        self.epoch = epoch;
    }

    /// Abandons the current stream.
    pub fn stop(&mut self) {
        self.receiver.stop();
    }

    /// Requests a partial resync immediately if the primary disconnected. If it has not responded yet, the retry waits for the
    /// timeout.
    pub fn on_disconnect(&mut self, name: &Name) {
        if self.primary.as_ref() == Some(name) && self.receiver.next > 0 {
            self.stop();
        }
    }

    /// Whether a message is the next in the stream.
    pub fn expects(
        &mut self,
        (epoch, stream_id, sequence): (u64, u64, u64),
        repairs_gaps: bool,
    ) -> bool {
        if (epoch, stream_id) != (self.epoch, self.receiver.stream_id) {
            if planted!(AppliesOlderEpoch) {
                return epoch < self.epoch;
            }
            return false;
        }
        self.receiver.expects(sequence, repairs_gaps)
    }

    /// Applies the next message.
    pub fn apply(
        &mut self,
        payload: Payload,
        replication: &mut ReplicationState,
        data: &mut EngineHandle<'_>,
    ) -> Result<(), CorruptFrame> {
        self.receiver.next += 1;
        match payload {
            Payload::Heartbeat => {}
            Payload::PartialResync { .. } => replication.enter_epoch(self.epoch),
            Payload::FullResync { offset } => {
                data.clear();
                replication.begin_resync(self.epoch, offset);
            }
            Payload::SlotResync { offset } => replication.begin_resync(self.epoch, offset),
            Payload::Snapshot(frames) => data.apply(&frames)?,
            Payload::Remaining(slots) => replication.missing = Some(Slots::clone(&slots)),
            Payload::SnapshotEnd => {
                replication.is_complete = true;
                replication.missing = None;
            }
            Payload::Frames(frames) => {
                data.apply(&frames)?;
                replication.observe(&frames);
                replication.backlog.push(frames);
            }
        }
        Ok(())
    }

    /// Acknowledges this round's messages, or sends a new `Psync` if the stream is silent.
    pub fn flush(
        &mut self,
        primary: &Name,
        replication: &ReplicationState,
        settings: &Settings,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let has_heard = self.receiver.has_heard();
        let mut is_copying = !replication.is_complete;
        if planted!(SilenceRestartsCopy) {
            is_copying = false;
        }
        let request = self.receiver.poll(is_copying, settings, now);
        let epoch = self.epoch;
        let Receiver {
            stream_id, next, ..
        } = self.receiver;
        let stream = match request {
            Some(Request::Restart) => {
                self.primary = Some(primary.clone());
                match &replication.missing {
                    Some(missing) => ReplicationMessage::ResumeSnapshot {
                        epoch,
                        stream_id,
                        position: replication.stream_position(),
                        missing: missing.clone().into(),
                    },
                    None => ReplicationMessage::Psync {
                        epoch,
                        stream_id,
                        position: replication.position(),
                    },
                }
            }
            Some(Request::Resend) => ReplicationMessage::Resend {
                epoch,
                stream_id,
                next,
            },
            None if !has_heard => return,
            Some(Request::RepeatAck) | None => {
                self.receiver.on_ack_sent(now);
                ReplicationMessage::Ack {
                    epoch,
                    stream_id,
                    next,
                }
            }
        };
        out.push(Effect::Send {
            to: primary.clone(),
            message: Message::Replication(stream),
        });
    }
}

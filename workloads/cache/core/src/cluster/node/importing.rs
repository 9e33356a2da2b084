//! The target side of a Cache slot migration. The snapshot and concurrent writes are appended to this shard's replication stream,
//! so its replicas get them too. The slots are served only after the map commits the migration.
//!
//! # Invariants
//! - Messages apply in order and once. A new source starts a new stream, and so does a long silence
//!   (see [`super::receiver`]).
//! - A message is acknowledged only when every failover candidate of this shard has it. The source
//!   commits on the last acknowledgement, so a failover here then loses no migrated key.
//! - Until the commit, only the source deletes expired keys and fields, because it may have extended their TTLs.

use std::collections::VecDeque;
use std::time::Duration;

use super::backlog::Backlog;
use super::history::ReplicationState;
use super::receiver::{Receiver, Request};
use super::{Effect, EngineHandle};
use crate::CorruptFrame;
use crate::change;
use crate::cluster::bus::{Message, Payload, ReplicationMessage};
use crate::cluster::map::ProcessId;
use crate::cluster::settings::Settings;

/// Imports and replication use the same messages, and a node may import from its former primary. Import stream ids are above
/// this value, so that a delayed message of one kind of stream never matches the other.
const IMPORT_STREAM_ID_BASE: u64 = 1 << 62;

/// The migrating primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ImportSource {
    pub id: ProcessId,
    pub epoch: u64,
    /// The migration's id.
    pub migration: u64,
}

/// The state of an incoming slot migration.
#[derive(Debug, Default)]
pub(super) struct Importing {
    from: Option<ImportSource>,
    pub receiver: Receiver,
    /// The messages before this one are acknowledged.
    acked: u64,
    /// For each applied, unacknowledged message: the next sequence number and the local offset after it.
    unacked: VecDeque<(u64, u64)>,
}

impl Importing {
    /// Sets or clears the primary to import from.
    pub fn set_source(&mut self, from: Option<ImportSource>) {
        if self.from != from {
            self.from = from;
            self.receiver = Receiver::after(self.receiver.stream_id.max(IMPORT_STREAM_ID_BASE));
            self.receiver.stop();
        }
    }

    /// Whether the source has begun to send.
    pub fn has_begun(&self) -> bool {
        self.receiver.next > 0
    }

    /// Whether a message is the next in the import stream.
    pub fn expects(
        &mut self,
        id: &ProcessId,
        (epoch, stream_id, sequence): (u64, u64, u64),
    ) -> bool {
        let is_source = |from: &ImportSource| from.id == *id && from.epoch == epoch;
        self.from.as_ref().is_some_and(is_source)
            && stream_id == self.receiver.stream_id
            && self.receiver.expects(sequence, true)
    }

    /// Applies the next message.
    pub fn apply(
        &mut self,
        payload: Payload,
        replication: &mut ReplicationState,
        data: &mut EngineHandle<'_>,
    ) -> Result<(), CorruptFrame> {
        if let Payload::Snapshot(frames) | Payload::Frames(frames) = payload {
            import(&frames, &mut replication.backlog, data)?;
        }
        assert!(
            self.unacked
                .back()
                .is_none_or(|(next, _)| *next == self.receiver.next),
            "the unacknowledged messages are consecutive and of one stream"
        );
        self.receiver.next += 1;
        self.unacked
            .push_back((self.receiver.next, replication.backlog.end()));
        Ok(())
    }

    /// Acknowledges what all local failover candidates have (`committed`), or restarts the import if the stream is silent.
    pub fn flush(
        &mut self,
        to_epoch: u64,
        committed: u64,
        settings: &Settings,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let Some(ImportSource {
            id,
            epoch,
            migration,
        }) = self.from.clone()
        else {
            return;
        };
        let request = self.receiver.poll(true, settings, now);
        let Receiver {
            stream_id, next, ..
        } = self.receiver;
        assert!(
            stream_id > IMPORT_STREAM_ID_BASE,
            "an import's stream id matches no replication stream"
        );
        let stream = match request {
            Some(Request::Restart) => {
                self.acked = 0;
                self.unacked.clear();
                ReplicationMessage::Import {
                    epoch,
                    stream_id,
                    migration,
                    to_epoch,
                }
            }
            Some(Request::Resend) => ReplicationMessage::Resend {
                epoch,
                stream_id,
                next,
            },
            Some(Request::RepeatAck) | None => {
                let held = self.unacked.partition_point(|(_, end)| *end <= committed);
                match self.unacked.drain(..held).next_back() {
                    Some((next, _)) => self.acked = next,
                    None if request.is_none() => return,
                    None => {}
                }
                self.receiver.on_ack_sent(now);
                ReplicationMessage::Ack {
                    epoch,
                    stream_id,
                    next: self.acked,
                }
            }
        };
        out.push(Effect::Send {
            to: id.name,
            message: Message::Replication(stream),
        });
    }
}

/// Applies frames and appends them to the backlog. It evicts after each frame, because a whole send
/// window may arrive in one round. Replicas get the evictions at the same points.
fn import(
    mut bytes: &[u8],
    backlog: &mut Backlog,
    data: &mut EngineHandle<'_>,
) -> Result<(), CorruptFrame> {
    loop {
        data.engine.enforce_budget();
        let journal = data.engine.journal();
        backlog.write(journal.bytes(), journal.touched());
        journal.clear();
        if bytes.is_empty() {
            return Ok(());
        }
        let mut frames = change::frames(bytes);
        data.engine
            .apply(frames.next().ok_or(CorruptFrame)?, data.now)?;
        let (frame, rest) = bytes.split_at(bytes.len() - frames.rest().len());
        backlog.write(frame, &change::touched_slots(frame));
        bytes = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::Client;

    #[test]
    fn an_importing_primary_and_its_replica_stay_within_the_budget_between_rounds() {
        const MEMORY: u64 = 4 << 20;
        let [mut source, mut target, mut replica] = [16 * MEMORY, MEMORY, MEMORY].map(|memory| {
            Client::new(crate::Settings {
                memory,
                journal: true,
                ..crate::Settings::default()
            })
        });
        for key in 0..400 {
            source.request(&format!("setrange {key} 20000 x"));
        }
        let payload = Payload::Snapshot(source.engine.journal().bytes().to_vec().into());
        let mut replication = ReplicationState::new(16 * MEMORY);
        let mut data = EngineHandle {
            engine: &mut target.engine,
            now: 0,
        };
        Importing::default()
            .apply(payload, &mut replication, &mut data)
            .unwrap();
        assert!(target.engine.memory_usage().used() <= MEMORY);

        replication.backlog.seal();
        let mut offset = 0;
        while let Some(block) = replication.backlog.read(offset) {
            for frame in change::frames(&block) {
                replica.engine.apply(frame, 0).unwrap();
                // The evictions for a frame follow it.
                assert!(replica.engine.memory_usage().used() <= MEMORY + MEMORY / 10);
            }
            offset += block.len() as u64;
        }
        assert_eq!(replica.engine.len(0), target.engine.len(0));
    }
}

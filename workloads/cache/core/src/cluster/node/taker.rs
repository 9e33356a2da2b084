//! The target side of a slot migration. The snapshot and concurrent writes are appended to this shard's replication stream, so
//! its replicas get them too. The slots are served only after the map commits the migration.

use std::collections::VecDeque;
use std::time::Duration;

use super::history::History;
use super::{Data, Effect};
use crate::Damaged;
use crate::change;
use crate::cluster::bus::{Message, Piece, Stream};
use crate::cluster::map::Id;

/// The migrating primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Source {
    pub id: Id,
    /// Its epoch.
    pub epoch: u64,
    /// The migration's id.
    pub gift: u64,
}

/// The state of an incoming slot migration.
#[derive(Debug, Default)]
pub(super) struct Taker {
    from: Option<Source>,
    ask: u64,
    next: u64,
    heard: Option<Duration>,
    /// For each applied, unacknowledged message: the next sequence number and the local offset after it.
    taken: VecDeque<(u64, u64)>,
}

impl Taker {
    /// Sets or clears the primary to import from.
    pub fn follow(&mut self, from: Option<Source>) {
        if self.from != from {
            self.from = from;
            self.restart();
        }
    }

    fn restart(&mut self) {
        self.ask += 1;
        self.next = 0;
        self.heard = None;
        self.taken.clear();
    }

    /// Whether a message is the next in the import stream.
    pub fn expects(
        &mut self,
        id: &Id,
        (epoch, ask, number): (u64, u64, u64),
        now: Duration,
    ) -> bool {
        let gives = |from: &Source| from.id == *id && from.epoch == epoch;
        if !self.from.as_ref().is_some_and(gives) || ask != self.ask {
            return false;
        }
        self.heard = Some(now);
        if number > self.next {
            self.restart();
        }
        number == self.next
    }

    /// Applies the next message.
    pub fn take(
        &mut self,
        piece: Piece,
        history: &mut History,
        data: &mut Data<'_>,
    ) -> Result<(), Damaged> {
        if let Piece::Copy(frames) | Piece::Frames(frames) = piece {
            data.apply(&frames)?;
            history.backlog.write(&frames, &change::touched(&frames));
        }
        self.next += 1;
        self.taken.push_back((self.next, history.backlog.end()));
        Ok(())
    }

    /// Acknowledges what all local failover candidates have (`committed`), or restarts the import if the stream is silent.
    pub fn speak(
        &mut self,
        to_epoch: u64,
        released: u64,
        silence: Duration,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let Some(Source { id, epoch, gift }) = self.from.clone() else {
            return;
        };
        let stream = if self.heard.is_none_or(|at| now >= at + silence) {
            self.restart();
            self.heard = Some(now);
            let ask = self.ask;
            Stream::Take {
                epoch,
                ask,
                gift,
                to_epoch,
            }
        } else {
            let held = self.taken.partition_point(|(_, end)| *end <= released);
            let Some((next, _)) = self.taken.drain(..held).next_back() else {
                return;
            };
            let ask = self.ask;
            Stream::Ack { epoch, ask, next }
        };
        out.push(Effect::Send {
            to: id.name,
            message: Message::Stream(stream),
        });
    }
}

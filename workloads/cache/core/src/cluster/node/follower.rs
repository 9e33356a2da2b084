//! The primary's side of one replication stream: resync state, flow control and what to send next.
//!
//! A snapshot is sent while writes continue, in one order with the stream's frames. A snapshot chunk is read only after all
//! earlier writes were sent, so a frame never follows a chunk that already contains its effect.
//!
//! A replica that falls out of the backlog keeps its data and gets a snapshot of the slots that have changed.

use std::collections::VecDeque;
use std::time::Duration;

use super::history::History;
use super::{Data, Effect};
use crate::Dump;
use crate::change;
use crate::cluster::bus::{Message, Piece, Position, Stream};
use crate::cluster::map::Id;
use crate::planted::planted;
use crate::slot::Slots;

/// The maximum number of unacknowledged messages per replica.
const WINDOW: usize = 16;
/// The maximum unacknowledged bytes. For a slow replica, each message waits in memory as a copy.
const WINDOW_BYTES: usize = 2 << 20;

/// The primary's view of one replica, or of an importing primary.
#[derive(Debug)]
pub(super) struct Follower {
    pub id: Id,
    pub ask: u64,
    /// `None` if the replica is disconnected.
    pub heard: Option<Duration>,
    /// The migrating slots, if the receiver is an importing primary.
    only: Option<Slots>,
    stage: Standing,
    /// The offset up to which the stream was sent.
    sent: u64,
    /// The next sequence number. `in_flight` has each unacknowledged message's resulting offset and size.
    number: u64,
    on_way: VecDeque<(Option<u64>, usize)>,
    holds: Option<u64>,
    fed: Duration,
}

/// The state and settings that a primary sends from.
pub(super) struct Source<'a> {
    pub history: &'a History,
    pub copy_bytes: usize,
    /// An idle stream gets a heartbeat after this time.
    pub idle: Duration,
    pub now: Duration,
}

#[derive(Debug)]
enum Standing {
    /// The replica continues from its position.
    Resumes,
    /// The replica needs these slots and all that changed since `sent`; with `None`, a full resync.
    Parted(Option<Slots>),
    Copying(Dump),
    /// Only the end marker of the snapshot remains to be sent.
    Copied,
    Follows,
}

impl Follower {
    pub fn new(id: Id, ask: u64, resumes: Option<Position>, now: Duration) -> Self {
        let offset = resumes.map(|position| position.offset);
        Self {
            id,
            ask,
            heard: Some(now),
            only: None,
            stage: match offset {
                Some(_) => Standing::Resumes,
                None => Standing::Parted(None),
            },
            sent: offset.unwrap_or(0),
            number: 0,
            on_way: VecDeque::new(),
            holds: offset,
            fed: now,
        }
    }

    /// A link to the primary that imports these slots.
    pub fn taker(id: Id, ask: u64, slots: Slots, now: Duration) -> Self {
        Self {
            only: Some(slots),
            ..Self::new(id, ask, None, now)
        }
    }

    /// The number of unacknowledged messages; `usize::MAX` while anything is unsent.
    pub fn lacks(&self, end: u64) -> usize {
        match self.stage {
            Standing::Follows if self.sent == end => self.on_way.len(),
            _ => usize::MAX,
        }
    }

    /// The acknowledged offset; `None` until the replica has a complete snapshot.
    pub fn holds(&self) -> Option<u64> {
        self.holds
    }

    /// Whether the replica has complete data and is responding.
    pub fn is_well(&self, now: Duration, silence: Duration) -> bool {
        let heard = self.heard.is_some_and(|at| now < at + silence);
        heard && self.holds.is_some()
    }

    /// The offset up to which the stream was sent.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// Acknowledges all messages before `next`.
    pub fn acknowledged(&mut self, next: u64, now: Duration) {
        self.heard = Some(now);
        while self.number - (self.on_way.len() as u64) < next {
            let Some((holds, _)) = self.on_way.pop_front() else {
                return;
            };
            self.holds = holds;
        }
    }

    /// Fills the send window, or sends a heartbeat when idle. A failover candidate gets no snapshot, because that would
    /// discard its data.
    pub fn feed(
        &mut self,
        source: &Source<'_>,
        data: &mut Data<'_>,
        spared: bool,
        out: &mut Vec<Effect>,
    ) {
        if self.heard.is_none() {
            return;
        }
        while self.has_room() {
            let idle = source.now >= self.fed + source.idle;
            let piece = match self.next(source, data, spared) {
                Some(piece) => piece,
                None if idle && !matches!(self.stage, Standing::Parted(_)) => Piece::Idle,
                None => return,
            };
            self.send(source, piece, out);
        }
    }

    /// The unacknowledged bytes.
    pub fn on_way(&self) -> usize {
        self.on_way.iter().map(|(_, bytes)| bytes).sum()
    }

    fn has_room(&self) -> bool {
        self.on_way.len() < WINDOW && self.on_way() < WINDOW_BYTES
    }

    fn next(&mut self, source: &Source<'_>, data: &mut Data<'_>, spared: bool) -> Option<Piece> {
        let end = source.history.backlog.end();
        if let Standing::Parted(rest) = &self.stage {
            if spared {
                return None;
            }
            let lacks = rest.as_ref().and_then(|rest| {
                let mut lacks = source.history.backlog.changed_since(self.sent)?;
                lacks.extend(rest.iter());
                Some(lacks)
            });
            let piece = match &lacks {
                Some(_) => Piece::Renew { offset: end },
                None => Piece::Begin { offset: end },
            };
            // A replica gets every slot, including those being imported.
            let mut slots = lacks.unwrap_or_else(Slots::all);
            if let Some(only) = &self.only {
                slots = only.iter().filter(|slot| slots.contains(*slot)).collect();
            }
            self.stage = Standing::Copying(Dump::of(&slots));
            self.sent = end;
            return Some(piece);
        }
        if matches!(self.stage, Standing::Resumes) {
            self.stage = Standing::Follows;
            return Some(Piece::Resume { offset: self.sent });
        }
        let overtakes = matches!(self.stage, Standing::Copying(_)) && planted!(CopyOvertakesFrames);
        while self.sent < end && !overtakes {
            let Some(frames) = source.history.backlog.piece(self.sent) else {
                // The replica has fallen out of the backlog.
                self.part();
                return self.next(source, data, spared);
            };
            self.sent += frames.len() as u64;
            let frames = match &self.only {
                Some(only) => change::only(frames, only).into(),
                None => frames.clone(),
            };
            if !frames.is_empty() {
                return Some(Piece::Frames(frames));
            }
        }
        match &mut self.stage {
            Standing::Copying(copy) => {
                let (frames, more) = data.copy(copy, source.copy_bytes);
                if !more {
                    self.stage = Standing::Copied;
                }
                Some(Piece::Copy(frames))
            }
            Standing::Copied => {
                self.stage = Standing::Follows;
                Some(Piece::Whole)
            }
            _ => None,
        }
    }

    /// Switches to a snapshot. Acknowledgements of messages in flight no longer imply complete data.
    fn part(&mut self) {
        let rest = match &self.stage {
            Standing::Copying(copy) if !planted!(RestOfCopyForgotten) => copy.rest(),
            _ => Slots::none(),
        };
        self.stage = Standing::Parted(Some(rest));
        self.holds = None;
        self.on_way.iter_mut().for_each(|(holds, _)| *holds = None);
    }

    fn send(&mut self, source: &Source<'_>, piece: Piece, out: &mut Vec<Effect>) {
        let whole = matches!(self.stage, Standing::Resumes | Standing::Follows);
        let bytes = match &piece {
            Piece::Frames(frames) | Piece::Copy(frames) => frames.len(),
            _ => 0,
        };
        self.on_way.push_back((whole.then_some(self.sent), bytes));
        let feed = Stream::Feed {
            to: self.id.incarnation,
            epoch: source.history.epoch,
            ask: self.ask,
            number: self.number,
            piece,
        };
        self.number += 1;
        self.fed = source.now;
        out.push(Effect::Send {
            to: self.id.name.clone(),
            message: Message::Stream(feed),
        });
    }
}

//! A replica as its primary sees it, and what it is sent next.
//!
//! A copy is made while writes go on. Its frames stand in one order with those of the history: a piece of the copy is
//! taken only when everything written so far was sent before, so that a frame never follows the copy of what it did.
//!
//! Whoever is slower than the backlog is long keeps what it has, and gets a copy of the slots that have changed since.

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

/// How many pieces may be on their way to a replica.
const WINDOW: usize = 16;
/// No other follows while they have so many bytes: each waits as a copy for a replica that is slow.
const WINDOW_BYTES: usize = 2 << 20;

/// See the module.
#[derive(Debug)]
pub(super) struct Follower {
    pub id: Id,
    pub ask: u64,
    /// When it was heard last; `None`: it is gone.
    pub heard: Option<Duration>,
    /// What it takes, if it is the primary of another shard.
    only: Option<Slots>,
    stage: Standing,
    /// Up to where the history was sent.
    sent: u64,
    /// The next piece's number, and what the replica holds after each that is on its way, with its bytes.
    number: u64,
    on_way: VecDeque<(Option<u64>, usize)>,
    holds: Option<u64>,
    fed: Duration,
}

/// What a primary sends from.
pub(super) struct Source<'a> {
    pub history: &'a History,
    pub copy_bytes: usize,
    /// After so long without anything to send it says that it is there.
    pub idle: Duration,
    pub now: Duration,
}

#[derive(Debug)]
enum Standing {
    /// It is to go on from its position.
    Resumes,
    /// It needs a copy: of these slots and what has changed since it was sent something, or of everything.
    Parted(Option<Slots>),
    Copying(Dump),
    /// All of the copy was sent.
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

    /// The primary of another shard, which takes these slots.
    pub fn taker(id: Id, ask: u64, slots: Slots, now: Duration) -> Self {
        Self {
            only: Some(slots),
            ..Self::new(id, ask, None, now)
        }
    }

    /// How many pieces it lacks; as many as there can be while it has no whole copy.
    pub fn lacks(&self, end: u64) -> usize {
        match self.stage {
            Standing::Follows if self.sent == end => self.on_way.len(),
            _ => usize::MAX,
        }
    }

    /// Up to where it holds the history; `None` if it must have a copy first.
    pub fn holds(&self) -> Option<u64> {
        self.holds
    }

    /// Whether it holds a part of the history, and goes on.
    pub fn is_well(&self, now: Duration, silence: Duration) -> bool {
        let heard = self.heard.is_some_and(|at| now < at + silence);
        heard && self.holds.is_some()
    }

    /// Up to where the history was sent.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// It has all pieces before `next`.
    pub fn acknowledged(&mut self, next: u64, now: Duration) {
        self.heard = Some(now);
        while self.number - (self.on_way.len() as u64) < next {
            let Some((holds, _)) = self.on_way.pop_front() else {
                return;
            };
            self.holds = holds;
        }
    }

    /// Sends as much as may be on its way, or a word now and then where there is nothing. One that is spared is not told
    /// to forget what it has.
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

    /// The bytes that were sent, and are not acknowledged.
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
            // A replica gets all that is here, what comes from other shards too.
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
                // The backlog has gone on without it.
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

    /// What it acknowledges from now on says nothing about a whole history.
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

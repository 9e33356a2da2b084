//! The replica's side of replication. It applies messages in sequence, and sends a new `Psync` after a gap. Each `Psync` has
//! its own stream id, so messages of an earlier stream or primary are ignored.

use std::time::Duration;

use super::history::History;
use super::{Data, Effect};
use crate::Damaged;
use crate::cluster::bus::{Message, Piece, Position, Stream};
use crate::cluster::map::Name;
use crate::cluster::settings::Settings;
use crate::planted::planted;

/// The state of the stream from the primary.
#[derive(Debug, Default)]
pub(super) struct Replica {
    /// The recipient of the latest `Psync`.
    primary: Option<Name>,
    epoch: u64,
    ask: u64,
    next: u64,
    /// The time of the latest `Psync` or message from the primary. `None` triggers a `Psync`.
    heard: Option<Duration>,
    answers: bool,
}

impl Replica {
    /// Switches to the primary of this epoch.
    pub fn begin(&mut self, epoch: u64) {
        self.stop();
        self.epoch = epoch;
    }

    /// Abandons the current stream.
    pub fn stop(&mut self) {
        self.ask += 1;
        self.next = 0;
        self.heard = None;
        self.answers = false;
    }

    /// Resyncs immediately if the primary disconnected. If it has not responded yet, the retry waits for the timeout.
    pub fn lost(&mut self, name: &Name) {
        if self.primary.as_ref() == Some(name) && self.next > 0 {
            self.stop();
        }
    }

    /// Whether a message is the next in the stream.
    pub fn expects(&mut self, epoch: u64, ask: u64, number: u64, now: Duration) -> bool {
        if (epoch, ask) != (self.epoch, self.ask) {
            return planted!(OlderEpochTaken) && epoch < self.epoch;
        }
        self.heard = Some(now);
        self.answers = true;
        if number > self.next {
            // A gap: the rest of this stream is unusable.
            self.stop();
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
        self.next += 1;
        match piece {
            Piece::Idle => {}
            Piece::Resume { .. } => history.epoch = self.epoch,
            Piece::Begin { offset } => {
                data.clear();
                history.whole = false;
                history.epoch = self.epoch;
                history.backlog.restart(offset);
            }
            Piece::Renew { offset } => {
                history.whole = false;
                history.epoch = self.epoch;
                history.backlog.restart(offset);
            }
            Piece::Copy(frames) => data.apply(&frames)?,
            Piece::Whole => history.whole = true,
            Piece::Frames(frames) => {
                data.apply(&frames)?;
                history.backlog.push(frames);
            }
        }
        Ok(())
    }

    /// Acknowledges this round's messages, or sends a new `Psync` if the stream is silent.
    pub fn speak(
        &mut self,
        primary: &Name,
        position: Option<Position>,
        settings: &Settings,
        now: Duration,
        out: &mut Vec<Effect>,
    ) {
        let epoch = self.epoch;
        let silent = self.heard.is_none_or(|at| now >= at + settings.silence);
        let stream = if silent {
            self.stop();
            self.heard = Some(now);
            self.primary = Some(primary.clone());
            let ask = self.ask;
            Stream::Follow {
                epoch,
                ask,
                position,
            }
        } else if std::mem::take(&mut self.answers) {
            let (ask, next) = (self.ask, self.next);
            Stream::Ack { epoch, ask, next }
        } else {
            return;
        };
        out.push(Effect::Send {
            to: primary.clone(),
            message: Message::Stream(stream),
        });
    }
}

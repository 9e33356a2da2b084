//! Controller discovery: a node sends requests to the active controller, or tries the Raft members in turn.

use std::time::Duration;

use super::Effect;
use crate::cluster::bus::{Ask, Message};
use crate::cluster::map::Name;
use crate::cluster::settings::Settings;

/// The delay before following a redirect, so that two members that name each other cause no busy loop.
const RUMOUR: Duration = Duration::from_millis(10);

/// Tracks the active controller and the time of the next renewal.
#[derive(Debug)]
pub(super) struct Asking {
    ruler: Option<Name>,
    guess: usize,
    heard: Duration,
    next: Duration,
}

impl Asking {
    pub fn new(now: Duration) -> Self {
        Self {
            ruler: None,
            guess: 0,
            heard: now,
            next: now,
        }
    }

    /// When the next renewal is due.
    pub fn next(&self) -> Duration {
        self.next
    }

    /// Makes the next renewal due immediately.
    pub fn hurry(&mut self) {
        self.next = Duration::ZERO;
    }

    /// Records a controller's report of the active one. Only the active controller names itself.
    pub fn told(&mut self, from: &Name, ruler: Option<Name>, now: Duration) {
        let reigns = ruler.as_ref() == Some(from);
        if reigns {
            self.heard = now;
        }
        let news = ruler.is_some() && ruler != self.ruler;
        if news {
            self.ruler = ruler;
            if !reigns {
                self.next = self.next.min(now + RUMOUR);
            }
        }
    }

    /// Whether a renewal is due. Moves on to the next member if the current one is silent.
    pub fn is_due(&mut self, now: Duration, settings: &Settings) -> bool {
        if now < self.next {
            return false;
        }
        self.next = now + settings.renew_every;
        if now > self.heard + settings.renew_every * 2 {
            self.heard = now;
            self.ruler = None;
            self.guess += 1;
        }
        true
    }

    /// Sends a request to the active controller, or to the current guess.
    pub fn ask(&self, ask: Ask, settings: &Settings, out: &mut Vec<Effect>) {
        let group = &settings.group;
        let guess = group.get(self.guess % group.len().max(1));
        if let Some(to) = self.ruler.as_ref().or(guess) {
            out.push(Effect::Send {
                to: to.clone(),
                message: Message::Ask(ask),
            });
        }
    }
}

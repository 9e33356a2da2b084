//! A cluster of one broker: its controller decides at once, and what is agreed on is a file.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_store::{Disk, LogError};

use crate::broker::{Broker, inherited};
use crate::cluster::control::{Controller, Effect, Input};
use crate::cluster::{FEATURE_LEVEL, Machine, State};
use crate::{Millis, document};

/// Nobody is ever silent for too long: time stands still for this controller.
const NOW: Duration = Duration::ZERO;
const SILENCE: Duration = Duration::from_secs(1);

/// See the module.
pub struct Alone {
    disk: Disk,
    state: Arc<State>,
    controller: Controller,
}

impl Alone {
    /// Reads what was agreed on, beside the logs of the broker of this number.
    ///
    /// # Errors
    /// The disk refused, or what it holds is damaged.
    pub fn open(disk: Disk, broker: i32) -> Result<Self, LogError> {
        let state = Arc::new(inherited::agreed(&*disk, broker)?);
        let mut controller = Controller::new(broker, SILENCE, NOW);
        for input in [
            Input::Leader(Some(broker)),
            // Nobody else reads what is agreed on here.
            Input::Level(FEATURE_LEVEL),
            Input::State(Arc::clone(&state)),
        ] {
            controller.step(input, NOW, &mut Vec::new());
        }
        Ok(Self {
            disk,
            state,
            controller,
        })
    }

    /// Has the broker and its controller talk until both have said everything.
    pub fn converse(&mut self, broker: &mut Broker, now: Millis) {
        loop {
            let messages = broker.messages();
            if messages.is_empty() {
                return;
            }
            for (_, envelope) in messages {
                match envelope.message.is_for_controller() {
                    true => self.step(Input::Heard(envelope), broker),
                    false => broker.hear(envelope, now),
                }
            }
        }
    }

    fn step(&mut self, input: Input, broker: &mut Broker) {
        let mut effects = Vec::new();
        self.controller.step(input, NOW, &mut effects);
        for effect in effects {
            match effect {
                Effect::Send { to, message } => broker.tell(to, message),
                Effect::Propose {
                    ticket, commands, ..
                } => {
                    let answer = self.apply(commands);
                    self.step(Input::State(Arc::clone(&self.state)), broker);
                    self.step(Input::Proposed { ticket, answer }, broker);
                }
            }
        }
    }

    /// Returns `None` and changes nothing if the batch is undecodable or the write fails. The broker then retries or times out.
    fn apply(&mut self, commands: Bytes) -> Option<Bytes> {
        let mut state = State::clone(&self.state);
        let answer = Machine::run(&mut state, commands).ok()?;
        if state.version != self.state.version {
            document::write(&*self.disk, Path::new(inherited::AGREED), &state).ok()?;
            self.state = Arc::new(state);
        }
        Some(answer)
    }
}

//! Registers whose reads and writes each choose a consistency level.

use fastrand::Rng;
use serde_json::Value;

use super::Generator;
use super::register::Register;
use crate::kv::command::{Action, Command, Replicas};

pub(super) struct Mixed(Register);

impl Mixed {
    pub fn new(keys: u64) -> Self {
        Self(Register::new(keys, true, false))
    }
}

impl Generator for Mixed {
    fn next(&mut self, process: usize, rng: &mut Rng) -> Command {
        let Command { key, action } = self.0.next(process, rng);
        let replicas = [None, Some(Replicas::One), Some(Replicas::Majority)][rng.usize(..3)];
        let action = match (action, replicas) {
            (Action::Read, Some(replicas)) => Action::EventualRead(replicas),
            (Action::Write(value), Some(replicas)) => Action::EventualWrite(value, replicas),
            (strong, _) => strong,
        };
        Command { key, action }
    }

    fn completed(&mut self, process: usize, command: &Command, result: &Value) {
        let action = match command.action {
            Action::EventualWrite(value, _) => Action::Write(value),
            ref other => other.clone(),
        };
        self.0.completed(process, &action.on(&command.key), result);
    }

    /// Reads single replicas, since a strong read would repair its key and hide divergence.
    fn final_reads(&self) -> Vec<Command> {
        let strong = self.0.final_reads().into_iter();
        strong
            .map(|read| Action::EventualRead(Replicas::One).on(read.key))
            .collect()
    }
}

//! Registers with unique values, so that a read identifies the write that it saw.

use std::collections::HashMap;

use fastrand::Rng;
use serde_json::Value;

use super::Generator;
use super::keys::Keys;
use crate::kv::command::{Action, Command};

const OPERATIONS_PER_KEY: u64 = 200;

pub(super) struct Register {
    keys: Keys,
    has_cas: bool,
    deletes: bool,
    /// The last acknowledged value of each key. A random one would never match.
    latest: HashMap<String, u64>,
}

impl Register {
    pub fn new(keys: u64, has_cas: bool, deletes: bool) -> Self {
        Self {
            keys: Keys::new(keys, OPERATIONS_PER_KEY),
            has_cas,
            deletes,
            latest: HashMap::new(),
        }
    }
}

impl Generator for Register {
    fn next(&mut self, _: usize, rng: &mut Rng) -> Command {
        let (key, new) = self.keys.choose(rng);
        let action = match (rng.u8(..20), self.latest.get(&key.to_string())) {
            (0..10, _) => Action::Read,
            (10, _) if self.deletes => Action::Delete,
            (11..14, Some(&old)) if self.has_cas => Action::Cas { old, new },
            _ => Action::Write(new),
        };
        action.on(key)
    }

    fn completed(&mut self, _: usize, command: &Command, result: &Value) {
        if let Action::Write(new) | Action::Cas { new, .. } = command.action
            && *result != Value::Bool(false)
        {
            self.latest.insert(command.key.clone(), new);
        }
    }

    fn final_reads(&self) -> Vec<Command> {
        self.keys.all().map(|key| Action::Read.on(key)).collect()
    }
}

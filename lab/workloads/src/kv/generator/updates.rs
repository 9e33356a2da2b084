//! Counters and grow-only sets: commutative updates, with some reads.

use fastrand::Rng;

use super::Generator;
use super::keys::Keys;
use crate::kv::command::{Action, Command};

const OPERATIONS_PER_KEY: u64 = 100;

pub(super) struct Updates {
    keys: Keys,
    /// Makes an update from a unique number.
    update: fn(u64) -> Action,
    read: Action,
}

impl Updates {
    pub fn counter(keys: u64) -> Self {
        let keys = Keys::new(keys, OPERATIONS_PER_KEY);
        Self {
            keys,
            update: |_| Action::Increment(1),
            read: Action::ReadCounter,
        }
    }

    pub fn set(keys: u64) -> Self {
        let keys = Keys::new(keys, OPERATIONS_PER_KEY);
        Self {
            keys,
            update: Action::Add,
            read: Action::ReadSet,
        }
    }
}

impl Generator for Updates {
    fn next(&mut self, _: usize, rng: &mut Rng) -> Command {
        let (key, unique) = self.keys.choose(rng);
        let action = if rng.u8(..4) == 0 {
            self.read.clone()
        } else {
            (self.update)(unique)
        };
        action.on(key)
    }

    fn final_reads(&self) -> Vec<Command> {
        self.keys
            .all()
            .map(|key| self.read.clone().on(key))
            .collect()
    }
}

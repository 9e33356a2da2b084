//! Queues of unique elements.

use fastrand::Rng;

use super::Generator;
use super::keys::Keys;
use crate::kv::command::{Action, Command};

/// An indeterminate dequeue excuses one lost element of its queue, so queues are short-lived.
const OPERATIONS_PER_KEY: u64 = 200;

pub(super) struct Queue(Keys);

impl Queue {
    pub fn new(keys: u64) -> Self {
        Self(Keys::new(keys, OPERATIONS_PER_KEY))
    }
}

impl Generator for Queue {
    fn next(&mut self, _: usize, rng: &mut Rng) -> Command {
        let (key, element) = self.0.choose(rng);
        let action = if rng.bool() {
            Action::Enqueue(element)
        } else {
            Action::Dequeue
        };
        action.on(key)
    }

    fn final_reads(&self) -> Vec<Command> {
        self.0.all().map(|key| Action::Drain.on(key)).collect()
    }
}

//! Transactions over lists of unique elements, from which a checker infers the version order.

use fastrand::Rng;

use super::Generator;
use super::keys::Keys;
use crate::kv::command::{Action, Command, Step};

const STEPS_PER_KEY: u64 = 64;
const MAX_STEPS: usize = 4;

pub(super) struct ListAppend(Keys);

impl ListAppend {
    pub fn new(keys: u64) -> Self {
        Self(Keys::new(keys, STEPS_PER_KEY))
    }
}

impl Generator for ListAppend {
    fn next(&mut self, _: usize, rng: &mut Rng) -> Command {
        let steps = (0..rng.usize(1..=MAX_STEPS)).map(|_| {
            let (key, element) = self.0.choose(rng);
            Step {
                key,
                append: rng.bool().then_some(element),
            }
        });
        Action::Txn(steps.collect()).on("")
    }

    fn final_reads(&self) -> Vec<Command> {
        let read = |key| Action::Txn(vec![Step { key, append: None }]).on("");
        self.0.all().map(read).collect()
    }
}

//! Counters, sets with removes, and registers.
//!
//! Every written value is a tag that is unique within its key. An increment's amount encodes its
//! tag, so a counter's value shows exactly which increments it includes.

use fastrand::Rng;
use quorate_check::geo_store::{CounterAmounts, MAX_INCREMENTS, Tag};

use super::Generator;
use super::keys::Keys;
use crate::kv::command::{Action, Command};

/// The checker takes quadratic time in this.
const OPERATIONS_PER_KEY: u64 = 32;

pub(super) struct Crdt {
    keys: Keys,
    /// By key.
    next_tags: Vec<Tag>,
}

impl Crdt {
    pub fn new(keys: u64) -> Self {
        Self {
            keys: Keys::new(keys, OPERATIONS_PER_KEY),
            next_tags: Vec::new(),
        }
    }
}

/// The read of a key. The checker takes the type from the key's name.
fn read(key: u64) -> Command {
    match key % 3 {
        0 => Action::ReadCounter.on(format!("counter-{key}")),
        1 => Action::ReadSet.on(format!("set-{key}")),
        _ => Action::Read.on(format!("register-{key}")),
    }
}

impl Generator for Crdt {
    fn next(&mut self, _: usize, rng: &mut Rng) -> Command {
        let (recent, _) = self.keys.choose(rng);
        // Old keys have pruned tombstones and folded counter entries.
        let key = if rng.u8(..8) == 0 {
            rng.u64(..self.keys.end())
        } else {
            recent
        };
        self.next_tags.resize(self.keys.end() as usize, 0);
        let next = &mut self.next_tags[key as usize];
        let (read, tag, choice) = (read(key), *next, rng.u8(..20));
        let update = match read.action {
            _ if choice < 8 || tag == MAX_INCREMENTS => return read,
            Action::ReadSet if choice == 8 => return Action::Delete.on(read.key),
            Action::ReadSet if choice < 12 && tag > 0 => {
                return Action::Remove(rng.u64(..tag)).on(read.key);
            }
            Action::ReadSet => Action::Add(tag),
            Action::ReadCounter => Action::Increment(CounterAmounts::Signed.amount(tag)),
            _ => Action::Write(tag),
        };
        *next += 1;
        update.on(read.key)
    }

    fn final_reads(&self) -> Vec<Command> {
        self.keys.all().map(read).collect()
    }
}

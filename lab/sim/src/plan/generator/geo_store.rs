//! The calls of the `crdt` workload, which only GeoStore has.

use fastrand::Rng;
use quorate_check::geo_store::{CounterAmounts, MAX_INCREMENTS};

use super::Generator;
use crate::harness::Action;

impl Generator {
    pub(super) fn update_crdt(&mut self, key: u64, choice: u8, rng: &mut Rng) -> Action {
        let updates = self.updates.entry(key).or_default();
        let (count, earlier) = (updates.len() as u64, rng.choice(updates.iter().copied()));
        updates.push(self.last_id);
        match (crdt(key).1, earlier) {
            (read, _) if count >= MAX_INCREMENTS => read,
            (Action::ReadCounter, _) => Action::Increment {
                by: CounterAmounts::Signed.amount(count),
            },
            (Action::ReadSet, _) if choice == 0 && rng.bool() => Action::Delete,
            (Action::ReadSet, Some(element)) if choice == 1 => Action::Remove { element },
            (Action::ReadSet, _) => Action::Add,
            _ => Action::Write,
        }
    }
}

/// The type of a key of the `crdt` workload, and its read.
pub(super) fn crdt(key: u64) -> (&'static str, Action) {
    match key % 3 {
        0 => ("counter", Action::ReadCounter),
        1 => ("set", Action::ReadSet),
        _ => ("register", Action::Read),
    }
}

//! Chooses the calls of a workload.

use std::collections::BTreeMap;

use fastrand::Rng;
use quorate_check::geo_store::{CounterAmounts, MAX_INCREMENTS};
use quorate_lab_plan::{Plan, WorkloadName};
use serde_json::Value;

use super::target::Features;
use crate::harness::{Action, Call};

/// The oldest key retires after this many calls, which keeps sets and linearizability checks small.
const CALLS_PER_KEY: u64 = 100;

pub struct Generator {
    workload: WorkloadName,
    has_deletes: bool,
    features: Features,
    /// The number of keys in use at a time, and of those before them.
    window: u64,
    retired: u64,
    last_id: u64,
    /// The last acknowledged value of each register.
    latest: BTreeMap<u64, u64>,
    /// The next offset, by process and partition.
    offsets: BTreeMap<(usize, u64), i64>,
    /// The IDs of the updates of each key of the `crdt` workload.
    updates: BTreeMap<u64, Vec<u64>>,
}

impl Generator {
    pub fn new(plan: &Plan, features: Features) -> Self {
        Self {
            workload: plan.workload.name,
            has_deletes: plan.workload.deletes,
            window: features.keys(plan),
            features,
            retired: 0,
            last_id: 0,
            latest: BTreeMap::new(),
            offsets: BTreeMap::new(),
            updates: BTreeMap::new(),
        }
    }

    /// The number of keys so far.
    pub fn keys(&self) -> u64 {
        self.retired + self.window
    }

    pub fn next(&mut self, process: usize, rng: &mut Rng) -> Call {
        self.last_id += 1;
        if self.features.fixed_keys.is_none() {
            self.retired = self.last_id / CALLS_PER_KEY;
        }
        let key = rng.u64(self.retired..self.keys());
        let action = match (self.workload, rng.u8(..8), self.latest.get(&key)) {
            (WorkloadName::Register, 0, Some(&expected)) if self.features.has_cas => {
                Action::Cas { expected }
            }
            (WorkloadName::Register, 1, _) if self.has_deletes => Action::Delete,
            (WorkloadName::Register, ..4, _) => Action::Write,
            (WorkloadName::Set, ..7, _) => Action::Add,
            (WorkloadName::Counter, ..6, _) => Action::Increment { by: 1 },
            (WorkloadName::Crdt, choice @ ..5, _) => self.update_crdt(key, choice, rng),
            (WorkloadName::Log, ..4, _) => Action::Send,
            (WorkloadName::Jobs, ..) => Action::Submit,
            (WorkloadName::Rate, ..) => Action::Take,
            _ => self.read(process, key).expect("the workload has reads"),
        };
        Call {
            id: self.last_id,
            process,
            key,
            action,
            is_final: false,
        }
    }

    fn update_crdt(&mut self, key: u64, choice: u8, rng: &mut Rng) -> Action {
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

    /// A key's name in the history. The `crdt` checker takes the type from it.
    pub fn key_name(&self, key: u64) -> String {
        match self.workload {
            WorkloadName::Crdt => format!("{}-{key}", crdt(key).0),
            _ => key.to_string(),
        }
    }

    /// A read after the load, if the workload has reads.
    pub fn final_read(&mut self, process: usize, key: u64) -> Option<Call> {
        self.last_id += 1;
        Some(Call {
            id: self.last_id,
            process,
            key,
            action: self.read(process, key)?,
            is_final: true,
        })
    }

    fn read(&self, process: usize, key: u64) -> Option<Action> {
        match self.workload {
            WorkloadName::Register => Some(Action::Read),
            WorkloadName::Set => Some(Action::ReadSet),
            WorkloadName::Counter => Some(Action::ReadCounter),
            WorkloadName::Crdt => Some(crdt(key).1),
            WorkloadName::Jobs => Some(Action::ReadJobs),
            WorkloadName::Log => Some(Action::Poll {
                offset: self.offsets.get(&(process, key)).copied().unwrap_or(0),
            }),
            _ => None,
        }
    }

    pub fn on_success(&mut self, call: Call, result: &Value) {
        match call.action {
            Action::Write | Action::Cas { .. } if *result != false => {
                _ = self.latest.insert(call.key, call.id)
            }
            Action::Poll { .. } => {
                if let Some(last) = result
                    .as_array()
                    .and_then(|records| records.last()?[0].as_i64())
                {
                    self.offsets.insert((call.process, call.key), last + 1);
                }
            }
            _ => {}
        }
    }
}

/// The type of a key of the `crdt` workload, and its read.
fn crdt(key: u64) -> (&'static str, Action) {
    match key % 3 {
        0 => ("counter", Action::ReadCounter),
        1 => ("set", Action::ReadSet),
        _ => ("register", Action::Read),
    }
}

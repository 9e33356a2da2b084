//! Chooses the calls of a workload.

mod geo_store;

use std::collections::BTreeMap;

use fastrand::Rng;
use quorate_history::{Operation, Outcome};
use quorate_lab_plan::{Workload, WorkloadName};
use serde_json::{Value, json};

use super::target::Features;
use crate::harness::{Action, Call, ListStep, Response};
use geo_store::crdt;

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
    pub fn new(workload: &Workload, features: Features) -> Self {
        Self {
            workload: workload.name,
            has_deletes: workload.deletes,
            window: workload.keys.unwrap_or(features.default_keys),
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
        if self.features.fixed_keys.is_none() && self.workload != WorkloadName::Bank {
            self.retired = self.last_id / CALLS_PER_KEY;
        }
        let key = rng.u64(self.retired..self.keys());
        let action = match (self.workload, rng.u8(..8), self.latest.get(&key)) {
            (WorkloadName::Register | WorkloadName::Mixed, 0, Some(&expected))
                if self.features.has_cas =>
            {
                Action::Cas { expected }
            }
            (WorkloadName::Register, 1, _) if self.has_deletes => Action::Delete,
            (WorkloadName::Mixed, 1, _) if self.has_deletes && rng.bool() => Action::Delete,
            (WorkloadName::Mixed, ..2, _) => Action::Write,
            (WorkloadName::Mixed, ..4, _) => Action::Read,
            (WorkloadName::Mixed, ..6, _) => Action::EventualWrite {
                is_quorum: rng.bool(),
            },
            (WorkloadName::Mixed, ..) => Action::EventualRead {
                is_quorum: rng.bool(),
            },
            (WorkloadName::Bank, ..5, _) => Action::Transfer {
                to: (key + rng.u64(1..self.window)) % self.window,
                amount: rng.i64(1..=5),
            },
            (WorkloadName::ListAppend, ..) => self.transaction(rng),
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

    fn transaction(&self, rng: &mut Rng) -> Action {
        Action::Transaction([0, 1, 2, 3].map(|position| {
            (position == 0 || rng.bool()).then(|| ListStep {
                key: rng.u64(self.retired..self.keys()),
                append: rng.bool().then_some(self.last_id * 10 + position),
            })
        }))
    }

    /// A call as a history records it. `limit` is the rate limit of its key.
    pub fn describe(&self, call: Call, limit: Value) -> Operation {
        let key = self.key_name(call.key);
        let (f, key, value) = match call.action {
            Action::Read | Action::ReadSet | Action::ReadCounter => ("read", key, Value::Null),
            Action::Write => ("write", key, json!(call.id)),
            Action::Cas { expected } => ("cas", key, json!([expected, call.id])),
            Action::Delete => ("delete", key, Value::Null),
            Action::Add => ("add", key, json!(call.id)),
            Action::Remove { element } => ("remove", key, json!(element)),
            Action::Increment { by } => ("add", key, json!(by)),
            Action::Send => ("send", key, json!(call.id)),
            Action::Poll { offset } => ("poll", key, json!(offset)),
            Action::Submit => ("submit", call.id.to_string(), json!(1)),
            Action::ReadJobs | Action::ReadAccounts { .. } => ("read", String::new(), Value::Null),
            Action::Take => ("take", key, limit),
            Action::EventualRead { is_quorum: false } => ("eventual-read", key, Value::Null),
            Action::EventualRead { is_quorum: true } => ("quorum-read", key, Value::Null),
            Action::EventualWrite { is_quorum: false } => ("eventual-write", key, json!(call.id)),
            Action::EventualWrite { is_quorum: true } => ("quorum-write", key, json!(call.id)),
            Action::Transfer { to, amount } => (
                "transfer",
                String::new(),
                json!({"from": call.key, "to": to, "amount": amount}),
            ),
            Action::Transaction(steps) => {
                let steps = steps.iter().flatten().map(|it| it.to_json(&Value::Null));
                ("txn", String::new(), steps.collect())
            }
        };
        let operation = Operation::new(call.process as u64, f, key, value);
        Operation {
            is_final: call.is_final,
            ..operation
        }
    }

    /// A key's name in the history. The `crdt` checker takes the type from it.
    fn key_name(&self, key: u64) -> String {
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
            WorkloadName::Mixed => Some(Action::EventualRead { is_quorum: false }),
            WorkloadName::Bank => Some(Action::ReadAccounts {
                accounts: self.window,
            }),
            WorkloadName::ListAppend => Some(Action::Transaction([
                Some(ListStep { key, append: None }),
                None,
                None,
                None,
            ])),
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

    /// Gives a call's operation its outcome.
    pub fn complete(&mut self, call: Call, operation: Operation, response: Response) -> Operation {
        match response {
            Response::Ok(result) => {
                self.on_success(call, &result);
                operation.ok(result)
            }
            Response::Fail(error) => operation.fail(error),
            Response::Conflict => Operation {
                outcome: Outcome::Fail,
                ..operation
            },
            Response::Info(error) => operation.info(error),
            Response::Moved => unreachable!("a redirect does not end a call"),
        }
    }

    fn on_success(&mut self, call: Call, result: &Value) {
        match call.action {
            Action::Write | Action::EventualWrite { .. } | Action::Cas { .. }
                if *result != false =>
            {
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

//! Generators choose each client's next command. They do no I/O.

mod bank;
mod crdt;
mod keys;
mod list_append;
mod lock;
mod mixed;
mod queue;
mod register;
mod updates;

use fastrand::Rng;
use quorate_lab_plan::{Workload, WorkloadName};
use serde_json::Value;

use super::command::Command;

/// The state of a workload, which all clients share.
pub(super) trait Generator: Send {
    /// An idempotent command that writes the initial state, which the first final read returns.
    fn setup(&self) -> Option<Command> {
        None
    }

    fn next(&mut self, process: usize, rng: &mut Rng) -> Command;

    /// Learns the result of a successful command.
    fn completed(&mut self, _process: usize, _command: &Command, _result: &Value) {}

    /// The reads that cover everything that was written.
    fn final_reads(&self) -> Vec<Command>;
}

/// The generator of a validated workload.
pub(super) fn for_workload(workload: &Workload, has_cas: bool) -> Box<dyn Generator> {
    let keys = |default| workload.keys.unwrap_or(default);
    match workload.name {
        WorkloadName::Register => {
            Box::new(register::Register::new(keys(5), has_cas, workload.deletes))
        }
        WorkloadName::Mixed => Box::new(mixed::Mixed::new(keys(5))),
        WorkloadName::Counter => Box::new(updates::Updates::counter(keys(5))),
        WorkloadName::Set => Box::new(updates::Updates::set(keys(5))),
        WorkloadName::Queue => Box::new(queue::Queue::new(keys(1))),
        WorkloadName::Bank => Box::new(bank::Bank { accounts: keys(8) }),
        WorkloadName::ListAppend => Box::new(list_append::ListAppend::new(keys(8))),
        WorkloadName::Lock => Box::new(lock::Lock::new(keys(3))),
        WorkloadName::Crdt => Box::new(crdt::Crdt::new(keys(6))),
        other => unreachable!("no key-value store supports the {other} workload"),
    }
}

//! The requests of a scripted run, in which a plan of the chaos lab chooses the load and the faults.

use std::collections::BTreeMap;

use quorate_lab_plan::Workload;
use serde_json::{Value, json};

/// A request of one of the plan's clients.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// Unique and positive. It is also the value, element or record that the call writes.
    pub id: u64,
    pub process: usize,
    pub key: u64,
    pub action: Action,
    /// Whether it is a read after the load.
    pub is_final: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Read,
    Write,
    Delete,
    Cas {
        expected: u64,
    },
    Add,
    ReadSet,
    Remove {
        element: u64,
    },
    Increment {
        by: i64,
    },
    ReadCounter,
    Send,
    Poll {
        offset: i64,
    },
    Submit,
    ReadJobs,
    Take,
    EventualRead {
        is_quorum: bool,
    },
    EventualWrite {
        is_quorum: bool,
    },
    /// From the call's key.
    Transfer {
        to: u64,
        amount: i64,
    },
    ReadAccounts {
        accounts: u64,
    },
    Transaction([Option<ListStep>; 4]),
}

/// A read of a list, or an append to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListStep {
    pub key: u64,
    pub append: Option<u64>,
}

impl ListStep {
    /// The step as a history records it. `list` is the result of a read.
    pub fn to_json(self, list: &Value) -> Value {
        match self.append {
            Some(element) => json!(["append", self.key, element]),
            None => json!(["r", self.key, list]),
        }
    }
}

#[derive(Debug)]
pub enum Response {
    Ok(Value),
    /// The call had no effect.
    Fail(String),
    /// The call lost to a concurrent transaction. That does not count against availability.
    Conflict,
    /// The call may take effect.
    Info(String),
    /// The call had no effect, and the client repeats it at the key's owner.
    Moved,
}

pub struct Script {
    pub workload: Workload,
    /// The calls that clients wait for, by ID.
    pub calls: BTreeMap<u64, Call>,
    /// The responses of the current event.
    pub responses: Vec<(u64, Response)>,
}

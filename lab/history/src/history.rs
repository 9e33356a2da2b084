//! The operations and faults of one run.

use serde::{Deserialize, Serialize};

use crate::operation::Operation;

/// What the clients observed, and what was done to the system meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The operations. Anomalies refer to them by index. Checkers accept any order.
    pub operations: Vec<Operation>,
    /// The injected faults.
    pub faults: Vec<FaultRecord>,
}

/// One injected fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultRecord {
    /// The type of fault, such as `kill`.
    #[serde(rename = "fault")]
    pub name: String,
    /// The affected nodes.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// When it was injected, in microseconds.
    pub started: u64,
    /// When it was healed, in microseconds.
    pub ended: u64,
    /// The measured effect, such as `412 packets dropped`. `None` if none was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
}

impl History {
    /// Names an operation in a sentence: `#7 (read "x" → 3, process 2 on n1)`.
    pub fn cite(&self, index: usize) -> String {
        let operation = &self.operations[index];
        let node = match &operation.node {
            Some(node) => format!(" on {}", node.escape_debug()),
            None => String::new(),
        };
        format!(
            "#{index} ({operation}, process {}{node})",
            operation.process
        )
    }

    /// The time of the last event, in microseconds.
    pub fn end(&self) -> u64 {
        let returns = self.operations.iter().map(|operation| operation.returned);
        let heals = self.faults.iter().map(|fault| fault.ended);
        returns.chain(heals).max().unwrap_or(0)
    }
}

impl From<Vec<Operation>> for History {
    fn from(operations: Vec<Operation>) -> Self {
        Self {
            operations,
            faults: Vec::new(),
        }
    }
}

//! The stored record of a job's place in its workflow.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::spec::{Condition, is_default};

/// A job's place in its workflow. The task's name is the job's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Task {
    /// The workflow's ID.
    pub workflow: u64,
    /// The tasks that must finish first.
    pub depends_on: BTreeSet<String>,
    /// The condition on their outcomes.
    pub when: Condition,
    /// The task whose output lists the items. Until it has finished, one job without an item
    /// stands for the fan-out.
    pub items_from: Option<String>,
    /// The fan-out whose items this task has too. Until they are known, one job stands for them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub follows: Option<String>,
    /// This job's item of a fan-out.
    pub item: Option<String>,
    /// The most items that are pending or running at once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub parallelism: Option<usize>,
    /// How many items may fail while the task still succeeds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tolerated_failures: usize,
    /// Whether the remaining items are cancelled once more have failed than are tolerated.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fail_fast: bool,
    /// Whether the workflow continues if the task fails.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allow_failure: bool,
    /// For a waiting job: only a parallelism limit keeps it waiting.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_throttled: bool,
}

impl Task {
    /// Whether its items come from another task, and so may differ in a rerun.
    pub(crate) fn derives_items(&self) -> bool {
        self.items_from.is_some() || self.follows.is_some()
    }
}

//! The stored rows of workflows and cron jobs.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::skipped_times::SkippedTimes;
use crate::job::{Idempotency, WorkflowId};
use crate::scheduler::{JobId, Millis};
use crate::spec::{CronSpec, Parameters, Predecessor, WebhookSpec, is_default};

/// A workflow. Its tasks are the jobs that name it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Workflow {
    pub tenant: String,
    pub name: String,
    pub idempotency: Option<Idempotency>,
    pub submitted_at: Millis,
    pub finished_at: Option<Millis>,
    pub is_cancelled: bool,
    pub is_suspended: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub parameters: Parameters,
    /// Kept for tasks that are added later.
    #[serde(default, skip_serializing_if = "is_default")]
    pub defaults: Map<String, Value>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub parallelism: Option<usize>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub webhooks: Vec<WebhookSpec>,
    /// Empty once the workflow has started.
    #[serde(default, skip_serializing_if = "is_default")]
    pub after: Vec<Predecessor>,
    /// The cron job whose backfill has submitted it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub backfill_of: Option<String>,
}

impl Workflow {
    /// The archive that added tasks get by default.
    pub fn input_archive(&self) -> Option<&str> {
        self.defaults.get("inputArchive")?.as_str()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Cron {
    pub tenant: String,
    pub name: String,
    pub spec: CronSpec,
    /// `None` while it is paused, and after the schedule's last time.
    pub next_at: Option<Millis>,
    pub last_job: Option<JobId>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub last_workflow: Option<WorkflowId>,
    /// The last run of the latest backfill.
    #[serde(default, skip_serializing_if = "is_default")]
    pub last_backfill: Option<u64>,
    /// Why the last run submitted nothing.
    pub message: String,
    /// The last run that fell due during a backfill, and so had to wait for it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub last_delayed: Option<u64>,
    /// While it is paused: what `next_at` was when the pause began.
    #[serde(default, skip_serializing_if = "is_default")]
    pub paused_from: Option<Millis>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub skipped: SkippedTimes,
}

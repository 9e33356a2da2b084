//! The requests of tenants and administrators.

use utoipa::ToSchema;

use crate::delivery::DeliveryResult;
use crate::job::JobState;
use crate::spec::{Backfill, CronSpec, JobSpec, Trigger, WorkflowSpec};
use crate::storage::Journal;

/// The most IDs in a [`Request::Cancel`].
pub const MAX_CANCELLED_IDS: usize = 50_000;

/// Who makes a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A tenant, which sees only its own objects.
    Tenant(String),
    /// The administrator, optionally limited to one tenant. It cannot submit.
    Admin(Option<String>),
}

impl Caller {
    /// The only tenant whose objects it sees.
    pub fn tenant(&self) -> Option<&str> {
        match self {
            Self::Tenant(tenant) => Some(tenant),
            Self::Admin(tenant) => tenant.as_deref(),
        }
    }

    pub(crate) fn sees(&self, tenant: &str) -> bool {
        self.tenant().is_none_or(|own| own == tenant)
    }
}

/// A change to a job, or to all jobs of a workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString, ToSchema)]
#[schema(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Verb {
    /// Ends it for good.
    Cancel,
    /// Stops it, and keeps it from starting.
    Suspend,
    /// Ends a suspension.
    Resume,
    /// Runs what has failed again.
    Rerun,
}

/// The administrator's change to a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString, ToSchema)]
#[schema(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum NodeVerb {
    /// Keeps new jobs off it.
    Cordon,
    /// Ends a cordon, a drain or a quarantine.
    Uncordon,
    /// Cordons it, and requeues the jobs that still run after the timeout.
    Drain,
}

/// Selects a page of jobs or workflows, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Only this state.
    pub state: Option<JobState>,
    /// Only names that contain this text, in any case.
    pub name: Option<String>,
    /// Only jobs of this queue.
    pub queue: Option<String>,
    /// Only jobs of this workflow.
    pub workflow: Option<u64>,
    /// Only lower IDs.
    pub before: Option<u64>,
    /// Only jobs that changed after this revision, in the order of their changes.
    pub since: Option<u64>,
    /// The size of the page.
    pub limit: usize,
}

impl Filter {
    /// Checks all conditions but `since`.
    pub(crate) fn matches(
        &self,
        id: u64,
        state: JobState,
        name: &str,
        queue: &str,
        workflow: Option<u64>,
    ) -> bool {
        self.before.is_none_or(|before| id < before)
            && self.state.is_none_or(|it| it == state)
            && self.queue.as_ref().is_none_or(|it| it == queue)
            && self.workflow.is_none_or(|it| Some(it) == workflow)
            && self.matches_name(name)
    }

    fn matches_name(&self, name: &str) -> bool {
        let text = self.name.as_deref().unwrap_or("").as_bytes();
        text.is_empty()
            || name
                .as_bytes()
                .windows(text.len())
                .any(|part| part.eq_ignore_ascii_case(text))
    }
}

/// A request. The response is a JSON document. The strings of submissions are idempotency keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    SubmitJob(Box<JobSpec>, Option<String>),
    ChangeJob(u64, Verb),
    /// Cancels these jobs and workflows in one commit.
    Cancel(Vec<u64>),
    GetJob(u64),
    ExplainJob(u64),
    ListJobs(Filter),
    SubmitWorkflow(WorkflowSpec, Option<String>),
    AddTasks(u64, WorkflowSpec),
    ChangeWorkflow(u64, Verb),
    RerunWorkflowFrom(u64, String),
    GetWorkflow(u64),
    ListWorkflows(Filter),
    PutCron(String, Box<CronSpec>),
    DeleteCron(String),
    PauseCron(String, bool),
    TriggerCron(String, Trigger, Option<String>),
    BackfillCron(String, Backfill, Option<String>),
    /// Cancels the unfinished runs of a cron job's backfills in one commit.
    CancelBackfill(String),
    ListCrons,
    ListTenants,
    ListQueues,
    ListNodes,
    /// With a drain's timeout in seconds. The default is `scheduling.drainTimeoutSeconds`.
    ChangeNode(String, NodeVerb, Option<u64>),
    GetUsage,
    GetChargeback(Option<String>),
    /// The sequence number after which the caller may read. Earlier records belong to a removed
    /// tenant of the same name.
    GetRecordStart(Journal),
    /// From the host's webhook sender. It has no route.
    SyncDeliveries(Vec<DeliveryResult>),
}

impl Request {
    /// Whether it adds work, and is therefore refused on a full disk.
    pub(crate) fn needs_space(&self) -> bool {
        match self {
            Self::SubmitJob(..)
            | Self::SubmitWorkflow(..)
            | Self::AddTasks(..)
            | Self::RerunWorkflowFrom(..)
            | Self::PutCron(..)
            | Self::BackfillCron(..)
            | Self::TriggerCron(..) => true,
            Self::ChangeJob(_, verb) | Self::ChangeWorkflow(_, verb) => *verb == Verb::Rerun,
            Self::Cancel(_)
            | Self::CancelBackfill(_)
            | Self::GetJob(_)
            | Self::ExplainJob(_)
            | Self::ListJobs(_)
            | Self::GetWorkflow(_)
            | Self::ListWorkflows(_)
            | Self::DeleteCron(_)
            | Self::PauseCron(..)
            | Self::ListCrons
            | Self::ListTenants
            | Self::ListQueues
            | Self::ListNodes
            | Self::ChangeNode(..)
            | Self::GetUsage
            | Self::GetChargeback(_)
            | Self::GetRecordStart(_)
            | Self::SyncDeliveries(_) => false,
        }
    }
}

//! OpenAPI descriptions of the API's parameters, and of the documents that the core builds as JSON.
#![expect(dead_code, reason = "these types only describe the API")]

use std::collections::BTreeMap;

use quorate_job_queue_core::files::AttemptFiles;
use quorate_job_queue_core::job::{JobState, Outcome};
use quorate_job_queue_core::scheduler::{Blocker, Taint};
use quorate_job_queue_core::spec::{Condition, CronSpec, JobSpec};
use serde::Deserialize;
use utoipa::{IntoParams, IntoResponses, ToSchema};

#[derive(IntoResponses)]
pub enum WriteErrors {
    /// The request conflicts with the object's state, or with an earlier idempotency key.
    #[response(status = 409)]
    Conflict,
    /// No node could ever run the job.
    #[response(status = 422)]
    Unschedulable,
}

/// The request is invalid. The body is plain text if the path is not UTF-8.
#[derive(IntoResponses)]
#[response(status = 400)]
pub struct InvalidPath(String);

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Tenant {
    /// The tenant that the administrator selects.
    tenant: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Watch {
    /// Streams one JSON line per change.
    watch: Option<bool>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    state: Option<JobState>,
    /// Only names that contain this text, in any case.
    name: Option<String>,
    /// Only lower IDs.
    before: Option<u64>,
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RecordQuery {
    /// Only higher sequence numbers.
    after: Option<u64>,
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
    #[param(inline)]
    format: Option<Format>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Header, rename_all = "kebab-case")]
pub struct Idempotency {
    /// Makes the submission safe to repeat.
    #[param(nullable = false)]
    idempotency_key: Option<String>,
}

#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum Format {
    Json,
    Csv,
}

#[derive(Deserialize, ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct JobSummary {
    id: u64,
    revision: u64,
    name: String,
    tenant: String,
    queue: String,
    workflow: Option<u64>,
    item: Option<String>,
    priority: i32,
    resources: BTreeMap<String, String>,
    replicas: u32,
    state: JobState,
    /// Why the running attempt was told to stop.
    stopping: Option<Outcome>,
    message: String,
    attempt: u32,
    exit_code: Option<i32>,
    nodes: Vec<String>,
    #[schema(format = DateTime)]
    submitted_at: String,
    #[schema(format = DateTime)]
    started_at: Option<String>,
    #[schema(format = DateTime)]
    finished_at: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Job {
    #[serde(flatten)]
    summary: JobSummary,
    spec: JobSpec,
    output: String,
    checkpoint: Option<String>,
    past_attempts: Vec<Attempt>,
    log_bytes: u64,
    /// What its attempts have stored.
    #[serde(default)]
    files: Vec<AttemptFiles>,
}

/// A line of a log with `format=frames`: a piece of one process's output.
#[derive(ToSchema)]
pub struct LogFrame {
    /// 0 for merged output, as releases before 0.4.0 stored it.
    attempt: u32,
    rank: u32,
    /// `stdout` or `stderr`.
    stream: String,
    /// The position in that stream. A jump means that the log lacks bytes.
    offset: u64,
    /// Base64.
    data: String,
    /// The `offset` parameter that resumes the log after this frame.
    end: u64,
}

#[derive(Deserialize, ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Attempt {
    attempt: u32,
    node: String,
    #[schema(format = DateTime)]
    started_at: String,
    #[schema(format = DateTime)]
    finished_at: String,
    outcome: Outcome,
    message: String,
}

#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Explanation {
    id: u64,
    state: JobState,
    queue: String,
    blocked_by: Option<Blocker>,
    message: String,
    position: Option<u64>,
    #[schema(format = DateTime)]
    expected_start: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Workflow {
    id: u64,
    name: String,
    tenant: String,
    state: JobState,
    /// The number of jobs in each state.
    job_counts: BTreeMap<String, u64>,
    #[schema(format = DateTime)]
    submitted_at: String,
    #[schema(format = DateTime)]
    finished_at: Option<String>,
    /// Absent in lists.
    tasks: Option<Vec<Task>>,
    /// Absent in lists.
    parameters: Option<BTreeMap<String, String>>,
    /// What it waits for, before it has started. Absent in lists.
    message: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Task {
    name: String,
    depends_on: Vec<String>,
    when: Condition,
    state: JobState,
    message: String,
    jobs: Vec<u64>,
    /// The number of jobs in each state.
    job_counts: BTreeMap<String, u64>,
    allow_failure: Option<bool>,
    /// The first failed jobs of a fan-out.
    failed_items: Option<Vec<FailedItem>>,
}

#[derive(Deserialize, ToSchema)]
pub struct FailedItem {
    job: u64,
    index: u64,
    item: String,
    message: String,
}

/// A job or a workflow.
#[derive(Deserialize, ToSchema)]
#[serde(untagged)]
pub enum CronRun {
    Job(Box<Job>),
    Workflow(Box<Workflow>),
}

#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Cron {
    tenant: String,
    name: String,
    spec: CronSpec,
    #[schema(format = DateTime)]
    next_at: Option<String>,
    last_job: Option<u64>,
    last_workflow: Option<u64>,
    /// The last run of the latest backfill.
    last_backfill: Option<u64>,
    message: String,
    /// Absent if no time was skipped.
    skipped: Option<SkippedTimes>,
}

/// The scheduled times that got no run.
#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct SkippedTimes {
    /// The times of all gaps, including those that are no longer listed.
    count: u64,
    /// Whether a gap was too long to count to its end.
    is_lower_bound: bool,
    /// The latest 20, newest first.
    gaps: Vec<Gap>,
}

/// Consecutive scheduled times that were skipped for one reason.
#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Gap {
    #[schema(format = DateTime)]
    first: String,
    #[schema(format = DateTime)]
    last: String,
    count: u64,
    /// Whether it was too long to count to its end.
    is_lower_bound: bool,
    reason: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Cancellation {
    /// The IDs of jobs and workflows.
    #[schema(max_items = 50000)]
    pub ids: Vec<u64>,
}

#[derive(ToSchema)]
pub struct CancellationResult {
    /// The jobs and workflows that are cancelled, or stopping. In a set of over 1,000, each has only
    /// `id`, `state`, and any `stopping` and `exitCode`. A workflow also has an empty `tasks`.
    items: Vec<CronRun>,
    errors: Vec<CancellationError>,
}

/// An ID that was not cancelled.
#[derive(ToSchema)]
pub struct CancellationError {
    id: u64,
    message: String,
}

#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct BackfillRun {
    /// The ID of the job or workflow.
    id: u64,
    #[schema(format = DateTime)]
    scheduled_at: String,
    /// The values of `timeParameters`.
    parameters: BTreeMap<String, String>,
}

#[derive(ToSchema)]
pub struct BackfillRunList {
    items: Vec<BackfillRun>,
}

/// A tenant or a queue.
#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Account {
    name: String,
    tenant: String,
    weight: u32,
    quota: BTreeMap<String, String>,
    limit: BTreeMap<String, String>,
    used: BTreeMap<String, String>,
    dominant_share: f64,
    pending_demand: BTreeMap<String, String>,
    pending_jobs: u64,
    running_jobs: u64,
}

#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Node {
    name: String,
    pool: Option<String>,
    /// `Ready`, `Unreachable`, `Unhealthy`, `Cordoned`, `Draining`, `Drained` or `Unschedulable`.
    state: String,
    /// Why it takes no jobs.
    message: Option<String>,
    running_jobs: u64,
    /// When a drain requeues the jobs that still run.
    #[schema(format = DateTime)]
    drain_deadline: Option<String>,
    capacity: BTreeMap<String, String>,
    available: BTreeMap<String, String>,
    allocated: BTreeMap<String, String>,
    labels: BTreeMap<String, String>,
    taints: Vec<Taint>,
}

#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct Usage {
    tenant: String,
    queue: String,
    attempts: u64,
    resource_seconds: BTreeMap<String, f64>,
}

#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct UsageRecord {
    sequence: u64,
    tenant: String,
    queue: String,
    job: u64,
    name: String,
    attempt: u32,
    outcome: Outcome,
    #[schema(format = DateTime)]
    started_at: String,
    #[schema(format = DateTime)]
    finished_at: String,
    seconds: f64,
    resource_seconds: BTreeMap<String, f64>,
}

#[derive(ToSchema)]
pub struct Charge {
    tenant: String,
    /// YYYY-MM, in UTC.
    month: String,
    queue: String,
    resource: String,
    /// Core-, GiB- or unit-hours.
    hours: f64,
    cost: f64,
    currency: String,
}

#[derive(ToSchema)]
pub struct ChargeList {
    items: Vec<Charge>,
}

#[derive(ToSchema)]
pub struct AuditRecord {
    sequence: u64,
    tenant: String,
    #[schema(format = DateTime)]
    time: String,
    actor: String,
    action: String,
    object: String,
}

#[derive(ToSchema)]
pub struct JobPage {
    items: Vec<JobSummary>,
    more: bool,
    /// The `since` of the next request for changes.
    revision: u64,
}

#[derive(ToSchema)]
pub struct WorkflowPage {
    items: Vec<Workflow>,
    more: bool,
}

#[derive(ToSchema)]
pub struct UsageRecordPage {
    items: Vec<UsageRecord>,
    more: bool,
}

#[derive(ToSchema)]
pub struct AuditRecordPage {
    items: Vec<AuditRecord>,
    more: bool,
}

#[derive(ToSchema)]
pub struct CronList {
    items: Vec<Cron>,
}

#[derive(ToSchema)]
pub struct AccountList {
    items: Vec<Account>,
}

#[derive(ToSchema)]
pub struct NodeList {
    items: Vec<Node>,
}

#[derive(ToSchema)]
pub struct UsageList {
    items: Vec<Usage>,
}

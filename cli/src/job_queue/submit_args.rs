//! The arguments of `quorate jobs submit`.

use std::path::PathBuf;

use clap::Args;
use quorate_job_queue_files::Exclude;
use serde_json::{Value, json};

use super::array::JobArray;
use crate::units;

#[derive(Debug, Args)]
pub(super) struct SubmitArgs {
    /// A job, a workflow with `tasks`, or a cron job with `schedule`, in YAML or JSON. `-` is standard input.
    #[arg(short, long, value_name = "FILE", conflicts_with = "JobFlags", required_unless_present_any = ["command", "image"])]
    pub file: Option<PathBuf>,
    /// Add the file's tasks to this running workflow.
    #[arg(long, value_name = "ID", requires = "file", conflicts_with_all = ["cron", "idempotency_key", "param", "array", "JobFlags"])]
    pub workflow: Option<u64>,
    /// Print the ID and return at once.
    #[arg(short, long)]
    pub detach: bool,
    /// A repeated submission with this key returns the first one's job.
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
    /// Create or replace a cron job with this schedule. The job or workflow needs a name.
    #[arg(long, value_name = "SCHEDULE", conflicts_with = "idempotency_key")]
    pub cron: Option<String>,
    /// The schedule's time zone, such as Europe/Berlin. [default: UTC]
    #[arg(long, value_name = "ZONE")]
    pub time_zone: Option<String>,
    /// Set one of the workflow's `parameters`.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    pub param: Vec<(String, String)>,
    /// Run the job for each number, which it gets in QUORATE_ITEM. 1-100%20 runs 20 at a time.
    #[arg(long, value_name = "RANGES")]
    pub array: Option<JobArray>,
    /// How many items of the array may fail while it still succeeds. [default: 0]
    #[arg(
        long,
        value_name = "N",
        requires = "array",
        conflicts_with = "workflow"
    )]
    pub tolerated_failures: Option<u64>,
    /// Cancel the rest of the array once more items have failed than are tolerated.
    #[arg(long, requires = "array", conflicts_with = "workflow")]
    pub fail_fast: bool,
    /// Wait for these jobs or workflows. WHEN is succeeded (the default), failed or always.
    #[arg(long, value_name = "ID[:WHEN]", value_delimiter = ',', value_parser = predecessor, conflicts_with_all = ["cron", "workflow"])]
    pub after: Vec<Value>,
    /// Leave matching files and folders out of input folders, such as .venv or '*.pyc'.
    #[arg(long, value_name = "GLOB")]
    pub exclude: Vec<Exclude>,
    #[command(flatten)]
    pub job: JobFlags,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Job")]
pub(super) struct JobFlags {
    /// A name for display.
    #[arg(long)]
    pub name: Option<String>,
    /// The queue. [default: the tenant's first]
    #[arg(long)]
    pub queue: Option<String>,
    /// The priority class, such as high.
    #[arg(long, value_name = "CLASS")]
    pub priority: Option<String>,
    /// Run the job as a Pod with this image.
    #[arg(long)]
    pub image: Option<String>,
    /// Cores, such as 500m. [default: 1]
    #[arg(long)]
    pub cpu: Option<String>,
    /// Memory, such as 512Mi or 4GB.
    #[arg(long, value_name = "SIZE", value_parser = memory)]
    pub memory: Option<String>,
    /// GPUs, or a fraction of one.
    #[arg(long)]
    pub gpu: Option<String>,
    /// Any other resource.
    #[arg(long, value_name = "NAME=AMOUNT", value_parser = pair)]
    pub resource: Vec<(String, String)>,
    /// Start this many processes together, as a gang.
    #[arg(long, value_name = "N")]
    pub replicas: Option<u32>,
    /// How often to retry a failure.
    #[arg(long, value_name = "N")]
    pub retries: Option<u32>,
    /// The limit on each attempt, such as 90s or 1h30m. It lets the job use gaps in the schedule.
    #[arg(long, value_name = "DURATION", value_parser = units::seconds::<u64>)]
    pub timeout: Option<u64>,
    /// The limit on the whole job, with its waits and retries.
    #[arg(long, value_name = "DURATION", value_parser = units::seconds::<u64>)]
    pub deadline: Option<u64>,
    /// An environment variable.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    pub env: Vec<(String, String)>,
    /// A local file or folder to copy into the job's folder. A program such as ./run.sh needs none.
    #[arg(short, long, value_name = "PATH")]
    pub input: Vec<String>,
    /// Files that the job must leave for `download`. [default: on a worker, any new ones]
    #[arg(long, value_name = "GLOB")]
    pub outputs: Vec<String>,
    /// The working directory: relative to the job's folder, or an absolute path on the node.
    #[arg(long, value_name = "DIR")]
    pub working_dir: Option<String>,
    /// One of the tenant's Secrets, as files in $QUORATE_SECRETS_DIR/NAME.
    #[arg(long, value_name = "NAME")]
    pub secret: Vec<String>,
    /// An environment variable from one of the tenant's Secrets.
    #[arg(long, value_name = "NAME=SECRET/KEY", value_parser = secret_variable)]
    pub secret_env: Vec<(String, Value)>,
    /// One of the tenant's volumes, at $QUORATE_VOLUMES_DIR/NAME.
    #[arg(long, value_name = "NAME")]
    pub volume: Vec<String>,
    /// Call this webhook at the end. WHEN is always, succeeded or failed.
    #[arg(long, value_name = "NAME[:WHEN]", value_parser = webhook)]
    pub webhook: Vec<Value>,
    /// A label that the node must have.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub selector: Vec<(String, String)>,
    /// Tolerate the taints with this key.
    #[arg(long, value_name = "KEY")]
    pub tolerate: Vec<String>,
    /// The program and its arguments. No shell is involved, and standard input is empty.
    #[arg(last = true)]
    pub command: Vec<String>,
}

pub(super) fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(name, value)| (name.into(), value.into()))
        .ok_or("write NAME=VALUE")
}

/// A size, or one of the other Kubernetes quantities that the schedulers take, such as 0 or 1e9.
fn memory(text: &str) -> Result<String, String> {
    match units::size(text) {
        Ok(bytes) => Ok(bytes.to_string()),
        Err(_) if text.parse::<f64>().is_ok() => Ok(text.into()),
        Err(error) => Err(error),
    }
}

fn predecessor(text: &str) -> Result<Value, &'static str> {
    let (id, when) = text.split_once(':').unwrap_or((text, "succeeded"));
    match (id.parse::<u64>(), when) {
        (Ok(id), "succeeded" | "failed" | "always") => Ok(json!({ "id": id, "when": when })),
        _ => Err("write an ID, such as 12, 12:failed or 12:always"),
    }
}

fn secret_variable(text: &str) -> Result<(String, Value), &'static str> {
    let parts = text
        .split_once('=')
        .and_then(|(name, rest)| Some((name, rest.split_once('/')?)));
    let (name, (secret, key)) = parts.ok_or("write NAME=SECRET/KEY")?;
    Ok((name.into(), json!({ "secret": secret, "key": key })))
}

fn webhook(text: &str) -> Result<Value, &'static str> {
    match text.split_once(':').unwrap_or((text, "always")) {
        (name, when @ ("always" | "succeeded" | "failed")) => {
            Ok(json!({ "name": name, "when": when }))
        }
        _ => Err("write NAME, NAME:succeeded or NAME:failed"),
    }
}

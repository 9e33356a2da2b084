//! The arguments of `quorate jobs`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use quorate_kind_clients::job_queue::Target;

#[derive(Debug, Args)]
pub(crate) struct JobsArgs {
    #[command(subcommand)]
    pub(super) command: JobsCommand,
    #[command(flatten)]
    pub(super) target: Target,
    /// The output format. csv applies to `usage` and `audit`.
    #[arg(short, long, global = true, value_enum, default_value_t)]
    pub(super) output: Format,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    #[default]
    Text,
    Json,
    Csv,
}

#[derive(Debug, Subcommand)]
pub(super) enum JobsCommand {
    /// Submits a job or a workflow, follows it, and exits with its exit code.
    Submit(Box<SubmitArgs>),
    /// Lists jobs, or shows one job or workflow.
    Get {
        /// The ID of a job or a workflow.
        id: Option<u64>,
        /// List workflows instead.
        #[arg(long, conflicts_with = "id")]
        workflows: bool,
        /// List only this state, such as Pending.
        #[arg(long, conflicts_with = "id")]
        state: Option<String>,
        /// How many of the newest to list.
        #[arg(long, default_value_t = 50, conflicts_with = "id")]
        limit: usize,
    },
    /// Prints a job's log.
    Logs {
        /// The job's ID.
        id: u64,
        /// Keep printing until the job has finished.
        #[arg(short, long)]
        follow: bool,
    },
    /// Follows a job or a workflow as `submit` does.
    Wait(Id),
    /// Says what blocks a job, its position, and its expected start.
    Explain(Id),
    /// Cancels a job or a workflow.
    Cancel(Id),
    /// Stops a job or a workflow until it is resumed.
    Suspend(Id),
    /// Resumes a suspended job or workflow.
    Resume(Id),
    /// Runs a failed job again, or a workflow from its failed tasks.
    Rerun(Id),
    /// Lists cron jobs. `submit --cron` creates one.
    Crons {
        /// Delete this cron job.
        #[arg(long, value_name = "NAME")]
        delete: Option<String>,
    },
    /// Shows the use of queues and nodes.
    Top,
    /// Prints metered usage by queue.
    Usage {
        /// Print a record for each attempt.
        #[arg(long)]
        records: bool,
    },
    /// Prints the audit log.
    Audit,
}

#[derive(Debug, Args)]
pub(super) struct Id {
    /// The ID that `submit` printed.
    pub id: u64,
}

#[derive(Debug, Args)]
pub(super) struct SubmitArgs {
    /// A job, or a workflow with `tasks`, in YAML or JSON. `-` is standard input.
    #[arg(short, long, value_name = "FILE", conflicts_with = "JobFlags", required_unless_present_any = ["command", "image"])]
    pub file: Option<PathBuf>,
    /// Add the file's tasks to this running workflow.
    #[arg(long, value_name = "ID", requires = "file", conflicts_with_all = ["cron", "idempotency_key", "JobFlags"])]
    pub workflow: Option<u64>,
    /// Print the ID and return at once.
    #[arg(short, long)]
    pub detach: bool,
    /// A repeated submission with this key returns the first one's job.
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
    /// Create or replace a cron job with this schedule, in UTC. The job needs a name.
    #[arg(long, value_name = "SCHEDULE", conflicts_with = "idempotency_key")]
    pub cron: Option<String>,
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
    /// Memory, such as 1Gi.
    #[arg(long)]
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
    /// The limit on each attempt. It lets the job backfill.
    #[arg(long, value_name = "SECONDS")]
    pub timeout: Option<u64>,
    /// The limit on the whole job, with its waits and retries.
    #[arg(long, value_name = "SECONDS")]
    pub deadline: Option<u64>,
    /// An environment variable.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    pub env: Vec<(String, String)>,
    /// A label that the node must have.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub selector: Vec<(String, String)>,
    /// Tolerate the taints with this key.
    #[arg(long, value_name = "KEY")]
    pub tolerate: Vec<String>,
    /// The program and its arguments. No shell is involved.
    #[arg(last = true)]
    pub command: Vec<String>,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(name, value)| (name.into(), value.into()))
        .ok_or("write NAME=VALUE")
}

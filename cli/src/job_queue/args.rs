//! The arguments of `quorate jobs`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use quorate_kind_clients::job_queue::Target;

use super::submit_args::{SubmitArgs, pair};

#[derive(Debug, Args)]
pub(crate) struct JobsArgs {
    #[command(subcommand)]
    pub(super) command: JobsCommand,
    #[command(flatten)]
    pub(super) target: Target,
    /// The output format. csv applies to `usage`, `chargeback` and `audit`.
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
        /// List only the jobs of this workflow.
        #[arg(long, value_name = "ID", conflicts_with_all = ["id", "workflows"])]
        workflow: Option<u64>,
        /// List only this state, such as Pending.
        #[arg(long, conflicts_with = "id")]
        state: Option<String>,
        /// List only names that contain this text.
        #[arg(long, value_name = "TEXT", conflicts_with = "id")]
        name: Option<String>,
        /// How many of the newest to list.
        #[arg(long, default_value_t = 50, conflicts_with = "id")]
        limit: usize,
    },
    /// Prints the end of a job's log, or of each job of a workflow.
    Logs(LogsArgs),
    /// Downloads the output files of a job's last attempt, or of each job of a workflow.
    Download {
        #[command(flatten)]
        selection: JobSelection,
        /// The folder. Files of the same name are replaced. [default: job-ID]
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
    },
    /// Follows a job or a workflow as `submit` does.
    Wait(Id),
    /// Says what blocks a job, its position, and its expected start.
    Explain(Id),
    /// Cancels jobs or workflows together, so that none of them starts because another has ended.
    Cancel {
        /// The IDs that `submit` printed.
        #[arg(required_unless_present = "backfill", value_name = "ID")]
        ids: Vec<u64>,
        /// Cancel the unfinished runs of this cron job's backfills. Its scheduled runs continue.
        #[arg(long, value_name = "NAME", conflicts_with = "ids")]
        backfill: Option<String>,
    },
    /// Stops jobs, workflows or queued Kubernetes Jobs until they are resumed.
    Suspend(Ids),
    /// Resumes suspended jobs or workflows.
    Resume(Ids),
    /// Runs failed jobs again, or workflows from their failed tasks.
    Rerun {
        #[command(flatten)]
        ids: Ids,
        /// Run this task again, even if it succeeded, and every task downstream of it.
        #[arg(long, value_name = "TASK")]
        from: Option<String>,
    },
    /// Lists cron jobs. `submit --cron` creates one.
    Crons {
        /// Delete this cron job.
        #[arg(long, value_name = "NAME")]
        delete: Option<String>,
    },
    /// Stops a cron job's schedule. Its current run continues.
    PauseCron(CronName),
    /// Resumes a cron job's schedule.
    ResumeCron(CronName),
    /// Runs a cron job now, and follows the run as `submit` does.
    Trigger {
        #[command(flatten)]
        cron: CronName,
        /// Set a parameter for this run.
        #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
        param: Vec<(String, String)>,
        /// Print the ID and return at once.
        #[arg(short, long)]
        detach: bool,
        /// A repeated trigger with this key returns the first one's run.
        #[arg(long, value_name = "KEY")]
        idempotency_key: Option<String>,
    },
    /// Runs a cron job for each scheduled time of a past period, oldest first.
    Backfill(BackfillArgs),
    /// Shows the use of queues, and the use and health of nodes.
    Top,
    /// Keeps new jobs off a worker. Needs the administrator's token.
    Cordon(NodeName),
    /// Lets a worker take jobs again. Needs the administrator's token.
    Uncordon(NodeName),
    /// Cordons a worker, and waits until no job runs on it. Needs the administrator's token.
    Drain {
        #[command(flatten)]
        node: NodeName,
        /// Requeue the jobs that still run after this time. [default: scheduling.drainTimeoutSeconds]
        #[arg(long, value_name = "DURATION", value_parser = crate::units::seconds::<u64>)]
        timeout: Option<u64>,
        /// Return at once.
        #[arg(short, long)]
        detach: bool,
    },
    /// Prints hours and cost by tenant, month, queue and resource.
    Chargeback {
        /// Only this month, in UTC.
        #[arg(long, value_name = "YYYY-MM")]
        month: Option<String>,
    },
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
pub(super) struct BackfillArgs {
    #[command(flatten)]
    pub cron: CronName,
    /// The first date or time that `timeParameters` get, such as 2027-01-01 or 2027-01-01T06:00.
    #[arg(long, value_name = "DATE")]
    pub from: String,
    /// The last one. A date includes its whole day.
    #[arg(long, value_name = "DATE")]
    pub to: String,
    /// The most runs at once. More than 1 needs `concurrencyPolicy: Allow`.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub parallelism: usize,
    /// Set another parameter for all runs.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    pub param: Vec<(String, String)>,
    /// Print the IDs and return at once.
    #[arg(short, long)]
    pub detach: bool,
    /// A repeated backfill with this key returns the first one's runs.
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct Id {
    /// The ID that `submit` printed.
    pub id: u64,
}

#[derive(Debug, Args)]
pub(super) struct Ids {
    /// The IDs that `submit` printed.
    #[arg(required = true, value_name = "ID")]
    pub ids: Vec<u64>,
}

#[derive(Debug, Args)]
pub(super) struct CronName {
    /// The cron job's name.
    pub name: String,
}

#[derive(Debug, Args)]
pub(super) struct NodeName {
    /// The worker's name, as `top` shows it.
    pub node: String,
}

#[derive(Debug, Args)]
pub(super) struct JobSelection {
    /// The ID of a job or a workflow.
    pub id: u64,
    /// Only this task of the workflow.
    #[arg(long, value_name = "NAME")]
    pub task: Option<String>,
    /// This attempt, from 1.
    #[arg(long, value_name = "N")]
    pub attempt: Option<u32>,
    /// Only this rank of a gang, from 0.
    #[arg(long, value_name = "N")]
    pub rank: Option<u32>,
}

#[derive(Debug, Args)]
pub(super) struct LogsArgs {
    #[command(flatten)]
    pub selection: JobSelection,
    /// Keep printing until the job has finished.
    #[arg(short, long)]
    pub follow: bool,
    /// Print the last attempt's complete standard output instead.
    #[arg(long)]
    pub stdout: bool,
    /// Print the last attempt's complete standard error instead.
    #[arg(long)]
    pub stderr: bool,
}

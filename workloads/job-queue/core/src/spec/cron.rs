//! The spec of a cron job.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::job::{JobSpec, is_default};
use super::schedule::Schedule;
use super::task::parse_field;
use super::workflow::{Parameters, WorkflowSpec, check_parameters};
use crate::error::{Error, Result, require};
use crate::scheduler::Millis;

/// A job or a workflow that is submitted on a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(example = json!({ "schedule": "*/5 * * * *", "job": { "command": ["echo", "hello"] } }))]
pub struct CronSpec {
    /// A cron expression, or `@every 1h30m`. With six fields, the first is the second.
    #[schema(example = "*/5 * * * *")]
    pub schedule: String,
    /// The IANA time zone of the schedule and of `timeParameters`. The default is UTC.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schema(example = "Europe/Berlin")]
    pub time_zone: Option<String>,
    /// What happens if the previous run has not finished.
    #[serde(default)]
    pub concurrency_policy: ConcurrencyPolicy,
    /// Whether it runs only when triggered. An update without this field leaves it unchanged.
    #[serde(default, skip_serializing_if = "is_default")]
    pub paused: Option<bool>,
    /// Parameters that hold the scheduled time, as `strftime` formats such as `%Y-%m-%d`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub time_parameters: BTreeMap<String, String>,
    /// Shifts the time in `timeParameters`. With `-1d`, a run gets the previous day.
    #[serde(default, skip_serializing_if = "is_default")]
    pub time_offset: Option<String>,
    /// The job, unless there is a workflow.
    #[serde(default, skip_serializing_if = "is_default")]
    pub job: Option<JobSpec>,
    /// The workflow, unless there is a job.
    // It is stored as written: a serialised task omits a `retries: 0` that overrides a default.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schema(value_type = Option<WorkflowSpec>)]
    pub workflow: Option<Value>,
}

/// As in a Kubernetes CronJob.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum ConcurrencyPolicy {
    /// The run is skipped.
    #[default]
    Forbid,
    /// Both runs proceed.
    Allow,
}

/// A run of a cron job outside its schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Trigger {
    /// Overrides the workflow's `parameters` and the cron job's `timeParameters`.
    pub parameters: BTreeMap<String, String>,
}

/// The runs of a cron job for a past period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Backfill {
    /// The first date or time that `timeParameters` hold, in the cron job's time zone.
    #[schema(example = "2026-01-01")]
    pub from: String,
    /// The last one. A date includes its whole day.
    #[schema(example = "2026-01-07")]
    pub to: String,
    /// The most runs at once. The default is 1.
    pub parallelism: Option<usize>,
    /// Overrides the workflow's `parameters`.
    #[serde(default)]
    pub parameters: BTreeMap<String, String>,
}

impl CronSpec {
    pub(crate) fn parse_schedule(&self) -> Result<Schedule> {
        let schedule = Schedule::parse(&self.schedule, self.time_zone.as_deref())?;
        require(
            !schedule.is_interval() || self.time_zone.is_none() || !self.time_parameters.is_empty(),
            "timeZone",
            "has no effect on @every; use a cron expression",
        )?;
        let Some(offset) = &self.time_offset else {
            return Ok(schedule);
        };
        require(
            !self.time_parameters.is_empty(),
            "timeOffset",
            "has no effect without timeParameters",
        )?;
        schedule.with_offset(offset)
    }

    pub(crate) fn parse_workflow(&self) -> Result<Option<WorkflowSpec>> {
        require(
            self.job.is_some() != self.workflow.is_some(),
            "job",
            "set either job or workflow",
        )?;
        self.workflow
            .as_ref()
            .map(|it| parse_field("workflow", it))
            .transpose()
    }

    /// The values of `timeParameters` for a run at this time.
    pub(crate) fn parameters_at(&self, at: Millis) -> Result<Parameters> {
        let (schedule, mut parameters) = (self.parse_schedule()?, self.time_parameters.clone());
        check_parameters("timeParameters", &parameters)?;
        for (name, value) in &mut parameters {
            *value = schedule.format(value, at).map_err(|error| {
                Error::invalid(
                    &format!("timeParameters.{name}"),
                    format!("must be a format such as %Y-%m-%d: {error}"),
                )
            })?;
        }
        check_parameters("timeParameters", &parameters)?;
        Ok(parameters)
    }

    /// The digests of the archives that its runs need.
    pub(crate) fn input_archives(&self) -> Vec<&str> {
        let jobs = self.workflow.iter().flat_map(|workflow| {
            let tasks = workflow["tasks"].as_array().into_iter().flatten();
            tasks.chain([&workflow["defaults"]])
        });
        jobs.filter_map(|job| job["inputArchive"].as_str())
            .chain(self.job.as_ref().and_then(|it| it.input_archive.as_deref()))
            .collect()
    }
}

//! The spec of a cron job.

use chrono::DateTime;
use croner::Cron;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::job::JobSpec;
use crate::error::{Error, Result, require};
use crate::scheduler::Millis;

const MAX_SCHEDULE_BYTES: usize = 256;

/// A job that is submitted on a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CronSpec {
    /// A cron expression in UTC. With six fields, the first is the second.
    #[schema(example = "*/5 * * * *")]
    pub schedule: String,
    /// What happens if the previous job has not finished.
    #[serde(default)]
    pub concurrency_policy: ConcurrencyPolicy,
    /// The job.
    pub job: JobSpec,
}

/// As in a Kubernetes CronJob.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum ConcurrencyPolicy {
    /// The run is skipped.
    #[default]
    Forbid,
    /// Both jobs run.
    Allow,
}

impl CronSpec {
    /// The first scheduled time after `now`.
    pub(crate) fn next_after(&self, now: Millis) -> Result<Millis> {
        require(
            self.schedule.len() <= MAX_SCHEDULE_BYTES && self.schedule.is_ascii(),
            "schedule",
            format_args!("must be at most {MAX_SCHEDULE_BYTES} ASCII characters"),
        )?;
        let cron: Cron = self.schedule.parse().map_err(|error| {
            Error::invalid(
                "schedule",
                format!("must be a cron expression such as \"*/5 * * * *\": {error}"),
            )
        })?;
        let now = DateTime::from_timestamp((now / 1000).cast_signed(), 0).unwrap_or_default();
        let next = cron
            .find_next_occurrence(&now, false)
            .map_err(|_| Error::invalid("schedule", "matches no future time"))?;
        Ok(next.timestamp_millis().unsigned_abs())
    }
}

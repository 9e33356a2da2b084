//! The result of the final `read` of a job queue. Timestamps have a fixed width, so they compare as
//! text.

use std::collections::BTreeMap;

use quorate_history::Value;
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FinalState {
    pub jobs: Vec<Job>,
    /// The usage records, oldest first.
    pub attempts: Vec<Attempt>,
    /// The most processes that the tenant's quota admits at once.
    pub max_processes: Option<i64>,
    /// The resources that the tenant still holds.
    pub used: Option<BTreeMap<String, Value>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Job {
    pub id: u64,
    /// The key of its `submit`.
    pub submission: String,
    /// It depends on the submission's jobs of lower stages.
    pub stage: u32,
    pub state: String,
    /// The number of its last attempt.
    pub attempt: u64,
    pub replicas: Option<u32>,
    pub finished_at: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Attempt {
    pub job: u64,
    pub attempt: u64,
    pub started_at: String,
    pub finished_at: String,
}

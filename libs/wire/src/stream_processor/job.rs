//! The job, which the operator sends to the coordinator. A change to it restarts no member.

use serde::{Deserialize, Serialize};

use super::CHECKPOINT_INTERVAL_MS;
use crate::MemberRequest;

/// The maximum size of a script.
pub const MAX_SQL_BYTES: usize = 256 << 10;

/// `POST /admin/job`, sent to the metadata group's leader until [`super::JobStatus::generation`]
/// confirms it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Job {
    /// The resource's generation. Requests from older generations are ignored.
    pub generation: u64,
    /// Number of members. Those with a lower ordinal stay, and the others are drained.
    pub replicas: u32,
    /// The script.
    pub sql: String,
    /// The brokers of tables that name none, separated by commas.
    pub bootstrap_servers: Option<String>,
    /// The schema registry of Avro tables that name none.
    pub registry_url: Option<String>,
    /// The delivery guarantee of the sinks.
    pub guarantee: Guarantee,
    /// The time between the starts of two checkpoints.
    pub checkpoint_interval_ms: u64,
    /// Number of other members that keep a copy of each key group's state.
    pub standby_copies: u32,
    /// How long state that no watermark bounds is kept after its last update. `None` is forever.
    pub state_ttl_ms: Option<u64>,
    /// The topic for late and undecodable records. Without it, an undecodable one pauses the job.
    pub dead_letter_topic: Option<String>,
    /// A change to a value that is not empty discards all state and source offsets.
    pub reset: String,
}

/// A delivery guarantee.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Guarantee {
    /// Output is published in a transaction once its checkpoint is complete.
    #[default]
    ExactlyOnce,
    /// Output is published at once, and may repeat after a failure.
    AtLeastOnce,
}

impl Job {
    /// The request's name in events and metrics.
    pub const NAME: &'static str = "Job";
}

impl Default for Job {
    fn default() -> Self {
        Self {
            generation: 0,
            replicas: 1,
            sql: String::new(),
            bootstrap_servers: None,
            registry_url: None,
            guarantee: Guarantee::default(),
            checkpoint_interval_ms: CHECKPOINT_INTERVAL_MS.default.unsigned_abs(),
            standby_copies: 0,
            state_ttl_ms: None,
            dead_letter_topic: None,
            reset: String::new(),
        }
    }
}

impl From<Job> for MemberRequest {
    fn from(body: Job) -> Self {
        Self::new(Job::NAME, "job", &body)
    }
}

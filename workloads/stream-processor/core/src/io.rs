//! The inputs and effects of a [`crate::Worker`].
//!
//! ```text
//! let mut worker = Worker::new(config, state_store);
//! loop {
//!     worker.step(input, now);            // for each available input
//!     worker.poll(now, &mut effects)?;    // a bounded amount of work
//!     // Execute the effects. Wait for an input, or until worker.deadline().
//! }
//! ```

use std::time::Duration;

use bytes::Bytes;
use quorate_kafka_client::{Call, Reply};
use quorate_stream_processor_operators::Change;
use quorate_stream_processor_operators::formats::{SchemaRequest, SchemaResponse};
use quorate_stream_sql::{Field, Row};
use quorate_wire::RecoveryProgress;
use quorate_wire::RefusalCause;
use quorate_wire::stream_processor::{CheckpointStatus, JobStatus};

use crate::checkpoint::savepoint::Savepoint;
use crate::connectors::ConnectorStatus;
use crate::group_set::GroupSet;
use crate::message::Report;
use crate::task::{Task, TaskResult};

/// The member's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct Now {
    /// For timeouts.
    pub monotonic: Duration,
    /// For processing time.
    pub unix_ms: i64,
}

/// An input of a worker.
pub enum Input {
    /// A message from a worker or a coordinator.
    Message(Bytes),
    /// The result of [`Effect::Kafka`].
    Kafka(Reply),
    /// The result of [`Effect::Schema`].
    Schema(SchemaResponse),
    /// The result of [`Effect::Task`].
    Done(TaskResult),
    /// A client's request with a unique ID. It gets exactly one [`Effect::Response`].
    Request(u64, Request),
    /// Hand all key groups over, until [`WorkerStatus::is_drained`].
    Drain,
}

/// An effect of a worker.
pub enum Effect {
    /// Deliver an [`Input::Message`] to the named other member. It may be lost or reordered.
    Send(String, Bytes),
    /// Pass [`crate::coordinator::Event::Report`] to this member's coordinator. It may be dropped.
    Report(Box<Report>),
    /// Send a request to a broker.
    Kafka(Call),
    /// Send a request to a schema registry.
    Schema(SchemaRequest),
    /// Call [`Task::run`] on another thread. One task must not wait for another.
    Task(Task),
    /// Answer the request with this ID.
    Response(u64, Result<Response, RequestError>),
    /// The output of the sink with this node index, if [`Config::capture_sinks`] is set.
    Rows(usize, Vec<Change>),
    /// Log or count an event.
    Notice(Notice),
}

/// An event for logs and metrics.
#[derive(Clone, Debug)]
pub enum Notice {
    /// The worker has loaded its key groups for a new attempt.
    Restored {
        attempt: u64,
        /// The checkpoint.
        epoch: u64,
        /// The time since the worker learned of the attempt.
        duration: Duration,
    },
    /// Key groups have moved to this worker.
    Moved {
        /// Their number.
        groups: u32,
        /// The time from the barrier until they ran here.
        pause: Duration,
    },
    /// An operation failed, and is retried.
    Warning(String),
}

/// A request that any member serves.
#[derive(Clone, Debug)]
pub enum Request {
    /// Reads a key's current state, which a failure may still roll back.
    Lookup {
        /// The ID of a stateful node.
        node: String,
        /// The text of each key column.
        key: Vec<String>,
        /// The maximum number of rows.
        limit: u32,
    },
    /// Takes a checkpoint.
    Checkpoint,
    /// Takes a checkpoint if the job runs, and keeps the files of the newest one.
    Savepoint,
    /// Spreads the key groups over all members now, including those that failed recently.
    Rebalance,
    /// Forgets the watermarks that are later than a time, and keeps the state.
    LowerWatermark {
        /// In Unix milliseconds.
        after_ms: i64,
    },
}

/// The result of a [`Request`].
#[derive(Debug)]
pub enum Response {
    /// The columns and rows of a key's state.
    Lookup(Vec<Field>, Vec<Row>),
    /// The completed checkpoint.
    Checkpoint(CheckpointStatus),
    /// A checkpoint whose files are kept until this value is dropped.
    Savepoint(Savepoint),
    /// Number of key groups that are moving.
    Rebalance(u32),
    /// The job's watermark once the lowering is durable. `None` until the partitions have new ones.
    LowerWatermark(Option<i64>),
}

/// Why a [`Request`] failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The node does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request is malformed.
    #[error("{0}")]
    Invalid(String),
    /// The request cannot succeed until the user acts.
    #[error("{0}")]
    Conflict(String),
    /// The request may succeed later.
    #[error("{0}")]
    Unavailable(String),
}

impl RequestError {
    /// Classifies the error for the member's count of refusals.
    pub fn cause(&self) -> Option<RefusalCause> {
        match self {
            Self::NotFound(_) => None,
            Self::Invalid(_) | Self::Conflict(_) => Some(RefusalCause::Invalid),
            Self::Unavailable(_) => Some(RefusalCause::Unavailable),
        }
    }
}

/// A worker's state, for status and metrics.
#[derive(Clone, Debug, Default)]
pub struct WorkerStatus {
    /// The coordinator's view of the job. `None` while no coordinator is reachable.
    pub job: Option<JobStatus>,
    /// Number of key groups that the worker runs.
    pub key_groups: u32,
    /// Those key groups.
    pub owned: GroupSet,
    /// Number of other key groups that it keeps up to date.
    pub standby_key_groups: u32,
    /// Whether it was asked to drain, and has nothing left that it can hand over.
    pub is_drained: bool,
    /// Whether backpressure has stopped its sources.
    pub is_backpressured: bool,
    /// The size of the state changes since the last barrier.
    pub buffered_bytes: usize,
    /// Its sources and sinks. Counters cover the life of the process.
    pub connectors: ConnectorStatus,
    /// The nodes of the plan, in its order. Empty between attempts.
    pub nodes: Vec<NodeStatus>,
    /// Its checkpoint files, over the life of the process.
    pub transfers: Transfers,
    /// The work on checkpoint files that recovery waits for.
    pub recovery: Vec<RecoveryProgress>,
    /// Why it has been unable to delete old checkpoint files for a while.
    pub cleanup_error: Option<String>,
}

/// What a worker has written to checkpoint files and loaded from them. Copies count once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transfers {
    /// The changes of its epochs.
    pub delta_bytes: u64,
    /// The deltas that replaced others.
    pub merged_bytes: u64,
    /// The new bases.
    pub base_bytes: u64,
    /// The files that it has read into its local state.
    pub loaded_bytes: u64,
    /// The key groups that it has loaded from their base on.
    pub loaded_key_groups: u64,
}

/// One node of the plan on one worker.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeStatus {
    /// The rows that it has emitted in this attempt. For a sink, the rows that it has received.
    pub rows: u64,
    /// Its output watermark. `None` before the first, and after the end of its input.
    pub watermark_ms: Option<i64>,
    /// The slot of its state in the local store, if it keeps state.
    pub slot: Option<u32>,
}

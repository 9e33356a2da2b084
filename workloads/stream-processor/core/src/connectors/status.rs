//! What the connectors report to their worker.

use std::fmt;

use quorate_wire::MemberProblem;
use quorate_wire::stream_processor::{BAD_RECORD, CONNECTOR_FAILED, OUTPUT_AHEAD};

/// Why the job cannot continue. Each variant holds the message for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Halt {
    /// A source stands before a record that it cannot decode.
    Undecodable(String),
    /// A row has been read, but cannot be evaluated or encoded.
    Failed(String),
    /// A source topic was deleted and created again, so the stored offsets are meaningless.
    TopicReplaced(String),
    /// Published output is ahead of the restored checkpoint.
    OutputAhead(String),
}

impl Halt {
    /// Whether a checkpoint would still be consistent, and so may publish the earlier rows.
    pub fn allows_checkpoints(&self) -> bool {
        matches!(self, Self::Undecodable(_))
    }

    /// The entry for the job's status.
    pub fn problem(&self) -> MemberProblem {
        let (code, message) = match self {
            Self::Undecodable(message) | Self::Failed(message) => (BAD_RECORD, message),
            Self::TopicReplaced(message) => (CONNECTOR_FAILED, message),
            Self::OutputAhead(message) => (OUTPUT_AHEAD, message),
        };
        MemberProblem {
            code: code.into(),
            message: message.clone(),
        }
    }
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.problem().message)
    }
}

/// One worker's figures. Counters start at zero in each attempt.
#[derive(Clone, Debug, Default)]
pub struct ConnectorStatus {
    /// Rows that the sources have emitted.
    pub records_in: u64,
    /// Rows that the sinks have received.
    pub records_out: u64,
    /// Rows that arrived after the watermark had passed them.
    pub late_records: u64,
    /// Records that could not be read, decoded, evaluated or encoded.
    pub undecodable_records: u64,
    /// Those of them that a source has skipped. They are not among `records_in`.
    pub skipped_records: u64,
    /// Those of them that a later node has skipped, because it failed on their row.
    pub skipped_rows: u64,
    /// Offsets of this worker's partitions that have not been read.
    pub lag_records: u64,
    /// The lowest watermark of a partition that is not idle, and its `TOPIC/PARTITION`.
    pub watermark: Option<(i64, String)>,
    /// The same for the highest idle partition, which sets the watermark once all are idle.
    pub idle_watermark: Option<(i64, String)>,
    /// The highest watermark of a partition that is ahead of the clock, and the record that set it.
    pub future_watermark: Option<(i64, String)>,
    /// The timestamp of the oldest record at which a partition with a backlog stands.
    pub oldest_unread_ms: Option<i64>,
    /// When the oldest unpublished output reached this worker.
    pub oldest_unpublished_ms: Option<i64>,
    /// Failures of brokers and registries that have outlasted an ordinary failover.
    pub errors: Vec<String>,
    /// A source topic that does not exist. That is no outage: a job may be deployed before its topic.
    pub awaited_topic: Option<String>,
    /// The message about an upsert sink whose topic is not compacted.
    pub uncompacted_sink: Option<String>,
}

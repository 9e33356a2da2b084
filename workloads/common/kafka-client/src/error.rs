//! The client's errors, and which of them a retry can fix.

use quorate_kafka::ErrorCode;

/// The codes of a leader or coordinator that has moved, or is not ready yet.
const RETRIABLE: [ErrorCode; 15] = [
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode::NOT_CONTROLLER,
    ErrorCode::CONCURRENT_TRANSACTIONS,
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::FENCED_LEADER_EPOCH,
    ErrorCode::UNKNOWN_LEADER_EPOCH,
    ErrorCode::OFFSET_NOT_AVAILABLE,
];

/// Why an operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No broker responded. The request may still take effect.
    #[error("{0}")]
    Unavailable(String),
    /// A retry cannot help, as with a wrong password or a malformed response.
    #[error("{0}")]
    Fatal(String),
    /// The broker returned an error code.
    #[error("{subject}: {code}")]
    Broker {
        /// The topic, partition, group or transaction.
        subject: String,
        code: ErrorCode,
    },
}

/// The result of an operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Whether the operation may succeed with fresh metadata.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Unavailable(_) => true,
            Self::Fatal(_) => false,
            Self::Broker { code, .. } => is_retriable(*code),
        }
    }

    /// Whether the broker returned this code.
    pub fn has_code(&self, expected: ErrorCode) -> bool {
        matches!(self, Self::Broker { code, .. } if *code == expected)
    }
}

/// Whether a request that got this code may succeed with fresh metadata.
pub fn is_retriable(code: ErrorCode) -> bool {
    RETRIABLE.contains(&code)
}

pub(crate) fn check(code: ErrorCode, kind: &str, name: &str) -> Result<()> {
    if code == ErrorCode::NONE {
        return Ok(());
    }
    let subject = format!("{kind} {name}");
    Err(Error::Broker { subject, code })
}

pub(crate) fn check_partition(code: ErrorCode, topic: &str, index: i32) -> Result<()> {
    if code == ErrorCode::NONE {
        return Ok(());
    }
    check(code, &format!("partition {index} of"), topic)
}

//! The errors of requests to the scheduler.

use quorate_wire::RefusalCause;

/// Why a request failed. Except for [`Error::OutcomeUnknown`], it had no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A field is invalid.
    #[error("{field}: {message}")]
    Invalid {
        /// The field's path.
        field: String,
        /// The cause and the fix.
        message: String,
    },
    /// The job could not start even on idle pools of maximum size.
    #[error("{0}")]
    Unschedulable(String),
    /// The request needs the administrator's token.
    #[error("{0}")]
    Forbidden(String),
    /// The object does not exist, or belongs to another tenant.
    #[error("{0} does not exist")]
    NotFound(String),
    /// The object's state does not allow the request.
    #[error("{0}")]
    Conflict(String),
    /// A tenant's limit is reached for now.
    #[error("{0}")]
    LimitReached(String),
    /// A queue of the scheduler is full.
    #[error("{0}")]
    Overloaded(String),
    /// The request adds work while the schedulers are below their free-space reserve.
    #[error("the schedulers' disks are full; free space on them, or enlarge the volumes")]
    DiskFull,
    /// This scheduler is not the active leader.
    #[error("this scheduler is not the leader")]
    NotLeader,
    /// The request may or may not have taken effect.
    #[error("the request was not confirmed in time, or the leader changed")]
    OutcomeUnknown,
}

/// The result of a request.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// Classifies the error for the member's count of refusals.
    pub fn cause(&self) -> Option<RefusalCause> {
        Some(match self {
            Self::NotFound(_) => return None,
            Self::Invalid { .. } | Self::Unschedulable(_) | Self::Conflict(_) => {
                RefusalCause::Invalid
            }
            Self::Forbidden(_) => RefusalCause::Denied,
            Self::LimitReached(_) => RefusalCause::Quota,
            Self::Overloaded(_) => RefusalCause::Overloaded,
            Self::DiskFull => RefusalCause::DiskFull,
            Self::NotLeader | Self::OutcomeUnknown => RefusalCause::Unavailable,
        })
    }

    pub(crate) fn invalid(field: &str, message: impl Into<String>) -> Self {
        Self::Invalid {
            field: field.into(),
            message: message.into(),
        }
    }

    /// Adds the path of the enclosing object.
    pub(crate) fn within(self, path: &str) -> Self {
        match self {
            Self::Invalid { field, message } => Self::Invalid {
                field: format!("{path}.{field}"),
                message,
            },
            Self::Unschedulable(message) => Self::Unschedulable(format!("{path}: {message}")),
            other => other,
        }
    }
}

/// Fails with [`Error::Invalid`] unless the condition holds.
pub(crate) fn require(condition: bool, field: &str, message: impl std::fmt::Display) -> Result<()> {
    condition
        .then_some(())
        .ok_or_else(|| Error::invalid(field, message.to_string()))
}

/// Runs a parser or a check that changes no state. Its panic fails with [`Error::Invalid`].
pub(crate) fn guard<T>(field: &str, parse: impl FnOnce() -> Result<T>) -> Result<T> {
    quorate_parser_guard::guard(parse).map_err(|panic| Error::invalid(field, panic.to_string()))?
}

//! The error of a call, and its sources.

use http::StatusCode;
use quorate_etcd_proto::EtcdError;
use quorate_grpc::unary::ReadError;
use quorate_multi_raft_core::{Refused, Reply};
use tonic::{Code, Status};

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A gRPC status other than OK.
#[derive(Clone, Debug)]
pub struct Error(pub Status);

impl Error {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self(Status::new(code, message))
    }

    /// An error for which etcd has no text.
    pub fn other(code: Code, message: impl std::fmt::Display) -> Self {
        Self::new(code, format!("quorate: {message}"))
    }

    pub fn is(&self, error: EtcdError) -> bool {
        self.0.message() == error.text()
    }

    /// The status in the JSON gateway and in the request metrics.
    pub fn http_status(&self) -> StatusCode {
        match self.0.code() {
            Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
                StatusCode::BAD_REQUEST
            }
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::DeadlineExceeded => StatusCode::REQUEST_TIMEOUT,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl From<EtcdError> for Error {
    fn from(error: EtcdError) -> Self {
        Self::new(error.code().into(), error.text())
    }
}

impl From<prost::DecodeError> for Error {
    fn from(error: prost::DecodeError) -> Self {
        Self::other(Code::InvalidArgument, error)
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::TooLong => EtcdError::RequestTooLarge.into(),
            ReadError::Failed(status) => Self(status),
        }
    }
}

/// Maps a reply that is not the expected success.
impl From<Reply> for Error {
    fn from(reply: Reply) -> Self {
        match reply {
            Reply::Refused(Refused::NoLeader { .. }) => EtcdError::NoLeader.into(),
            Reply::Refused(Refused::Busy(_)) => EtcdError::TooManyRequests.into(),
            Reply::Refused(Refused::ReadOnly) => EtcdError::NoSpace.into(),
            Reply::Refused(why @ Refused::TooNew { .. }) => Self::other(
                Code::Unavailable,
                format_args!("the etcd API starts once the upgrade of all members is final: {why}"),
            ),
            Reply::Refused(why) => Self::other(Code::Unavailable, why),
            _ => EtcdError::Timeout.into(),
        }
    }
}

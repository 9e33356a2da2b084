//! The error of a call, and its sources.

use http::StatusCode;
use quorate_etcd_proto::EtcdError;
use quorate_grpc::unary::ReadError;
use quorate_multi_raft::problems;
use quorate_multi_raft_core::{Refused, Reply};
use quorate_server_base::client_memory::Exhausted;
use quorate_server_base::http::refusal::cause_of_grpc_code;
use quorate_server_base::refusals::{self, Cause};
use tonic::{Code, Status};

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A gRPC status other than OK, and the refusal that it counts as.
#[derive(Clone, Debug)]
pub struct Error(pub Status, pub Option<Cause>);

impl Error {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        let error = Self::from(Status::new(code, message));
        match code {
            // Only the transport uses this code for a client's mistake.
            Code::Internal => error.caused_by(Cause::Internal),
            _ => error,
        }
    }

    /// Replaces the cause that the code implies.
    pub fn caused_by(self, cause: Cause) -> Self {
        Self(self.0, Some(cause))
    }

    /// Counts the refusal.
    pub fn record(&self) {
        if let Some(cause) = self.1 {
            refusals::record(cause, self.0.message());
        }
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

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        let cause = cause_of_grpc_code(status.code() as i32);
        Self(status, cause)
    }
}

impl From<EtcdError> for Error {
    fn from(error: EtcdError) -> Self {
        Self::new(error.code().into(), error.text()).caused_by(crate::refusals::cause(error))
    }
}

/// etcd's clients recognize overload by this text.
impl From<Exhausted> for Error {
    fn from(_: Exhausted) -> Self {
        // The budget has counted the refusal, with its remedy.
        Self(Self::from(EtcdError::TooManyRequests).0, None)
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
            ReadError::Failed(status) if status.code() == Code::ResourceExhausted => {
                EtcdError::TooManyRequests.into()
            }
            ReadError::Failed(status) => status.into(),
        }
    }
}

/// Maps a reply that is not the expected success.
impl From<Reply> for Error {
    fn from(reply: Reply) -> Self {
        let Reply::Refused(why) = reply else {
            return EtcdError::Timeout.into();
        };
        let error: Self = match &why {
            Refused::NoLeader { .. } => EtcdError::NoLeader.into(),
            Refused::Busy(_) => EtcdError::TooManyRequests.into(),
            Refused::ReadOnly => EtcdError::NoSpace.into(),
            _ => Self::other(Code::Unavailable, &why),
        };
        error.caused_by(problems::cause(&why))
    }
}

//! OpenAPI descriptions of the parameters and responses that have no serde type.
#![expect(dead_code, reason = "these types only describe the API")]

use quorate_server_base::http::base64::Base64;
use quorate_server_base::http::openapi::ProblemSchema;
use utoipa::{IntoParams, IntoResponses, ToSchema};

#[derive(IntoParams)]
#[into_params(parameter_in = Header, rename_all = "kebab-case")]
pub struct SessionHeaders {
    /// A session ID. With it, a retried write is applied once.
    #[param(nullable = false)]
    quorate_session: Option<String>,
    /// The write's sequence number in the session.
    #[param(nullable = false, minimum = 1)]
    quorate_seq: Option<u64>,
}

#[derive(IntoResponses)]
pub enum WriteErrors {
    /// The sequence number is too old.
    #[response(status = 409)]
    SequenceTooLow,
    /// The session has ended.
    #[response(status = 410)]
    SessionGone,
    /// A condition does not hold.
    #[response(status = 412)]
    ConditionFailed,
    /// A key is too long.
    #[response(status = 414)]
    KeyTooLong,
    /// Another request used the sequence number.
    #[response(status = 422)]
    SequenceReused,
}

/// One line of a watch: the changes of a revision, or the error that ends the watch.
#[derive(ToSchema)]
pub struct WatchLine {
    revision: Option<u64>,
    events: Option<Vec<WatchEvent>>,
    error: Option<ProblemSchema>,
}

#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
pub struct WatchEvent {
    r#type: EventType,
    key: Base64,
    value: Option<Base64>,
    create_revision: Option<u64>,
    version: Option<u64>,
}

#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum EventType {
    Put,
    Delete,
}

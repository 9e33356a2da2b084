//! The schema registry's errors, with the codes that Confluent's clients expect.

use ::http::StatusCode;
use axum::Json;
use axum::response::{IntoResponse, Response};
use serde_json::json;

/// An error code. Its first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    BadRequest = 400,
    Incompatible = 409,
    TooManyRequests = 429,
    Forbidden = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    LevelNotConfigured = 40408,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    NotPermitted = 42205,
    Referenced = 42206,
    InvalidSubject = 42208,
    Store = 50001,
}

/// An error response.
#[derive(Debug)]
pub struct Error {
    pub code: Code,
    message: String,
}

pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Code {
    pub fn with(self, message: impl ToString) -> Error {
        Error {
            code: self,
            message: message.to_string(),
        }
    }

    /// This error unless the condition holds.
    pub fn unless(self, holds: bool, message: &str) -> Result<()> {
        if holds {
            Ok(())
        } else {
            Err(self.with(message))
        }
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let code = self.code as u16;
        let status = StatusCode::from_u16(if code < 1000 { code } else { code / 100 })
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (
            status,
            Json(json!({ "error_code": code, "message": self.message })),
        )
            .into_response()
    }
}

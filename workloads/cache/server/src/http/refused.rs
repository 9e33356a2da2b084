//! Maps command errors, failed preconditions and redirects to HTTP responses.

use ::http::header::{LOCATION, WWW_AUTHENTICATE};
use ::http::{HeaderName, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use quorate_node::http::problem::Refusal;

use super::Api;
use crate::data::{Answer, NoRoom};

/// A migration commit or planned failover usually finishes within this time.
const SOON: std::time::Duration = std::time::Duration::from_secs(1);

/// Why a job ended early.
#[derive(Debug)]
pub enum Stop {
    /// A Redis error reply.
    Error(String),
    /// The precondition in this header failed.
    Failed(HeaderName),
    /// Anything else.
    Refused(Refusal),
}

impl From<NoRoom> for Stop {
    fn from(NoRoom(words): NoRoom) -> Self {
        Self::Error(words.to_owned())
    }
}

/// Turns an error reply into an `Err`.
pub fn checked(answer: Answer) -> Result<Answer, Stop> {
    match answer {
        Answer::Error(words) => Err(Stop::Error(words)),
        Answer::TooLarge => Err(Stop::Refused(Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "answer-too-large",
            "Answer too large",
            "The value exceeds limits.maxOutputBytes.",
        ))),
        answer => Ok(answer),
    }
}

/// An error response with an optional extra header.
#[derive(Debug)]
pub struct Refused {
    pub refusal: Refusal,
    pub header: Option<(HeaderName, String)>,
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        Self {
            refusal,
            header: None,
        }
    }
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let header = self.header.map(|header| [header]);
        (header, self.refusal).into_response()
    }
}

/// 404.
pub fn no_such_key() -> Refusal {
    let detail = "The key does not exist, or not any more.";
    Refusal::new(StatusCode::NOT_FOUND, "no-such-key", "No such key", detail)
}

/// 504: the write may or may not have been applied.
pub fn outcome_unknown() -> Refused {
    let detail = "The request was not acknowledged in time: a write may or may not have been applied. Read the key to find out.";
    let status = StatusCode::GATEWAY_TIMEOUT;
    Refusal::new(status, "outcome-unknown", "Outcome unknown", detail).into()
}

impl Api {
    /// Converts a job error to the response for this URI.
    pub(super) fn refused(&self, stop: Stop, uri: &Uri) -> Refused {
        match stop {
            Stop::Refused(refusal) => refusal.into(),
            Stop::Failed(header) => {
                let detail = format!(
                    "{header} does not hold. Nothing was changed. Read the key again before retrying."
                );
                let status = StatusCode::PRECONDITION_FAILED;
                let refusal = Refusal::new(status, "condition-failed", "Condition failed", detail);
                refusal.field(header.as_str()).into()
            }
            Stop::Error(words) => self.error(&words, uri),
        }
    }

    fn error(&self, words: &str, uri: &Uri) -> Refused {
        let (code, rest) = words.split_once(' ').unwrap_or((words, ""));
        let told = |status, kind, title| Refusal::new(status, kind, title, format!("{rest}."));
        match code {
            "MOVED" => self.moved(rest, uri),
            "NOAUTH" | "WRONGPASS" => Refused {
                refusal: told(StatusCode::UNAUTHORIZED, "no-password", "Password needed"),
                header: Some((WWW_AUTHENTICATE, "Basic realm=\"quorate\"".to_owned())),
            },
            "CLUSTERDOWN" | "LOADING" | "NOREPLICAS" | "TRYAGAIN" => told(
                StatusCode::SERVICE_UNAVAILABLE,
                "not-served",
                "Not served now",
            )
            .retry_after(SOON)
            .into(),
            "OOM" => told(StatusCode::INSUFFICIENT_STORAGE, "no-room", "No room").into(),
            "WRONGTYPE" => told(StatusCode::CONFLICT, "wrong-type", "Another kind of value").into(),
            _ => told(StatusCode::BAD_REQUEST, "bad-request", "Bad request").into(),
        }
    }

    /// Builds a redirect. `rest` is the slot and the RESP address from a MOVED error.
    fn moved(&self, rest: &str, uri: &Uri) -> Refused {
        let address = rest.split_once(' ').map_or("", |(_, address)| address);
        let host = address.rsplit_once(':').map_or("", |(host, _)| host);
        let host = match host.contains(':') {
            true => format!("[{host}]"),
            false => host.to_owned(),
        };
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let there = format!("{}://{host}:{}{path}", self.scheme, self.port);
        let detail =
            format!("Another member serves this key: {there} (`curl --location` follows it).");
        let status = StatusCode::TEMPORARY_REDIRECT;
        Refused {
            refusal: Refusal::new(status, "moved", "Moved", detail),
            header: Some((LOCATION, there)),
        }
    }
}

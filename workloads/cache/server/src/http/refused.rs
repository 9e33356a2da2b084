//! What is refused, as HTTP says it: the errors of commands, conditions that do not hold, and where to ask instead.

use ::http::header::{LOCATION, WWW_AUTHENTICATE};
use ::http::{HeaderName, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use quorate_node::http::problem::Refusal;

use super::Api;
use crate::data::{Answer, NoRoom};

/// Slots change hands, and primaries their office, within this.
const SOON: std::time::Duration = std::time::Duration::from_secs(1);

/// Why an errand ended early.
#[derive(Debug)]
pub enum Stop {
    /// A command's error, in Redis' words.
    Error(String),
    /// This header does not hold.
    Failed(HeaderName),
    /// Anything else.
    Refused(Refusal),
}

impl From<NoRoom> for Stop {
    fn from(NoRoom(words): NoRoom) -> Self {
        Self::Error(words.to_owned())
    }
}

/// An answer that is not an error.
pub fn checked(answer: Answer) -> Result<Answer, Stop> {
    match answer {
        Answer::Error(words) => Err(Stop::Error(words)),
        Answer::TooLarge => Err(Stop::Refused(Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "answer-too-large",
            "Answer too large",
            "The value is larger than limits.maxOutputBytes lets anybody take.",
        ))),
        answer => Ok(answer),
    }
}

/// A refusal, and a header of its own.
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

/// 504: a write may have been made.
pub fn outcome_unknown() -> Refused {
    let detail = "Nobody acknowledged it in time: a write may have been made, or be lost. Read the key to find out.";
    let status = StatusCode::GATEWAY_TIMEOUT;
    Refusal::new(status, "outcome-unknown", "Outcome unknown", detail).into()
}

impl Api {
    /// As it is told to a client that asked for this.
    pub(super) fn refused(&self, stop: Stop, uri: &Uri) -> Refused {
        match stop {
            Stop::Refused(refusal) => refusal.into(),
            Stop::Failed(header) => {
                let detail = format!(
                    "{header} does not hold. Nothing was changed. Read it again and decide anew."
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

    /// `rest` is a slot and the address of the member that speaks Redis' protocol there.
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
            format!("The key is another member's: {there} (`curl --location` goes there).");
        let status = StatusCode::TEMPORARY_REDIRECT;
        Refused {
            refusal: Refusal::new(status, "moved", "Moved", detail),
            header: Some((LOCATION, there)),
        }
    }
}

//! Maps the Raft group's replies to the statuses and errors of RaftCluster's HTTP API. All functions are pure.

use http::StatusCode;
use quorate_etcd_proto::EtcdError;
use quorate_multi_raft::problems::{read_timed_out, refused};
use quorate_multi_raft_core::{Outcome, Reply};
use quorate_raft_cluster_core::{CommandResponse, Failed, OpResponse, OperationResult, Verdict};
use quorate_server_base::http::problem::{ApiError, busy, internal};

use super::problems::{condition_failed, no_such_key, outcome_unknown, store_refused};

/// The kind of write request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteKind {
    /// PUT, with the header name of each condition.
    Put(Vec<&'static str>),
    /// DELETE, with the header name of each condition.
    Delete(Vec<&'static str>),
    Batch,
}

/// A successful write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteResult {
    /// 200, 201 or 204.
    pub status: StatusCode,
    pub revision: u64,
    /// The result of each operation.
    pub results: Vec<OperationResult>,
}

/// Maps the reply to a write.
pub fn of_write(
    kind: &WriteKind,
    reply: Reply,
    leader: Option<String>,
) -> Result<WriteResult, ApiError> {
    match reply {
        Reply::Outcome {
            outcome: Outcome::Response(bytes),
            ..
        } => {
            let (revision, verdict) = CommandResponse::from_bytes(&bytes)
                .map_err(|error| internal(format!("The response cannot be decoded: {error}.")))?;
            of_verdict(kind, revision, verdict)
        }
        Reply::Outcome { outcome, .. } => Err(of_session(outcome)),
        Reply::Refused(why) => Err(refused(why, leader)),
        // The other replies would be a bug, and say nothing about the write's outcome.
        Reply::Unknown
        | Reply::Ready
        | Reply::Stale { .. }
        | Reply::Done
        | Reply::Transferred(_) => Err(outcome_unknown()),
    }
}

/// Maps the reply to a step of an import. Returns the store's revision.
pub fn of_import(reply: Reply, leader: Option<String>) -> Result<u64, ApiError> {
    match reply {
        Reply::Outcome {
            outcome: Outcome::Response(bytes),
            ..
        } => {
            let response = OpResponse::from_bytes(bytes).map_err(|_| outcome_unknown())?;
            let revision = response.revision;
            response.into_result().map_err(store_refused)?;
            Ok(revision)
        }
        Reply::Refused(why) => Err(refused(why, leader)),
        _ => Err(outcome_unknown()),
    }
}

fn of_verdict(kind: &WriteKind, revision: u64, verdict: Verdict) -> Result<WriteResult, ApiError> {
    match verdict {
        Verdict::Applied(applied) => done(kind, revision, applied.results),
        Verdict::Failed(failed) => Err(failed_condition(kind, &failed)),
        Verdict::Refused(number) => Err(store_refused(
            EtcdError::from_number(number).unwrap_or(EtcdError::NotCapable),
        )),
        Verdict::Rejected(why) => Err(internal(format!(
            "The group rejected the command: {why}. Nothing was changed."
        ))),
    }
}

fn done(
    kind: &WriteKind,
    revision: u64,
    results: Vec<OperationResult>,
) -> Result<WriteResult, ApiError> {
    let existed = results.first().is_some_and(|result| result.previous > 0);
    let status = match kind {
        WriteKind::Put(_) if existed => StatusCode::OK,
        WriteKind::Put(_) => StatusCode::CREATED,
        WriteKind::Delete(_) if existed => StatusCode::NO_CONTENT,
        WriteKind::Delete(_) => return Err(no_such_key()),
        WriteKind::Batch => StatusCode::OK,
    };
    Ok(WriteResult {
        status,
        revision,
        results,
    })
}

fn failed_condition(kind: &WriteKind, failed: &Failed) -> ApiError {
    let what = match kind {
        // A missing key is 404 to DELETE whatever its conditions.
        WriteKind::Delete(_) if failed.found == 0 => return no_such_key(),
        WriteKind::Put(headers) | WriteKind::Delete(headers) => (*headers
            .get(failed.condition as usize)
            .unwrap_or(&"the condition"))
        .to_owned(),
        WriteKind::Batch => format!("conditions[{}]", failed.condition),
    };
    condition_failed(&what, failed.found)
}

/// Maps session errors, and outcomes that a write cannot have.
fn of_session(outcome: Outcome) -> ApiError {
    match outcome {
        Outcome::SessionGone => session_gone(
            "The session is unknown or has expired, and this write was not applied. If an earlier attempt got no response, \
             read the key to learn its outcome. Then open a new session.",
        ),
        Outcome::SequenceTooLow { last } => ApiError::new(
            StatusCode::CONFLICT,
            "sequence-too-low",
            "Sequence number too old",
            format!("The session is at sequence number {last} and keeps only the last response. This request was not applied."),
        )
        .field(super::session::SEQUENCE),
        Outcome::SequenceReused => ApiError::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "sequence-reused",
            "Sequence number reused",
            "Another request of this session used this sequence number. This request was not applied; use the next number.",
        )
        .field(super::session::SEQUENCE),
        Outcome::SessionsFull => busy("max-sessions sessions are open"),
        Outcome::Response(_) | Outcome::Opened { .. } | Outcome::Closed => outcome_unknown(),
    }
}

fn session_gone(detail: &str) -> ApiError {
    ApiError::new(StatusCode::GONE, "session-gone", "No such session", detail)
}

/// Maps the reply to opening a session. Returns its ID and its lifetime in milliseconds.
pub fn of_open(reply: Reply, leader: Option<String>) -> Result<(u64, u64), ApiError> {
    match reply {
        Reply::Outcome {
            outcome:
                Outcome::Opened {
                    session,
                    lifetime_ms,
                },
            ..
        } => Ok((session, lifetime_ms)),
        Reply::Outcome { outcome, .. } => Err(of_session(outcome)),
        Reply::Refused(why) => Err(refused(why, leader)),
        // The session may have been opened. If so, it will expire unused.
        _ => Err(outcome_unknown()),
    }
}

/// Maps the reply to closing a session.
pub fn of_close(reply: Reply, leader: Option<String>) -> Result<(), ApiError> {
    match reply {
        Reply::Outcome {
            outcome: Outcome::Closed,
            ..
        } => Ok(()),
        Reply::Outcome {
            outcome: Outcome::SessionGone,
            ..
        } => Err(session_gone(
            "The session is already closed, has expired or never existed.",
        )),
        Reply::Outcome { outcome, .. } => Err(of_session(outcome)),
        Reply::Refused(why) => Err(refused(why, leader)),
        _ => Err(outcome_unknown()),
    }
}

/// Whether a linearizable read may be served now.
pub fn of_read(reply: Reply, leader: Option<String>) -> Result<(), ApiError> {
    match reply {
        Reply::Ready => Ok(()),
        Reply::Refused(why) => Err(refused(why, leader)),
        _ => Err(read_timed_out(leader)),
    }
}

/// Whether a stale read may be served now, and the moment that its age is counted from.
pub fn of_stale_read(
    reply: Reply,
    leader: Option<String>,
) -> Result<Option<std::time::Duration>, ApiError> {
    match reply {
        Reply::Stale { sent } => Ok(sent),
        Reply::Refused(why) => Err(refused(why, leader)),
        _ => Err(read_timed_out(leader)),
    }
}

#[cfg(test)]
mod tests;

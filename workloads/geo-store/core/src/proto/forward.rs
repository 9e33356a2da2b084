//! Requests and results that members forward to each other. Memory use in decoding is linear in the message size, which the
//! transport limits.

use bytes::Bytes;
use prost::Message;

use super::scalars::{decode_session, encode_session, invalid};
use super::{request, response, v1};
use crate::api::{Command, Error, Outcome, Request, Response};
use crate::pipeline::{Pipeline, Replies};
use crate::token::Tokens;

const TOKENS: &Tokens = &Tokens::UNSIGNED;

/// Exactly one of the first three fields is set.
#[derive(Message)]
struct ForwardedRequest {
    #[prost(message, optional, tag = "1")]
    execute: Option<v1::ExecuteRequest>,
    #[prost(message, optional, tag = "2")]
    scan: Option<v1::ScanRequest>,
    #[prost(message, optional, tag = "3")]
    redis: Option<RedisRequest>,
    /// A member of 0.6.0 neither sends nor obeys it.
    #[prost(uint64, optional, tag = "4")]
    reply_room: Option<u64>,
}

#[derive(Message)]
struct RedisRequest {
    #[prost(message, required, tag = "1")]
    pipeline: Pipeline,
    #[prost(int32, tag = "2")]
    write: i32,
    #[prost(int32, tag = "3")]
    read: i32,
}

/// Exactly one field is set.
#[derive(Message)]
struct ForwardedResult {
    #[prost(message, optional, tag = "1")]
    response: Option<v1::ExecuteResponse>,
    #[prost(message, optional, tag = "2")]
    error: Option<v1::Error>,
    #[prost(message, optional, tag = "3")]
    redis: Option<Replies>,
    /// See [`Error::NeedsReplyRoom`].
    #[prost(uint64, optional, tag = "4")]
    needed_reply_room: Option<u64>,
}

/// Encodes a request for another member. A scan has no write level.
#[must_use]
pub fn encode_request(source: &Request) -> Bytes {
    let read = request::encode_read_level(source.read);
    let session = encode_session(TOKENS, source.session.as_ref());
    let mut message = ForwardedRequest {
        reply_room: source.reply_room.map(|it| it as u64),
        ..Default::default()
    };
    match &source.command {
        Command::Key { key, steps } => {
            let operations = steps
                .iter()
                .map(|step| request::encode_step(TOKENS, key, step));
            message.execute = Some(v1::ExecuteRequest {
                key: key.clone(),
                operations: operations.collect(),
                write: request::encode_write_level(source.write),
                read,
                session,
            });
        }
        Command::Redis(pipeline) => {
            let pipeline = Pipeline {
                hops: pipeline.hops.saturating_add(1),
                ..Pipeline::clone(pipeline)
            };
            let write = request::encode_write_level(source.write);
            message.redis = Some(RedisRequest {
                pipeline,
                write,
                read,
            });
        }
        &Command::Scan { cursor, limit } => {
            message.scan = Some(v1::ScanRequest {
                cursor,
                limit: Some(limit as u64),
                read,
                session,
            });
        }
    }
    message.encode_to_vec().into()
}

/// Decodes another member's request.
pub fn decode_request(bytes: Bytes) -> Result<Request, Error> {
    let malformed = || invalid("the forwarded request cannot be decoded");
    let message = ForwardedRequest::decode(bytes).map_err(|_| malformed())?;
    let request = match (message.execute, message.scan, message.redis) {
        (Some(execute), None, None) => request::execute(TOKENS, execute)?,
        (None, None, Some(redis)) => Request {
            command: Command::Redis(Box::new(redis.pipeline)),
            write: request::write_level(redis.write)?,
            read: request::read_level(redis.read)?,
            session: None,
            reply_room: None,
        },
        (None, Some(scan), None) => request::scan(TOKENS, scan)?,
        _ => return Err(malformed()),
    };
    Ok(Request {
        reply_room: message.reply_room.map(|it| it as usize),
        ..request
    })
}

/// Encodes the result of another member's request.
#[must_use]
pub fn encode_result(result: &Result<Response, Error>) -> Bytes {
    if let Ok([Outcome::Redis(replies)]) = result.as_ref().map(|it| &it.outcomes[..]) {
        let message = ForwardedResult {
            redis: Some(replies.clone()),
            ..Default::default()
        };
        return message.encode_to_vec().into();
    }
    if let Err(Error::NeedsReplyRoom(bytes)) = result {
        let message = ForwardedResult {
            needed_reply_room: Some(*bytes as u64),
            ..Default::default()
        };
        return message.encode_to_vec().into();
    }
    let response = result.as_ref().ok().map(|it| {
        let outcomes = it
            .outcomes
            .iter()
            .map(|it| response::encode_outcome(TOKENS, &[], &[], it));
        v1::ExecuteResponse {
            outcomes: outcomes.collect(),
            session: encode_session(TOKENS, it.session.as_ref()),
        }
    });
    let error = result.as_ref().err().map(response::error);
    ForwardedResult {
        response,
        error,
        ..Default::default()
    }
    .encode_to_vec()
    .into()
}

/// Decodes the result of a forwarded request. Malformed input becomes [`Error::Timeout`], because the outcome is unknown.
pub fn decode_result(bytes: Bytes) -> Result<Response, Error> {
    let fields = |it: ForwardedResult| (it.response, it.error, it.redis, it.needed_reply_room);
    let decoded = match ForwardedResult::decode(bytes).map(fields) {
        Ok((Some(message), None, None, None)) => decode_response(message).ok(),
        Ok((None, None, Some(replies), None)) => Some(replies.into()),
        Ok((None, Some(error), None, None)) => return Err(response::decode_error(error)),
        Ok((None, None, None, Some(needed))) => return Err(Error::NeedsReplyRoom(needed as usize)),
        _ => None,
    };
    decoded.ok_or_else(|| {
        Error::Timeout(
            "the replica's response cannot be decoded; a write may have taken effect".into(),
        )
    })
}

fn decode_response(message: v1::ExecuteResponse) -> Result<Response, Error> {
    let outcomes = message.outcomes.into_iter().map(response::decode_outcome);
    Ok(Response {
        outcomes: outcomes.collect::<Result<_, _>>()?,
        session: decode_session(TOKENS, &message.session)?,
    })
}

//! Reads gRPC calls with a timeout and admission control. tonic's servers wait forever for the rest of a
//! message, and buffer it outside any memory limit.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::{Buf, Bytes, BytesMut};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use quorate_server_base::http::admission::{Admission, Admitted, ConnectionUsage};
use quorate_server_base::http::body::deadline;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::metadata::GRPC_CONTENT_TYPE;

/// How long a client may pause within a request body.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// The length of gRPC's message prefix: a compression flag and a 4-byte length.
pub const PREFIX: usize = 5;

/// Reads unary requests.
pub struct Unary {
    /// Reserves each message before it is read.
    pub admission: Arc<Admission>,
    /// The largest message.
    pub max_request_bytes: usize,
}

/// Why a request could not be read.
#[derive(Debug)]
pub enum ReadError {
    /// The message exceeds `max-request-bytes`.
    TooLong,
    /// Any other failure.
    Failed(Status),
}

impl From<Status> for ReadError {
    fn from(status: Status) -> Self {
        Self::Failed(status)
    }
}

impl From<ReadError> for Status {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::TooLong => {
                Self::resource_exhausted("the message is longer than max-request-bytes")
            }
            ReadError::Failed(status) => status,
        }
    }
}

impl Unary {
    /// Reads and decodes a request's message.
    pub async fn read<M: Message + Default>(
        &self,
        usage: &ConnectionUsage,
        body: Body,
    ) -> Result<M, ReadError> {
        let message = self.read_bytes(usage, body).await?;
        M::decode(message).map_err(|error| Status::internal(error.to_string()).into())
    }

    /// Reads a request's message without decoding it.
    pub async fn read_bytes(
        &self,
        usage: &ConnectionUsage,
        body: Body,
    ) -> Result<Bytes, ReadError> {
        Ok(self.read_admitted(usage, body).await?.0)
    }

    /// Like [`Self::read_bytes`]. The message's memory stays reserved until the caller drops its admission.
    pub async fn read_admitted(
        &self,
        usage: &ConnectionUsage,
        mut body: Body,
    ) -> Result<(Bytes, Admitted), ReadError> {
        self.complete(usage, &mut body, &mut BytesMut::new()).await
    }

    /// Reads the next message of a client stream, or `None` at its end. `buffer` keeps the bytes
    /// that follow. The stream may idle between messages, but not within one.
    pub async fn next(
        &self,
        usage: &ConnectionUsage,
        body: &mut Body,
        buffer: &mut BytesMut,
    ) -> Result<Option<Bytes>, ReadError> {
        while buffer.is_empty() {
            if !read_frame(body, buffer).await {
                return Ok(None);
            }
        }
        let (message, _admitted) = self.complete(usage, body, buffer).await?;
        if buffer.is_empty() {
            // An idle stream must not keep the buffer of its largest message.
            *buffer = BytesMut::new();
        }
        Ok(Some(message))
    }

    /// Reads until `buffer` begins with a whole message, and removes it.
    pub async fn complete(
        &self,
        usage: &ConnectionUsage,
        body: &mut Body,
        buffer: &mut BytesMut,
    ) -> Result<(Bytes, Admitted), ReadError> {
        fill(body, buffer, PREFIX).await?;
        let length = self.length(*buffer.first_chunk().expect("the prefix was read"))?;
        let admitted = (self.admission.admit_bytes(usage, length).await)
            .map_err(|refusal| Status::resource_exhausted(refusal.problem.detail))?;
        buffer.reserve((PREFIX + length).saturating_sub(buffer.len()));
        fill(body, buffer, PREFIX + length).await?;
        buffer.advance(PREFIX);
        Ok((buffer.split_to(length).freeze(), admitted))
    }

    fn length(&self, [compressed, length @ ..]: [u8; PREFIX]) -> Result<usize, ReadError> {
        match u32::from_be_bytes(length) as usize {
            _ if compressed != 0 => {
                Err(Status::unimplemented("send the message uncompressed").into())
            }
            length if length <= self.max_request_bytes => Ok(length),
            _ => Err(ReadError::TooLong),
        }
    }
}

/// Reads until `buffer` has at least `length` bytes, each frame by its [`deadline`].
async fn fill(body: &mut Body, buffer: &mut BytesMut, length: usize) -> Result<(), Status> {
    let started = Instant::now();
    while buffer.len() < length {
        let due = deadline(started, buffer.len(), BODY_TIMEOUT);
        let read = timeout_at(due, read_frame(body, buffer)).await;
        if !read.map_err(|_| too_slow())? {
            return Err(Status::internal("the request ends before its message"));
        }
    }
    Ok(())
}

/// Appends the body's next frame. False at its end.
async fn read_frame(body: &mut Body, buffer: &mut BytesMut) -> bool {
    let Some(Ok(frame)) = body.frame().await else {
        return false;
    };
    buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
    true
}

/// The error after [`BODY_TIMEOUT`].
pub fn too_slow() -> Status {
    Status::deadline_exceeded("the message came too slowly")
}

/// Encodes a unary response or an error status.
pub fn reply(result: Result<impl Message, Status>) -> Response {
    match result {
        Ok(message) => reply_body(prefixed(&message).into()),
        Err(status) => status.into_http(),
    }
}

/// A successful unary response. `body` is a [`prefixed`] message.
pub fn reply_body(body: Body) -> Response {
    let trailers = HeaderMap::from_iter([(
        HeaderName::from_static("grpc-status"),
        HeaderValue::from_static("0"),
    )]);
    // `map_frame` hides the body's length. Some clients would stop at Content-Length and miss the trailers.
    let body = body.map_frame(|frame| frame);
    response(Body::new(body.with_trailers(ready(Some(Ok(trailers))))))
}

/// Encodes a streamed response. It ends with the first error, or with OK after the last message.
pub fn reply_stream<M: Message + 'static>(
    messages: impl Stream<Item = Result<M, Status>> + Send + 'static,
) -> Response {
    reply_chunks(messages.map(|message| Ok(prefixed(&message?))).boxed())
}

/// Like [`reply_stream`], for [`prefixed`] messages that are joined or split in any way.
pub fn reply_chunks(chunks: BoxStream<'static, Result<Bytes, Status>>) -> Response {
    let messages = chunks.chain(stream::iter([Err(Status::ok(""))]));
    let frames = stream::unfold(Some(messages), |messages| async {
        let mut messages = messages?;
        Some(match messages.next().await? {
            Ok(message) => (Frame::data(message), Some(messages)),
            Err(status) => {
                let mut trailers = HeaderMap::new();
                // The status code is added first, and only a message that is no valid header can fail.
                let _ = status.add_header(&mut trailers);
                (Frame::trailers(trailers), None)
            }
        })
    });
    response(Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>))))
}

/// Encodes a message with gRPC's length prefix.
pub fn prefixed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = Vec::with_capacity(PREFIX + length);
    bytes.extend_from_slice(&prefix(length));
    message.encode_raw(&mut bytes);
    bytes.into()
}

/// The prefix of an uncompressed message of this length.
pub fn prefix(length: usize) -> [u8; PREFIX] {
    let [a, b, c, d] = (length as u32).to_be_bytes();
    [0, a, b, c, d]
}

fn response(body: Body) -> Response {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::poll;
    use proptest::prelude::*;
    use tonic::Code;

    use super::*;

    /// Reads a request whose bytes arrive one at a time, after which the client stays silent.
    async fn read(unary: &Unary, bytes: &'static [u8]) -> Result<String, Code> {
        let pieces = stream::iter(bytes.chunks(1).map(Ok::<_, Infallible>));
        let body = Body::from_stream(pieces.chain(stream::pending()));
        let read = unary.read(&ConnectionUsage::default(), body).await;
        read.map_err(|error| Status::from(error).code())
    }

    fn unary() -> Unary {
        Unary {
            admission: Arc::new(Admission::new(8, 16)),
            max_request_bytes: 16,
        }
    }

    #[tokio::test]
    async fn partial_message_holds_budget_until_it_times_out() {
        const WHOLE: &[u8] = b"\0\0\0\0\x03\x0a\x01a";
        let unary = unary();
        assert_eq!(
            read(&unary, b"\0\0\0\0\x11").await,
            Err(Code::ResourceExhausted)
        );
        assert_eq!(
            read(&unary, b"\x01\0\0\0\0").await,
            Err(Code::Unimplemented)
        );
        let mut half = pin!(read(&unary, b"\0\0\0\0\x10\x0a"));
        assert!(poll!(&mut half).is_pending());
        assert_eq!(read(&unary, WHOLE).await, Err(Code::ResourceExhausted));
        assert_eq!(half.await, Err(Code::DeadlineExceeded));
        assert_eq!(read(&unary, WHOLE).await, Ok("a".into()));
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(length in 0_u8..20, rest in prop::collection::vec(any::<u8>(), 0..20)) {
            let (unary, held) = (unary(), ConnectionUsage::default());
            let body = Body::from([&[0, 0, 0, 0, length], &rest[..]].concat());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
            let read = runtime.unwrap().block_on(unary.read_bytes(&held, body));
            prop_assert!(read.is_err() || usize::from(length) <= rest.len().min(16));
        }
    }
}

//! Reads the gRPC messages of an ext_proc stream in bounded memory.

use std::sync::Arc;

use axum::body::Body;
use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use quorate_grpc::unary::{BODY_TIMEOUT, Unary};
use quorate_server_base::http::admission::{Admitted, ConnectionUsage};
use tokio::time::{Instant, timeout_at};
use tonic::Status;

/// A compression flag and a 4-byte length.
const PREFIX: usize = 5;

pub struct MessageReader {
    body: Body,
    limits: Arc<Unary>,
    usage: ConnectionUsage,
    buffer: BytesMut,
    /// The bytes of an oversized message that are still to be discarded.
    skip: usize,
    /// The budget and the deadline of an incomplete message.
    partial: Option<(Admitted, Instant)>,
}

impl MessageReader {
    pub fn new(body: Body, limits: Arc<Unary>, usage: ConnectionUsage) -> Self {
        Self {
            body,
            limits,
            usage,
            buffer: BytesMut::new(),
            skip: 0,
            partial: None,
        }
    }

    /// The next message, or `None` once the stream is closed or reset. It is cancel safe.
    ///
    /// A message above `max-request-bytes`, such as a body chunk, is reduced to its first field
    /// with no contents. An error would let the request bypass admission.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(message) = self.take().await? {
                self.partial = None;
                if self.buffer.is_empty() {
                    // A stream that holds a permit must not keep the buffer of its largest message.
                    self.buffer = BytesMut::new();
                }
                return Ok(Some(message));
            }
            let frame = match &self.partial {
                Some((_, deadline)) => timeout_at(*deadline, self.body.frame()).await,
                None => Ok(self.body.frame().await),
            };
            let frame =
                frame.map_err(|_| Status::deadline_exceeded("the message came too slowly"))?;
            let Some(data) = frame.and_then(|it| it.ok()?.into_data().ok()) else {
                return Ok(None);
            };
            self.buffer.extend_from_slice(&data);
        }
    }

    async fn take(&mut self) -> Result<Option<Bytes>, Status> {
        let skipped = self.skip.min(self.buffer.len());
        self.buffer.advance(skipped);
        self.skip -= skipped;
        let Some((&[compressed, ref length @ ..], rest)) =
            self.buffer.split_first_chunk::<PREFIX>()
        else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        if compressed != 0 {
            return Err(Status::unimplemented("send the message uncompressed"));
        }
        if length > self.limits.max_request_bytes {
            let Some(&tag) = rest.first() else {
                return Ok(None);
            };
            self.skip = PREFIX + length;
            return Ok(Some(vec![tag, 0].into()));
        }
        if rest.len() >= length {
            self.buffer.advance(PREFIX);
            return Ok(Some(self.buffer.split_to(length).freeze()));
        }
        if self.partial.is_none() {
            let admitted = self.limits.admission.admit_bytes(&self.usage, length).await;
            let admitted = admitted.map_err(|it| Status::resource_exhausted(it.problem.detail))?;
            self.partial = Some((admitted, Instant::now() + BODY_TIMEOUT));
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use quorate_server_base::http::admission::Admission;

    use super::*;

    #[tokio::test]
    async fn messages_are_reassembled_and_oversized_ones_emptied() {
        const STREAM: &[u8] = b"\0\0\0\0\x02ab\0\0\0\0\x05cdefg\0\0\0\0\x01h\0\0\0\0\x02i";
        let limits = Arc::new(Unary {
            admission: Arc::new(Admission::new(1, 4)),
            max_request_bytes: 4,
        });
        for size in 1..=STREAM.len() {
            let chunks = futures::stream::iter(STREAM.chunks(size).map(Ok::<_, Infallible>));
            let mut reader = MessageReader::new(
                Body::from_stream(chunks),
                Arc::clone(&limits),
                ConnectionUsage::default(),
            );
            for expected in [Some("ab"), Some("c\0"), Some("h"), None] {
                assert_eq!(reader.next().await.unwrap(), expected.map(Bytes::from));
            }
        }
    }
}

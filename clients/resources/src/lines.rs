//! Splits a response body into lines.

use futures::StreamExt;

use crate::error::ClientError;
use crate::transport::Chunks;

pub(crate) struct Lines {
    chunks: futures::stream::Fuse<Chunks>,
    unread: hyper::body::Bytes,
    line: Vec<u8>,
}

impl Lines {
    pub fn new(chunks: Chunks) -> Self {
        Self {
            chunks: chunks.fuse(),
            unread: Default::default(),
            line: Vec::new(),
        }
    }

    /// The next line with its newline, which only the last one may lack.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        loop {
            let end = self.unread.iter().position(|byte| *byte == b'\n');
            let length = end.map_or(self.unread.len(), |end| end + 1);
            self.line.extend_from_slice(&self.unread.split_to(length));
            if end.is_none()
                && let Some(chunk) = self.chunks.next().await
            {
                self.unread = chunk?;
            } else {
                return Ok(Some(std::mem::take(&mut self.line)).filter(|line| !line.is_empty()));
            }
        }
    }
}

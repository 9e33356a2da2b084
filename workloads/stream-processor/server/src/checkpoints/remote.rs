//! Reads and writes checkpoint files on other members' volumes. Each call has a connection of its
//! own to the bus port, so rows never wait behind a file.

use std::io::{self, ErrorKind};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_member_runtime::peer::{PeerConfig, PeerLimits, PeerStream};
use quorate_stream_processor_core::MAX_FILE_BYTES;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::directory::Directory;

/// The first byte of a request. No protobuf message, and so no worker's message, starts with it.
pub const REQUEST_PREFIX: u8 = 0;
const MAX_IDLE_CONNECTIONS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(10);
const LIMITS: PeerLimits = PeerLimits {
    max_frame_bytes: MAX_FILE_BYTES + 4096,
    buffer_bytes: 16 << 10,
    write_timeout: TIMEOUT,
};

#[derive(Message)]
struct FileRequest {
    #[prost(string, tag = "1")]
    name: String,
    /// Absent in a read.
    #[prost(bytes = "bytes", optional, tag = "2")]
    content: Option<Bytes>,
    /// A stale DNS record can lead to another member, which must not answer for the holder.
    #[prost(string, tag = "3")]
    holder: String,
}

#[derive(Message)]
struct FileResponse {
    #[prost(bytes = "bytes", tag = "1")]
    content: Bytes,
    #[prost(string, optional, tag = "2")]
    error: Option<String>,
    #[prost(bool, tag = "3")]
    is_missing: bool,
}

pub struct RemoteVolumes {
    peers: PeerConfig,
    /// With their holders, least recently used first.
    idle: Mutex<Vec<(String, PeerStream)>>,
}

impl RemoteVolumes {
    pub fn new(peers: PeerConfig) -> Self {
        Self {
            peers,
            idle: Mutex::default(),
        }
    }

    /// Writes `content`, or else reads the file.
    pub async fn call(
        &self,
        holder: &str,
        name: &str,
        content: Option<Bytes>,
    ) -> io::Result<Bytes> {
        let request = FileRequest {
            name: name.into(),
            content,
            holder: holder.into(),
        };
        let mut frame = Vec::with_capacity(1 + request.encoded_len());
        frame.push(REQUEST_PREFIX);
        request.encode(&mut frame)?;
        let response = FileResponse::decode(timeout(TIMEOUT, self.send(holder, &frame)).await??)?;
        match response.error {
            None => Ok(response.content),
            Some(_) if response.is_missing => Err(ErrorKind::NotFound.into()),
            Some(error) => Err(io::Error::other(error)),
        }
    }

    async fn send(&self, holder: &str, frame: &[u8]) -> io::Result<Bytes> {
        let reused = self
            .idle
            .lock()
            .await
            .extract_if(.., |(name, _)| name == holder)
            .next();
        // The holder may have restarted since the connection was last used.
        if let Some((_, stream)) = reused
            && let Ok(response) = self.exchange(holder, stream, frame).await
        {
            return Ok(response);
        }
        self.exchange(holder, self.peers.connect(holder, LIMITS).await?, frame)
            .await
    }

    async fn exchange(
        &self,
        holder: &str,
        mut stream: PeerStream,
        frame: &[u8],
    ) -> io::Result<Bytes> {
        stream.send(frame).await?;
        let response = stream.recv().await?;
        let mut idle = self.idle.lock().await;
        if idle.len() == MAX_IDLE_CONNECTIONS {
            idle.remove(0);
        }
        idle.push((holder.into(), stream));
        Ok(response)
    }
}

/// Serves a request to the member `name`, and returns the response. Blocks.
pub fn serve(name: &str, directory: &Directory, frame: &Bytes) -> io::Result<Vec<u8>> {
    let request = FileRequest::decode(frame.slice(1..))?;
    let result = match request.content {
        _ if request.holder != name => {
            return Err(io::Error::other("the request is for another member"));
        }
        Some(content) => directory
            .put(&request.name, &content)
            .map(|()| Bytes::new()),
        None => directory.get(&request.name),
    };
    let response = match result {
        Ok(content) => FileResponse {
            content,
            ..FileResponse::default()
        },
        Err(error) => FileResponse {
            content: Bytes::new(),
            error: Some(error.to_string()),
            is_missing: error.kind() == ErrorKind::NotFound,
        },
    };
    Ok(response.encode_to_vec())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::MemFs;

    use super::*;

    #[test]
    fn a_member_serves_only_its_own_checkpoint_files() {
        let directory = Directory::open(Arc::new(MemFs::default()), "files", 0).unwrap();
        let call = |holder: &str, name: &str, content: Option<&'static str>| {
            let mut frame = vec![REQUEST_PREFIX];
            FileRequest {
                name: name.into(),
                content: content.map(Into::into),
                holder: holder.into(),
            }
            .encode(&mut frame)
            .unwrap();
            serve("a-0", &directory, &frame.into()).map(|it| FileResponse::decode(&*it).unwrap())
        };
        assert!(call("a-1", "f", Some("x")).is_err());
        assert!(call("a-0", "f", None).unwrap().is_missing);
        assert_eq!(call("a-0", "f", Some("x")).unwrap().error, None);
        assert_eq!(call("a-0", "f", None).unwrap().content, "x");
        for name in ["", "../identity", "f.tmp"] {
            assert_eq!(
                call("a-0", name, Some("x")).unwrap().error.unwrap(),
                "invalid filename"
            );
        }
    }
}

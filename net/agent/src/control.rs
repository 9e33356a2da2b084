//! The Unix socket on which the plugin waits for the agent.
//!
//! A request is one line, with a pod's address or empty. The agent reads the attachments again, and
//! responds with an empty line once the kernel has the current rules, including those of that pod.

use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixListener;
use tokio::sync::{mpsc, oneshot};

use crate::{attachments, files};

pub const SOCKET: &str = "agent.sock";
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_REQUEST_BYTES: u64 = 64;

/// The plugin's end of a connection.
pub struct Client(UnixStream);

impl Client {
    pub fn connect(state_dir: &Path) -> Result<Self> {
        let path = state_dir.join(SOCKET);
        let stream = UnixStream::connect(&path).with_context(|| {
            format!(
                "the quorate-net agent is not ready at {}; see its log",
                path.display()
            )
        })?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self(stream))
    }

    /// Returns once the agent has applied the current rules, and those of the pod at `address`.
    pub fn wait(mut self, address: Option<Ipv4Addr>) -> Result<()> {
        let line = address.map_or("\n".into(), |address| format!("{address}\n"));
        (self.0.write_all(line.as_bytes()))
            .and_then(|()| self.0.read_exact(&mut [0]))
            .context(
                "the quorate-net agent has not applied the rules: it cannot reach the API server, \
                 or does not know the pod; see its log",
            )
    }

    /// Tells the agent that attachments were removed, and does not wait.
    pub fn notify(mut self) -> Result<()> {
        Ok(self.0.write_all(b"\n")?)
    }
}

/// A request that the agent has not answered yet.
pub struct Request {
    pub address: Option<Ipv4Addr>,
    pub applied: oneshot::Sender<()>,
}

/// Accepts requests in the background.
pub fn listen(state_dir: &Path, requests: mpsc::Sender<Request>) -> Result<()> {
    attachments::create_folder(state_dir)?;
    let path = state_dir.join(SOCKET);
    files::remove(&path)?;
    let listener =
        UnixListener::bind(&path).with_context(|| format!("cannot bind {}", path.display()))?;
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => {
                    tokio::spawn(tokio::time::timeout(
                        TIMEOUT,
                        serve(stream, requests.clone()),
                    ));
                }
                Err(error) => {
                    tracing::warn!("cannot accept a request of the plugin: {error}");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    });
    Ok(())
}

/// After a failure the connection closes without a response, which the plugin reports.
async fn serve(mut stream: tokio::net::UnixStream, requests: mpsc::Sender<Request>) -> Option<()> {
    let mut line = String::new();
    let mut reader = BufReader::new((&mut stream).take(MAX_REQUEST_BYTES));
    reader.read_line(&mut line).await.ok()?;
    let address = match line.strip_suffix('\n')? {
        "" => None,
        address => Some(address.parse().ok()?),
    };
    let (applied, response) = oneshot::channel();
    requests.send(Request { address, applied }).await.ok()?;
    response.await.ok()?;
    stream.write_all(b"\n").await.ok()
}

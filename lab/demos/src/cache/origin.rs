//! The HTTP origin of the `origin-outage` demo. It answers every request with its current version, or fails.

use std::io;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const RESPONSE_TIME: Duration = Duration::from_millis(20);

/// Bound before the resource is built, because the spec names the port.
static LISTENER: LazyLock<io::Result<TcpListener>> =
    LazyLock::new(|| TcpListener::bind("127.0.0.1:0"));

#[derive(Default)]
pub(super) struct Origin {
    pub requests: AtomicUsize,
    pub version: AtomicUsize,
    pub is_down: AtomicBool,
}

impl Origin {
    /// If there is no listener, [`Self::start`] reports why.
    pub fn url() -> String {
        let address = LISTENER
            .as_ref()
            .ok()
            .and_then(|listener| listener.local_addr().ok());
        format!(
            "http://127.0.0.1:{}/",
            address.map_or(0, |address| address.port())
        )
    }

    pub fn start() -> anyhow::Result<Arc<Self>> {
        let listener = LISTENER.as_ref()?.try_clone()?;
        listener.set_nonblocking(true)?;
        let (listener, origin) = (
            tokio::net::TcpListener::from_std(listener)?,
            Arc::<Self>::default(),
        );
        let serving = Arc::clone(&origin);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&serving).serve(stream));
            }
        });
        Ok(origin)
    }

    async fn serve(self: Arc<Self>, mut stream: TcpStream) -> io::Result<()> {
        let (input, mut output) = stream.split();
        let mut lines = BufReader::new(input).lines();
        while let Some(line) = lines.next_line().await? {
            // A GET ends with an empty line.
            if line.is_empty() {
                self.requests.fetch_add(1, Relaxed);
                tokio::time::sleep(RESPONSE_TIME).await;
                let status = if self.is_down.load(Relaxed) {
                    "503 Service Unavailable"
                } else {
                    "200 OK"
                };
                let body = self.version.load(Relaxed).to_string();
                output
                    .write_all(
                        format!(
                            "HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}",
                            body.len()
                        )
                        .as_bytes(),
                    )
                    .await?;
            }
        }
        Ok(())
    }
}

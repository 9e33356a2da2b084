//! The outbound connection to one peer. Requests and notifications are pipelined, and queued ones share a write.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use quorate_node::bus::Roads;
use quorate_node::conn::Conn;
use quorate_node::stall::Impatient;
use quorate_rate_limiter_core::ring::{Answer, Notice, Question, Ring};
use quorate_rate_limiter_core::{Claim, Finding, Purpose};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::codec;

/// Messages queued per peer. Further requests fail at once.
const QUEUE: usize = 4096;
/// The timeout of a forwarded request. It is short because the caller is waiting; Envoy's default timeout is 20 ms.
const PATIENCE: Duration = Duration::from_millis(100);
/// A connection fails if a write makes no progress for this long.
const STALL: Duration = Duration::from_secs(1);
/// The delay before reconnecting.
const PAUSE: Duration = Duration::from_millis(100);

/// The results of a forwarded request. The error is the peer's ring if it rejected the request, or `None` without a response.
pub type Found = Result<Vec<Finding>, Option<Ring>>;

/// A handle to the connection to one peer.
#[derive(Clone, Debug)]
pub struct Line {
    queue: mpsc::Sender<Said>,
    /// Incremented on every connect and disconnect, so it is odd while connected.
    state: watch::Receiver<u64>,
}

#[derive(Debug)]
enum Said {
    Asked(Asked),
    Told(Bytes),
}

#[derive(Debug)]
struct Asked {
    version: u64,
    claims: Vec<Claim>,
    purpose: Purpose,
    answer: oneshot::Sender<Result<Vec<Finding>, Ring>>,
}

impl Line {
    /// Connects at once, and reconnects after failures until all handles are dropped.
    pub fn open(roads: Roads, to: String) -> Self {
        let (queue, said) = mpsc::channel(QUEUE);
        let (opened, state) = watch::channel(0);
        tokio::spawn(carry(roads, to, said, opened));
        Self { queue, state }
    }

    /// Forwards claims to the peer, which owns them under ring `version`.
    pub async fn ask(&self, version: u64, claims: Vec<Claim>, purpose: Purpose) -> Found {
        let (answer, answered) = oneshot::channel();
        let asked = Asked {
            version,
            claims,
            purpose,
            answer,
        };
        if self.queue.try_send(Said::Asked(asked)).is_err() {
            return Err(None);
        }
        match timeout(PATIENCE, answered).await {
            Ok(Ok(answer)) => answer.map_err(Some),
            _ => Err(None),
        }
    }

    /// Queues a notification. Delivery is not guaranteed.
    pub fn tell(&self, notice: &Notice) {
        let _ = self.queue.try_send(Said::Told(notice.encode().into()));
    }

    /// The generation of the open connection, or of the next one.
    pub fn connection(&self) -> u64 {
        *self.state.borrow() | 1
    }

    /// Waits until that generation has connected, or the connection task has ended.
    pub async fn opened(&self, connection: u64) {
        let _ = self.state.clone().wait_for(|it| *it >= connection).await;
    }

    /// Waits for connection `generation` and sends a notification only on it, so that it arrives after all earlier messages
    /// or not at all. Returns whether it was queued.
    pub async fn deliver(&self, connection: u64, notice: &Notice) -> bool {
        let notice = Bytes::from(notice.encode());
        let sent = async {
            self.opened(connection).await;
            let place = self.queue.reserve().await.ok()?;
            let is_open = *self.state.borrow() == connection;
            is_open.then(|| place.send(Said::Told(notice)))
        };
        matches!(timeout(STALL, sent).await, Ok(Some(())))
    }
}

async fn carry(
    roads: Roads,
    to: String,
    mut queue: mpsc::Receiver<Said>,
    state: watch::Sender<u64>,
) {
    loop {
        let address = format!("{to}{}:{}", roads.domain, roads.port);
        // Requests fail at once while there is no connection.
        let dialled = tokio::select! {
            dialled = roads.dialler.dial(&address) => dialled,
            () = refuse(&mut queue) => return,
        };
        let ended = match dialled {
            Ok(conn) => {
                let frames = Framed::new(Impatient::new(conn, STALL), codec());
                state.send_modify(|state| *state += 1);
                let ended = talk(frames, &roads.cluster, &mut queue).await;
                state.send_modify(|state| *state += 1);
                ended
            }
            Err(error) => Err(io::Error::other(error)),
        };
        match ended {
            Ok(()) => return,
            Err(error) => tracing::debug!(to, %error, "a connection between members ended"),
        }
        if timeout(PAUSE, refuse(&mut queue)).await.is_ok() {
            return;
        }
    }
}

/// Drops queued messages until all handles are gone.
async fn refuse(queue: &mut mpsc::Receiver<Said>) {
    while queue.recv().await.is_some() {}
}

/// Sends queued messages and dispatches responses, until all handles are gone or the connection fails.
async fn talk(
    mut frames: Framed<Impatient<Conn>, LengthDelimitedCodec>,
    cluster: &str,
    queue: &mut mpsc::Receiver<Said>,
) -> io::Result<()> {
    frames.send(cluster.as_bytes()).await?;
    let (mut waiting, mut last) = (HashMap::new(), 0_u64);
    loop {
        tokio::select! {
            first = queue.recv() => {
                let mut next = Some(match first {
                    Some(first) => first,
                    None => return Ok(()),
                });
                while let Some(said) = next {
                    let frame = match said {
                        Said::Told(notice) => notice,
                        Said::Asked(asked) => {
                            last += 1;
                            waiting.insert(last, asked.answer);
                            let question = Question {
                                number: last,
                                version: asked.version,
                                purpose: asked.purpose,
                                claims: asked.claims,
                            };
                            question.encode().into()
                        }
                    };
                    frames.feed(frame).await?;
                    next = queue.try_recv().ok();
                }
                SinkExt::<Bytes>::flush(&mut frames).await?;
            }
            frame = frames.next() => {
                let frame = frame.ok_or(io::ErrorKind::UnexpectedEof)??;
                let answer = Answer::decode(&frame).map_err(io::Error::other)?;
                if let Some(asked) = waiting.remove(&answer.number) {
                    // The caller may have timed out.
                    let _ = asked.send(answer.findings);
                }
            }
        }
    }
}

//! Questions and notices to one other member, over one connection: all that wait leave together, and answers come when they are
//! there.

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

/// So many questions wait for a member; beyond that there is no use in asking.
const QUEUE: usize = 4096;
/// Whoever asks waits himself: Envoy for 20 ms, unless it is told otherwise.
const PATIENCE: Duration = Duration::from_millis(100);
/// A member that takes nothing for so long is gone.
const STALL: Duration = Duration::from_secs(1);
/// After a connection that failed the next try waits.
const PAUSE: Duration = Duration::from_millis(100);

/// What became of a question: findings, or the ring by which the other does not decide, if it said so.
pub type Found = Result<Vec<Finding>, Option<Ring>>;

/// A way to one other member.
#[derive(Clone, Debug)]
pub struct Line {
    queue: mpsc::Sender<Said>,
    /// Rises when a connection begins, to an odd number, and when it ends.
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
    /// The connection is opened at once, and again whenever it broke, until nobody has the line any more.
    pub fn open(roads: Roads, to: String) -> Self {
        let (queue, said) = mpsc::channel(QUEUE);
        let (opened, state) = watch::channel(0);
        tokio::spawn(carry(roads, to, said, opened));
        Self { queue, state }
    }

    /// What the other has found, who is the owner by this version of the ring; unless it cannot be asked, does not answer soon,
    /// or does not decide on all of these.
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

    /// Tells it something, if it can be reached.
    pub fn tell(&self, notice: &Notice) {
        let _ = self.queue.try_send(Said::Told(notice.encode().into()));
    }

    /// The number of the connection that is open, or of the next one.
    pub fn connection(&self) -> u64 {
        *self.state.borrow() | 1
    }

    /// Returns when that one has begun, or the line is gone.
    pub async fn opened(&self, connection: u64) {
        let _ = self.state.clone().wait_for(|it| *it >= connection).await;
    }

    /// Tells it something that is worth to wait for a connection, over this one and no other: so it comes after all that was sent
    /// there, or not at all. Whether it was sent.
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
        // Whoever asks meanwhile learns at once that nobody is there.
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

/// Until nobody can ask any more.
async fn refuse(queue: &mut mpsc::Receiver<Said>) {
    while queue.recv().await.is_some() {}
}

/// The same, or until the connection breaks.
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
                    // Who has waited too long is gone.
                    let _ = asked.send(answer.findings);
                }
            }
        }
    }
}

//! A connection's suspended request: `WAIT`, a blocking pop, or one that waits for I/O.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_cache_core::Wait;
use tokio::time::{Sleep, sleep, sleep_until};

use super::clients::{Client, WaitState};
use super::server::Server;

const UNBLOCKED: &str = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

/// What a connection waits for before it runs its next request.
pub enum Waiting {
    Replicas(BlockedWait),
    /// A reply that another task puts into the mailbox. `bytes` is the memory of the saved request.
    Reply {
        timer: Option<Pin<Box<Sleep>>>,
        bytes: usize,
    },
}

impl Waiting {
    /// A blocked request is kept with two more copies of its keys, in the engine's tables.
    pub fn for_reply(request_bytes: usize, blocked_keys: u32) -> Self {
        const BYTES_PER_KEY: usize = 400;
        Self::Reply {
            timer: None,
            bytes: if blocked_keys == 0 {
                request_bytes
            } else {
                3 * request_bytes + blocked_keys as usize * BYTES_PER_KEY
            },
        }
    }

    pub fn bytes(&self) -> usize {
        match self {
            Self::Replicas(_) => 0,
            Self::Reply { bytes, .. } => *bytes,
        }
    }

    /// Ready once the reply is in the output buffer or the mailbox.
    pub fn poll(&mut self, cx: &mut Context<'_>, client: &Client, server: &mut Server) -> Poll<()> {
        let timer = match self {
            Self::Replicas(wait) => return wait.poll(cx, client, server),
            Self::Reply { timer, .. } => timer,
        };
        let deadline = client
            .blocked
            .borrow()
            .as_ref()
            .and_then(|blocked| blocked.deadline);
        let is_late = deadline.is_some_and(|at| {
            timer
                .get_or_insert_with(|| Box::pin(sleep_until(at)))
                .as_mut()
                .poll(cx)
                .is_ready()
        });
        let session = &mut *client.session.borrow_mut();
        match client.wait_state.get() {
            WaitState::None => return Poll::Ready(()),
            WaitState::Io => return Poll::Pending,
            WaitState::Blocked if !is_late => return Poll::Pending,
            _ if session.is_silent() => session.advance_reply_mode(),
            WaitState::Unblocked => server.reply(session).error(UNBLOCKED),
            _ => server.reply(session).null_array(),
        }
        server.engine.unblock(session);
        client.blocked.take();
        client.wait_state.set(WaitState::None);
        Poll::Ready(())
    }
}

/// A WAIT in progress.
pub struct BlockedWait {
    replicas: u64,
    /// `None` if there is no timeout.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl BlockedWait {
    /// Blocks the client and starts the timeout.
    pub fn new(wait: Wait, client: &Client) -> Self {
        client.wait_state.set(WaitState::Blocked);
        let time = Some(Duration::from_millis(wait.millis)).filter(|time| !time.is_zero());
        Self {
            replicas: wait.replicas,
            deadline: time.map(|time| Box::pin(sleep(time))),
        }
    }

    /// Writes the reply once the wait is over.
    pub fn poll(&mut self, cx: &mut Context<'_>, client: &Client, server: &mut Server) -> Poll<()> {
        let driver = server.driver.as_ref();
        let acked = driver.map_or(Ok(0), |driver| {
            driver.count_acked_replicas(client.last_write.get())
        });
        let is_closing = client.is_closing(cx);
        let until = self.deadline.as_mut();
        let is_late = until.is_some_and(|until| until.as_mut().poll(cx).is_ready());
        let wait_state = client.wait_state.get();
        let is_over = is_closing || is_late || wait_state != WaitState::Blocked;
        let mut reply = server.reply(&client.session.borrow());
        match acked {
            _ if wait_state == WaitState::Unblocked => {
                reply.error(UNBLOCKED);
            }
            Ok(acked) if is_over || acked as u64 >= self.replicas => {
                reply.integer(acked as i64);
            }
            Ok(_) => {
                if let Some(driver) = &mut server.driver {
                    driver.wake_later(cx);
                }
                return Poll::Pending;
            }
            Err(reason) => reply.error(reason),
        }
        client.wait_state.set(WaitState::None);
        Poll::Ready(())
    }
}

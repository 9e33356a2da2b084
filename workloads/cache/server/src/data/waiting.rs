//! `WAIT`: blocks one client until enough replicas have its writes, or until the timeout.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_cache_core::Wait;
use tokio::time::{Sleep, sleep};

use super::clients::{Client, Patience};
use super::shard::Shard;

/// A WAIT in progress.
pub struct Waiting {
    replicas: u64,
    /// `None` if there is no timeout.
    until: Option<Pin<Box<Sleep>>>,
}

impl Waiting {
    /// Blocks the client and starts the timeout.
    pub fn new(asked: Wait, client: &Client) -> Self {
        client.patience.set(Patience::Waits);
        let time = Some(Duration::from_millis(asked.millis)).filter(|time| !time.is_zero());
        Self {
            replicas: asked.replicas,
            until: time.map(|time| Box::pin(sleep(time))),
        }
    }

    /// Writes the reply once the wait is over.
    pub fn poll(&mut self, cx: &mut Context<'_>, client: &Client, shard: &mut Shard) -> Poll<()> {
        let seat = shard.seat.as_ref();
        let written = seat.map_or(Ok(0), |seat| seat.written_by(client.wrote.get()));
        let is_ending = client.is_ending(cx);
        let until = self.until.as_mut();
        let is_late = until.is_some_and(|until| until.as_mut().poll(cx).is_ready());
        let patience = client.patience.get();
        let is_over = is_ending || is_late || patience != Patience::Waits;
        let mut reply = shard.reply(&client.session.borrow());
        match written {
            _ if patience == Patience::Unblocked => {
                reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
            }
            Ok(written) if is_over || written as u64 >= self.replicas => {
                reply.integer(written as i64);
            }
            Ok(_) => {
                if let Some(seat) = &mut shard.seat {
                    seat.wake_later(cx);
                }
                return Poll::Pending;
            }
            Err(why) => reply.error(why),
        }
        client.patience.set(Patience::None);
        Poll::Ready(())
    }
}

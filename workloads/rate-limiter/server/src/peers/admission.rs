//! Carries the messages of admission control between RateLimiter members.

use std::io;

use quorate_rate_limiter_core::admission::{PeerMessage, Topology};
use tokio::sync::mpsc;

use super::{Peers, lock};

impl Peers {
    /// Sets the receiver of admission messages. Earlier ones are dropped.
    pub fn set_admission_inbox(&self, inbox: mpsc::Sender<PeerMessage>) {
        self.admission_inbox
            .set(inbox)
            .expect("admission starts once");
    }

    /// Who coordinates a protected service now.
    pub fn topology(&self, service: &str) -> Topology {
        Topology::of(service, &lock(&self.membership), self.now())
    }

    /// Returns whether the message was queued on an open connection.
    pub fn send_admission(&self, to: &str, message: &PeerMessage) -> bool {
        lock(&self.connections)
            .get(to)
            .is_some_and(|it| it.send_frame(message.to_frame().into()))
    }

    pub(super) async fn on_admission_frame(&self, frame: &[u8]) -> io::Result<()> {
        let message = PeerMessage::from_frame(frame).map_err(io::Error::other)?;
        if let Some(inbox) = self.admission_inbox.get() {
            // The receiver ends only with the process.
            let _ = inbox.send(message).await;
        }
        Ok(())
    }
}

//! Detects stalled HTTP/2 responses. A client can keep its connection alive but never open a stream's flow-control window,
//! and the pending response then holds memory and admission budget. In HTTP/1 the socket itself stalls, which
//! [`crate::write_timeout`] detects.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Tracks the in-flight responses of one connection.
#[derive(Clone, Debug, Default)]
pub struct Flow(Arc<Mutex<UnderWay>>);

#[derive(Debug, Default)]
struct UnderWay {
    next: u64,
    /// When each response began to wait for the client.
    waiting: BTreeMap<u64, Instant>,
}

/// Tracks one response until it is dropped.
#[derive(Debug)]
pub struct Sending {
    flow: Flow,
    id: u64,
}

impl Flow {
    /// Starts tracking a response, initially waiting for the client.
    pub fn begin(&self) -> Sending {
        let mut under_way = self.lock();
        let id = under_way.next;
        under_way.next += 1;
        under_way.waiting.insert(id, Instant::now());
        Sending {
            flow: self.clone(),
            id,
        }
    }

    /// Completes when some response has waited `timeout` for the client.
    pub async fn stalled(&self, patience: Duration) {
        loop {
            tokio::time::sleep(patience / 4).await;
            let now = Instant::now();
            let under_way = self.lock();
            let mut waiting = under_way.waiting.values();
            if waiting.any(|since| now.duration_since(*since) >= patience) {
                return;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, UnderWay> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Sending {
    /// The client accepted the previous frame and the next one is ready: restarts the timer.
    pub fn taken(&self) {
        self.flow.lock().waiting.insert(self.id, Instant::now());
    }

    /// The body has no frame ready: stops the timer, since the client is not the cause.
    pub fn waits_for_us(&self) {
        self.flow.lock().waiting.remove(&self.id);
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.flow.lock().waiting.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_millis(400);

    #[tokio::test]
    async fn only_an_answer_that_waits_for_its_client_stalls() {
        let flow = Flow::default();
        let within = |time: Duration| tokio::time::timeout(time, flow.stalled(PATIENCE));
        assert!(within(PATIENCE * 3).await.is_err(), "nothing is under way");
        let ours = flow.begin();
        ours.waits_for_us();
        drop(flow.begin());
        assert!(within(PATIENCE * 3).await.is_err(), "it is our turn");
        for _ in 0..4 {
            ours.taken();
            assert!(within(PATIENCE / 2).await.is_err(), "it moves");
        }
        let (_other, begun) = (flow.begin(), Instant::now());
        flow.stalled(PATIENCE).await;
        assert!(begun.elapsed() < PATIENCE, "the first of them counts");
    }
}

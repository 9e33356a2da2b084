//! Tokio and the system's clocks, as the runtime of the DynamoDB API.

use std::time::{Duration, Instant, SystemTime};

use quorate_kv_store_dynamodb::{BoxFuture, Runtime};

pub struct TokioRuntime {
    started: Instant,
}

impl TokioRuntime {
    pub fn new() -> Self {
        Self {
            started: Instant::now(),
        }
    }
}

impl Runtime for TokioRuntime {
    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        let since_epoch = SystemTime::UNIX_EPOCH.elapsed();
        since_epoch.map_or(0, |it| it.as_millis() as u64)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        tokio::spawn(task);
    }
}

//! The tests' runtime, on real time.

use std::time::{Duration, Instant};

use crate::{BoxFuture, Runtime};

/// Its monotonic clock counts from this instant.
pub struct TestRuntime(pub Instant);

pub fn now_ms() -> u64 {
    jiff::Timestamp::now().as_millisecond().unsigned_abs()
}

impl Runtime for TestRuntime {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        now_ms()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        tokio::spawn(task);
    }
}

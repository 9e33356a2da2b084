//! Threads that send calls concurrently.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use quorate_kafka_client::{Call, Error, Reply};

use crate::pool::Pool;

/// A consumer needs up to two calls per topic and broker, and a producer one per broker.
const MAX_CALLS_IN_FLIGHT: usize = 2048;
const THREAD_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends each call on a thread of its own. Idle threads are reused, and exit after a while.
#[derive(Clone)]
pub struct Driver(Arc<Shared>);

struct Shared {
    pool: Pool,
    deliver: Box<dyn Fn(Reply) + Send + Sync>,
    queue: Mutex<Queue>,
    has_calls: Condvar,
}

#[derive(Default)]
struct Queue {
    calls: VecDeque<Call>,
    /// Queued and running calls. It never exceeds `threads`, so no call waits behind a long poll.
    in_flight: usize,
    threads: usize,
}

impl Driver {
    /// A driver that passes one reply per call to `deliver`.
    pub fn new(pool: Pool, deliver: impl Fn(Reply) + Send + Sync + 'static) -> Self {
        Self(Arc::new(Shared {
            pool,
            deliver: Box::new(deliver),
            queue: Mutex::default(),
            has_calls: Condvar::new(),
        }))
    }

    /// Starts a call. If there are too many, its failure is delivered on this thread.
    pub fn send(&self, call: Call) {
        let id = call.id;
        match self.enqueue(call) {
            Ok(()) => self.0.has_calls.notify_one(),
            Err(reason) => (self.0.deliver)(Reply {
                id,
                result: Err(Error::Unavailable(reason)),
            }),
        }
    }

    fn enqueue(&self, call: Call) -> Result<(), String> {
        let mut queue = self.0.queue();
        if queue.in_flight == MAX_CALLS_IN_FLIGHT {
            return Err(format!(
                "{MAX_CALLS_IN_FLIGHT} requests are already in flight"
            ));
        }
        if queue.in_flight == queue.threads {
            let shared = Arc::clone(&self.0);
            let thread = std::thread::Builder::new().name("kafka".into());
            thread
                .spawn(move || shared.run())
                .map_err(|error| format!("cannot start a thread: {error}"))?;
            queue.threads += 1;
        }
        queue.in_flight += 1;
        queue.calls.push_back(call);
        Ok(())
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no panic under the lock")
    }

    fn run(&self) {
        while let Some(call) = self.next_call() {
            (self.deliver)(self.pool.call(call));
            self.queue().in_flight -= 1;
        }
    }

    fn next_call(&self) -> Option<Call> {
        let waited =
            self.has_calls
                .wait_timeout_while(self.queue(), THREAD_IDLE_TIMEOUT, |queue| {
                    queue.calls.is_empty()
                });
        let (mut queue, _) = waited.expect("no panic under the lock");
        let call = queue.calls.pop_front();
        if call.is_none() {
            queue.threads -= 1;
        }
        call
    }
}

//! Opens, creates and closes a broker's logs on several threads.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_commit_log_core::Executor;

/// The threads mostly wait for fsyncs. Each may hold a read buffer and one log's summary.
const THREADS: usize = 16;

/// Calls its function after each job, with the number of finished jobs and of all.
pub struct LogThreads<F>(pub F);

impl<F: Fn(u64, u64) + Sync> Executor for LogThreads<F> {
    fn map<T: Send, R: Send>(&self, items: Vec<T>, job: impl Fn(T) -> R + Sync) -> Vec<R> {
        let total = items.len();
        let queue = Mutex::new(items);
        let finished = AtomicU64::new(0);
        let work = || {
            let results = std::iter::from_fn(|| queue.lock().ok()?.pop()).map(&job);
            let report = |_: &R| self.0(finished.fetch_add(1, Relaxed) + 1, total as u64);
            results.inspect(report).collect::<Vec<_>>()
        };
        std::thread::scope(|scope| {
            let threads = Vec::from_iter((0..THREADS.min(total)).map(|_| scope.spawn(work)));
            let results = threads.into_iter().map(|thread| thread.join());
            results
                .flat_map(|results| results.expect("a panic ends the process"))
                .collect()
        })
    }

    fn for_each(count: usize, job: &(dyn Fn(usize) + Sync)) {
        LogThreads(|_: u64, _: u64| {}).map(Vec::from_iter(0..count), job);
    }
}

//! Runs the same disk work for many logs, when a broker opens, creates or closes them.

/// Runs independent jobs, possibly in parallel. Each log needs a few fsyncs, and a file system
/// commits concurrent ones together.
pub trait Executor {
    /// Calls `job` with each item, and returns the results in any order.
    fn map<T: Send, R: Send>(&self, items: Vec<T>, job: impl Fn(T) -> R + Sync) -> Vec<R>;

    /// Calls `job` with each number below `count`. A running broker keeps this function.
    fn for_each(count: usize, job: &(dyn Fn(usize) + Sync));
}

/// Runs the jobs in order on the calling thread.
pub struct Sequential;

impl Executor for Sequential {
    fn map<T: Send, R: Send>(&self, items: Vec<T>, job: impl Fn(T) -> R + Sync) -> Vec<R> {
        items.into_iter().map(job).collect()
    }

    fn for_each(count: usize, job: &(dyn Fn(usize) + Sync)) {
        (0..count).for_each(job);
    }
}

//! The clocks, timers and tasks that the server or the simulator supplies.

use std::time::Duration;

use futures::FutureExt;
pub use futures::future::BoxFuture;
use futures::future::RemoteHandle;

/// The environment of the API's futures.
pub trait Runtime: Send + Sync + 'static {
    /// Monotonic time since any fixed moment.
    fn now(&self) -> Duration;

    /// Milliseconds since the Unix epoch: the clock of expiry times. It can jump.
    fn wall_ms(&self) -> u64;

    /// Completes once `duration` has passed.
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()>;

    /// Runs a task in the background, to its end.
    fn spawn(&self, task: BoxFuture<'static, ()>);
}

impl dyn Runtime {
    /// Runs a task in the background, until it ends or its handle is dropped.
    pub(crate) fn spawn_with_handle(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> RemoteHandle<()> {
        let (task, handle) = task.remote_handle();
        self.spawn(task.boxed());
        handle
    }
}

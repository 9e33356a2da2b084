//! Background tasks that a member cannot serve without. If one ends, the member exits.
//!
//! Otherwise the member would stay ready while, for example, nothing writes its log. During a
//! shutdown, tasks may end in any order.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::sync::watch;

/// How long the member has to fail by itself. A task often ends because the part that feeds it has
/// failed, and that part's error names the cause.
const FAILURE_DELAY: Duration = Duration::from_secs(5);

static PROCESS: LazyLock<RequiredTasks> = LazyLock::new(RequiredTasks::default);

/// A required task has ended while the member was not shutting down.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the background task \"{0}\" has ended, and the member cannot serve without it")]
pub struct TaskEnded(&'static str);

/// Runs `task`, which must not end before the member shuts down.
pub async fn required<T>(name: &'static str, task: impl Future<Output = T>) -> T {
    let output = task.await;
    PROCESS.on_end(name);
    output
}

/// Lets required tasks end from now on.
pub(crate) fn begin_shutdown() {
    PROCESS.begin_shutdown();
}

/// Completes when the process must exit because a required task has ended.
pub(crate) async fn failure() -> TaskEnded {
    PROCESS.failure(FAILURE_DELAY).await
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Running,
    /// The name of the first task that ended.
    Ended(&'static str),
    ShuttingDown,
}

#[derive(Default)]
struct RequiredTasks(watch::Sender<State>);

impl RequiredTasks {
    fn on_end(&self, name: &'static str) {
        self.0.send_modify(|state| {
            if matches!(state, State::Running) {
                *state = State::Ended(name);
            }
        });
    }

    fn begin_shutdown(&self) {
        self.0.send_replace(State::ShuttingDown);
    }

    async fn failure(&self, delay: Duration) -> TaskEnded {
        let mut state = self.0.subscribe();
        let has_changed = state.wait_for(|it| !matches!(it, State::Running)).await;
        drop(has_changed.expect("`self` holds the sender"));
        tokio::time::sleep(delay).await;
        let state = *state.borrow();
        match state {
            State::Ended(name) => TaskEnded(name),
            State::ShuttingDown => std::future::pending().await,
            State::Running => unreachable!("the state never returns to `Running`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_task_that_ends_is_the_failure() {
        let tasks = RequiredTasks::default();
        tasks.on_end("log");
        tasks.on_end("bus");
        assert_eq!(tasks.failure(Duration::ZERO).await, TaskEnded("log"));
    }

    #[tokio::test]
    async fn tasks_may_end_during_a_shutdown() {
        let tasks = RequiredTasks::default();
        tasks.begin_shutdown();
        tasks.on_end("log");
        let failure = tasks.failure(Duration::ZERO);
        let failure = tokio::time::timeout(Duration::from_millis(50), failure).await;
        assert!(failure.is_err(), "{failure:?}");
    }
}

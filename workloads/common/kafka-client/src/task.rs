//! Futures that their owner polls after each input. There is no executor and no waker.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

/// A slot for one running operation. Dropping or replacing the operation cancels it.
pub struct Task<'a, T>(Option<Pin<Box<dyn Future<Output = T> + Send + 'a>>>);

impl<T> Default for Task<'_, T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<'a, T> Task<'a, T> {
    /// A slot with this operation, which starts at the first [`Self::poll`].
    pub fn new(operation: impl Future<Output = T> + Send + 'a) -> Self {
        Self(Some(Box::pin(operation)))
    }

    /// Whether the slot holds an operation.
    pub fn is_running(&self) -> bool {
        self.0.is_some()
    }

    /// Advances the operation. When it ends, returns its result and empties the slot.
    pub fn poll(&mut self) -> Option<T> {
        let context = &mut Context::from_waker(Waker::noop());
        let Poll::Ready(result) = self.0.as_mut()?.as_mut().poll(context) else {
            return None;
        };
        self.0 = None;
        Some(result)
    }
}

/// Runs tasks concurrently, and returns their results in the order of completion.
pub(crate) async fn join_all<T>(mut tasks: Vec<Task<'_, T>>) -> Vec<T> {
    let mut results = Vec::new();
    poll_fn(|_| {
        results.extend(tasks.iter_mut().filter_map(Task::poll));
        if results.len() < tasks.len() {
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(&mut results))
    })
    .await
}

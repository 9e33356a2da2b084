//! A channel for one value, from the event loop to a future.

use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

struct Slot<T> {
    value: Option<T>,
    waker: Waker,
}

/// If it is dropped, the future never completes.
pub struct Sender<T>(Arc<Mutex<Slot<T>>>);

impl<T> Sender<T> {
    pub fn send(self, value: T) {
        let mut slot = self.0.lock().expect("one thread uses the channel");
        slot.value = Some(value);
        slot.waker.wake_by_ref();
    }
}

pub fn channel<T>() -> (Sender<T>, impl Future<Output = T>) {
    let slot = Arc::new(Mutex::new(Slot {
        value: None,
        waker: Waker::noop().clone(),
    }));
    let sender = Sender(Arc::clone(&slot));
    let receiver = std::future::poll_fn(move |context| {
        let mut slot = slot.lock().expect("one thread uses the channel");
        slot.waker.clone_from(context.waker());
        slot.value.take().map_or(Poll::Pending, Poll::Ready)
    });
    (sender, receiver)
}

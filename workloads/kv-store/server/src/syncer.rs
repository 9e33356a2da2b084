//! Group commit: a thread that flushes a store once for all waiting requests.

use std::io;
use std::sync::{Arc, mpsc};
use std::thread::{Builder, JoinHandle};

use quorate_kv_store_core::node::Input;
use quorate_store::StateStore;

use crate::handle::{Event, Handle};

pub struct Syncer {
    requests: mpsc::Sender<u64>,
    thread: JoinHandle<()>,
}

impl Syncer {
    pub fn start(name: &str, store: Arc<dyn StateStore>, node: Handle) -> io::Result<Self> {
        let (requests, queue) = mpsc::channel();
        let thread = Builder::new().name(name.into()).spawn(move || {
            let mut ids = Vec::new();
            while let Ok(first) = queue.recv() {
                ids.push(first);
                ids.extend(queue.try_iter());
                // A later flush could succeed although these writes are lost, so there is no retry.
                if let Err(error) = store.flush() {
                    node.send(Event::SyncFailed(error));
                    return;
                }
                ids.drain(..).for_each(|id| node.input(Input::Synced(id)));
            }
        })?;
        Ok(Self { requests, thread })
    }

    pub fn sync(&self, id: u64) {
        // The thread has reported its error if it has ended.
        let _ = self.requests.send(id);
    }

    /// Waits for the requested flushes.
    pub fn stop(self) {
        drop(self.requests);
        self.thread.join().expect("a flush does not panic");
    }
}

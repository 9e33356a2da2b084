//! Access to the broker from other threads: jobs run on the data thread, between client requests.

use std::cell::RefCell;
use std::rc::Rc;

use quorate_commit_log_core::Broker;
use tokio::sync::{mpsc, oneshot};

use super::shard::Shard;

/// Capacity of the job queue. Callers wait when it is full.
const QUEUE: usize = 64;

type Errand = Box<dyn FnOnce(&mut Broker) + Send>;

/// Submits jobs to the data thread.
#[derive(Clone)]
pub struct Door(mpsc::Sender<Errand>);

/// The receiving end of the job queue.
pub struct Errands(mpsc::Receiver<Errand>);

/// Creates the job queue.
pub fn open() -> (Door, Errands) {
    let (sender, receiver) = mpsc::channel(QUEUE);
    (Door(sender), Errands(receiver))
}

impl Door {
    /// Runs a job and returns its result; `None` if the data thread has stopped.
    pub async fn run<T: Send + 'static>(
        &self,
        errand: impl FnOnce(&mut Broker) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        // The caller may have gone away.
        let errand: Errand = Box::new(move |broker| drop(sender.send(errand(broker))));
        self.0.send(errand).await.ok()?;
        receiver.await.ok()
    }
}

impl Errands {
    /// Runs jobs until every handle is dropped.
    pub async fn run(mut self, shard: Rc<RefCell<Shard>>) {
        while let Some(errand) = self.0.recv().await {
            errand(&mut shard.borrow_mut().broker);
        }
    }
}

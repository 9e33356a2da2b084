//! Thread-safe access to the tree. An operation that a fault delays waits on its own thread.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::fault::Fault;
use super::tree::Tree;

/// The tree, and a condition variable that signals the end of faults.
pub(super) struct Shared {
    tree: Mutex<Tree>,
    healed: Condvar,
}

impl Shared {
    pub(super) fn new(tree: Tree) -> Self {
        Self {
            tree: Mutex::new(tree),
            healed: Condvar::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Tree> {
        self.tree.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn heal(&self) {
        self.lock().heal();
        self.healed.notify_all();
    }

    /// Applies a change to inode `number`, at once or on a new thread when its fault allows. The single FUSE thread must never
    /// block.
    pub(super) fn change(
        self: &Arc<Self>,
        number: u64,
        change: impl FnOnce(&mut Tree) + Send + 'static,
    ) {
        let mut tree = self.lock();
        let waits = match tree.fault(number) {
            Some((_, Fault::Slow(time))) => time,
            Some((_, Fault::Frozen)) => Duration::ZERO,
            _ => return change(&mut tree),
        };
        let shared = Arc::clone(self);
        std::thread::spawn(move || {
            std::thread::sleep(waits);
            let held = |tree: &mut Tree| matches!(tree.fault(number), Some((_, Fault::Frozen)));
            let tree = shared.healed.wait_while(shared.lock(), held);
            change(&mut tree.unwrap_or_else(PoisonError::into_inner));
        });
    }
}

//! Publishes which node of the plan the worker runs, for a sampling profiler.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The index of the running node, shared between clones. The core never reads it, so it stays
/// deterministic. Rows may pass through the nodes one by one, which is too often to read a clock.
#[derive(Clone, Debug, Default)]
pub struct ActiveNode(Arc<AtomicUsize>);

impl ActiveNode {
    pub(crate) fn set(&self, node: usize) {
        self.0.store(node + 1, Relaxed);
    }

    pub(crate) fn clear(&self) {
        self.0.store(0, Relaxed);
    }

    /// `None` while the worker waits, or does work that belongs to no node.
    pub fn get(&self) -> Option<usize> {
        self.0.load(Relaxed).checked_sub(1)
    }
}

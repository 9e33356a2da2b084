//! Memory that counts against a budget while another thread or task holds it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

/// Memory reserved for another thread or task. It counts towards a shared total until dropped.
#[derive(Debug, Default)]
pub struct Reservation {
    bytes: usize,
    total: Option<Arc<AtomicUsize>>,
}

impl Reservation {
    /// The reserved size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds to the reservation and to `total`, which must be the same in every call.
    pub fn grow(&mut self, total: &Arc<AtomicUsize>, more: usize) {
        self.total
            .get_or_insert_with(|| Arc::clone(total))
            .fetch_add(more, Relaxed);
        self.bytes += more;
    }

    /// Shrinks the reservation to these bytes, and ties it to their lifetime.
    pub fn attach(mut self, bytes: impl Into<Bytes>) -> Bytes {
        let bytes = bytes.into();
        self.shrink(bytes.len());
        Bytes::from_owner(ReservedBytes {
            bytes,
            _reservation: self,
        })
    }

    fn shrink(&mut self, to: usize) {
        if let Some(total) = self.total.as_ref().filter(|_| to < self.bytes) {
            total.fetch_sub(self.bytes - to, Relaxed);
            self.bytes = to;
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(0);
    }
}

struct ReservedBytes {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

//! A reserved part of the budget.

use bytes::Bytes;

use super::pool::{Class, Pool};
use super::{Exhausted, Use};

/// Reserved bytes, which are released on drop.
#[derive(Debug)]
pub struct Reservation {
    pool: &'static Pool,
    class: Class,
    bytes: usize,
}

impl Default for Reservation {
    /// An empty reservation of the process's memory for replies.
    fn default() -> Self {
        Self::new(super::global().pool(Use::Reply), Class::Small, 0)
    }
}

impl Reservation {
    pub(super) fn new(pool: &'static Pool, class: Class, bytes: usize) -> Self {
        Self { pool, class, bytes }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Releases all but `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        let released = self.bytes.saturating_sub(bytes);
        self.bytes -= released;
        self.pool.release(self.class, released);
    }

    /// Reserves `more` bytes, if they are free now.
    pub fn try_grow(&mut self, more: usize) -> Result<(), Exhausted> {
        let bytes = self.bytes + more;
        let may_stay = Class::of(bytes) == Class::Small || self.class == Class::Large;
        if self.bytes > 0 && may_stay && self.pool.try_add_to(self.class, self.bytes, more) {
            self.bytes = bytes;
        } else {
            let class = self.pool.try_add(bytes);
            *self = Self::new(self.pool, class.ok_or(Exhausted(self.pool.usage))?, bytes);
        }
        Ok(())
    }

    /// Counts `more` bytes that are allocated already, even beyond the limit.
    pub fn grow(&mut self, more: usize) {
        if self.try_grow(more).is_err() {
            let bytes = self.bytes + more;
            self.shrink_to(0);
            self.class = Class::of(bytes);
            self.pool.force_add_to(self.class, bytes);
            self.bytes = bytes;
        }
    }

    /// Holds the reservation until the last clone or slice of the result is dropped. A slice must
    /// not be kept in a store or a cache.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Attached {
            bytes,
            _reservation: self,
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

struct Attached {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Attached {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

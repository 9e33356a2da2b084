//! The expiry of hash fields.
//!
//! Every read hides the fields that have expired. Only the primary's active expiry deletes them, and its replicas get the
//! deletions. A hash therefore exists for up to one tick after its last field has expired.

use std::collections::BTreeSet;

use super::{DATABASES, Key, Keyspace, WriteError};
use crate::Millis;
use crate::change::swapped;
use crate::collection::Edit;
use crate::memory::EntryAddr;
use crate::planted::planted;

/// The notification for fields that have expired.
pub(crate) const FIELDS_EXPIRED: &str = "hexpired";
/// The memory of a timer, besides its key.
const TIMER_BYTES: usize = 80;

/// One timer for each hash that has a field with an expiry: the earliest such time, the database and the key.
#[derive(Debug, Default)]
pub(super) struct FieldTimers {
    timers: BTreeSet<(Millis, u8, Box<[u8]>)>,
    /// The timers that became due while their slots were being imported.
    suspended: BTreeSet<(Millis, u8, Box<[u8]>)>,
    /// The number of timers, per database.
    counts: [usize; DATABASES as usize],
    bytes: usize,
}

impl FieldTimers {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Follows a change of a hash's earliest expiry.
    #[inline]
    pub fn reset(&mut self, database: u8, name: &[u8], from: Option<Millis>, to: Option<Millis>) {
        if from == to {
            return;
        }
        if let Some(at) = from {
            let timer = (at, database, Box::from(name));
            let was_set = self.timers.remove(&timer) || self.suspended.remove(&timer);
            assert!(was_set, "a hash with an expiry has a timer");
            self.counts[usize::from(database)] -= 1;
            self.bytes -= TIMER_BYTES + name.len();
        }
        if let Some(at) = to {
            self.timers.insert((at, database, name.into()));
            self.counts[usize::from(database)] += 1;
            self.bytes += TIMER_BYTES + name.len();
        }
    }

    /// Makes the suspended timers due again.
    pub fn resume(&mut self) {
        self.timers.extend(std::mem::take(&mut self.suspended));
    }

    pub fn swap_databases(&mut self, first: u8, second: u8) {
        self.resume();
        self.counts.swap(first.into(), second.into());
        let old = std::mem::take(&mut self.timers).into_iter();
        self.timers = old
            .map(|(at, database, name)| (at, swapped(database, first, second), name))
            .collect();
    }
}

impl Keyspace {
    /// Whether any field of any hash has an expiry.
    pub fn has_field_expiry(&self) -> bool {
        let FieldTimers {
            timers, suspended, ..
        } = &self.collections.field_timers;
        !timers.is_empty() || !suspended.is_empty()
    }

    /// The number of hashes in a database that have a field with an expiry.
    pub fn count_volatile_hashes(&self, database: u8) -> usize {
        self.collections.field_timers.counts[usize::from(database)]
    }

    /// The expiry of a field, if it exists and has one.
    pub fn field_expiry(&self, addr: EntryAddr, name: &[u8]) -> Option<Millis> {
        let table = self.hash_table(addr)?;
        // Without any expiry, this saves the lookup.
        table.first_expiry()?;
        let expiry = table.expiry(table.position(name, self.hashing())?);
        expiry.filter(|at| *at > self.now)
    }

    /// Sets or clears the expiry of an existing field. Returns the hash's new address.
    pub fn expire_field(
        &mut self,
        key: &Key<'_>,
        mut addr: EntryAddr,
        name: &[u8],
        expires: Option<Millis>,
    ) -> Result<EntryAddr, WriteError> {
        if self.hash_table(addr).is_none() {
            addr = self.unpack_hash(key, addr)?;
        }
        self.edit(key, addr, Edit::ExpireField(name, expires));
        Ok(addr)
    }

    /// [`Self::set_field`] that keeps the field's expiry. Returns the hash's new address.
    pub fn update_field(
        &mut self,
        key: &Key<'_>,
        hash: Option<EntryAddr>,
        name: &[u8],
        value: &[u8],
    ) -> Result<EntryAddr, WriteError> {
        let expires = hash.and_then(|addr| self.field_expiry(addr, name));
        let (_, addr) = self.set_field(key, hash, name, value)?;
        match expires {
            Some(_) => self.expire_field(key, addr, name, expires),
            None => Ok(addr),
        }
    }

    /// Deletes at most `steps` expired fields. Returns whether none remains.
    pub(super) fn expire_due_fields(&mut self, mut steps: usize) -> bool {
        self.events.name = Some(FIELDS_EXPIRED);
        let paused = planted!(FieldExpiryNotReplicated).then(|| self.journal.pause());
        while let Some((database, name)) = self.due_hash().filter(|_| steps > 0) {
            if self.is_importing(&name) {
                let FieldTimers {
                    timers, suspended, ..
                } = &mut self.collections.field_timers;
                suspended.extend(timers.pop_first());
                steps -= 1;
                continue;
            }
            let key = self.key(database, &name);
            let addr = self.index.find(&self.pages, &key);
            let addr = addr.expect("a timer ends with its hash");
            while let Some(field) = self.due_field(addr).filter(|_| steps > 0) {
                self.edit(&key, addr, Edit::Remove(&field));
                self.statistics.expired_fields += 1;
                steps -= 1;
            }
            self.delete_if_empty(addr);
        }
        if let Some(was_enabled) = paused {
            self.journal.resume(was_enabled);
        }
        self.events.name = None;
        self.has_written = false;
        self.due_hash().is_none()
    }

    fn due_hash(&self) -> Option<(u8, Box<[u8]>)> {
        let (at, database, name) = self.collections.field_timers.timers.first()?;
        (*at <= self.now).then(|| (*database, name.clone()))
    }

    fn due_field(&self, addr: EntryAddr) -> Option<Vec<u8>> {
        let table = self.hash_table(addr)?;
        let (at, position) = table.first_expiry()?;
        (at <= self.now).then(|| table.field(position).0.to_vec())
    }
}

//! Reads and writes the fields of a hash in either form: packed into its entry (`fields`), or as a
//! collection once it is large or a field has an expiry. Expired fields are hidden.

use super::{Key, Keyspace, WriteError};
use crate::collection::{Collection, ENCODED_OVERHEAD, Edit, FIELD_OVERHEAD, HashTable};
use crate::memory::fields::{fields, fields_from, find};
use crate::memory::{EntryAddr, Kind};

impl Keyspace {
    pub(super) fn hash_table(&self, addr: EntryAddr) -> Option<&HashTable> {
        match self
            .is_hash_table(addr)
            .then(|| self.collection(addr))?
            .heap()?
        {
            Collection::Hash(table) => Some(table),
            _ => None,
        }
    }

    fn is_hash_table(&self, addr: EntryAddr) -> bool {
        self.entry(addr).kind() == Kind::HashTable
    }

    /// The value of a field.
    pub fn field(&mut self, key: &Key<'_>, addr: EntryAddr, name: &[u8]) -> Option<&[u8]> {
        if self.is_hash_table(addr) {
            return self.peek_field(addr, name);
        }
        Some(self.packed_field(key, addr, name)?.value)
    }

    /// [`Self::field`] without the index of a large packed hash.
    pub fn peek_field(&self, addr: EntryAddr, name: &[u8]) -> Option<&[u8]> {
        let Some(table) = self.hash_table(addr) else {
            return Some(find(self.entry(addr).value(), name)?.value);
        };
        self.live_field(table, table.position(name, self.hashing())?)
            .map(|(_, value)| value)
    }

    fn live_field<'a>(
        &self,
        table: &'a HashTable,
        position: usize,
    ) -> Option<(&'a [u8], &'a [u8])> {
        (!table.is_expired(position, self.now)).then(|| table.field(position))
    }

    /// All names with their values.
    pub fn all_fields(&self, addr: EntryAddr) -> impl Iterator<Item = (&[u8], &[u8])> {
        let table = self.hash_table(addr);
        let packed = table.map_or(self.entry(addr).value(), |_| &[]);
        let unpacked = table.into_iter().flat_map(move |table| {
            (0..table.len()).filter_map(move |at| self.live_field(table, at))
        });
        fields(packed)
            .map(|field| (field.name, field.value))
            .chain(unpacked)
    }

    /// The name and value at a location from [`Self::scan_fields`] or [`Self::sample_fields`].
    pub fn field_at(&self, addr: EntryAddr, location: u32) -> Option<(&[u8], &[u8])> {
        if let Some(table) = self.hash_table(addr) {
            return self.live_field(table, location as usize);
        }
        let field = fields_from(self.entry(addr).value(), location as usize).next()?;
        Some((field.name, field.value))
    }

    pub fn count_fields(&mut self, key: &Key<'_>, addr: EntryAddr) -> usize {
        match self.hash_table(addr) {
            Some(table) => table.count_live(self.now),
            None => self.count_packed_fields(key, addr),
        }
    }

    /// The locations of at least `wanted` fields, unless the hash ends first, and where to continue.
    /// Both forms have the same order, so a cursor survives the conversion.
    pub fn scan_fields(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        from: u32,
        wanted: usize,
    ) -> (Vec<u32>, Option<u32>) {
        if !self.is_hash_table(addr) {
            return self.scan_packed_fields(key, addr, from, wanted);
        }
        let (mut found, mut next) = (Vec::new(), Some(from));
        while let Some(from) = next.filter(|_| found.len() < wanted) {
            next = self
                .collections
                .get(self.entry(addr))
                .scan(from, self.hashing(), &mut found);
        }
        (found, next)
    }

    /// The locations of `count` random fields, or of all if there are fewer and none may repeat.
    pub fn sample_fields(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        (count, may_repeat): (usize, bool),
        random: &mut fastrand::Rng,
    ) -> Vec<u32> {
        let Some(table) = self.hash_table(addr) else {
            return self.sample_packed_fields(key, addr, (count, may_repeat), random);
        };
        let (len, live) = (table.len() as u32, table.count_live(self.now));
        let is_live = |at: &u32| !table.is_expired(*at as usize, self.now);
        let all = || Vec::from_iter((0..len).filter(is_live));
        if may_repeat && live > table.len() / 2 {
            let draws = std::iter::repeat_with(|| random.u32(..len));
            draws.filter(is_live).take(count).collect()
        } else if may_repeat {
            let all = all();
            (0..count)
                .filter_map(|_| random.choice(&all).copied())
                .collect()
        } else if count >= live {
            all()
        } else {
            let positions = self.collection(addr).shuffled(random).map(|at| at as u32);
            positions.filter(is_live).take(count).collect()
        }
    }

    /// Checks that setting these fields exceeds neither `maxValueBytes` nor `maxCollectionBytes`.
    pub fn check_fields<'a>(
        &mut self,
        key: &Key<'_>,
        hash: Option<EntryAddr>,
        fields: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Result<(), WriteError> {
        let measured = hash.filter(|_| self.max_collection_bytes.is_some());
        let before = match measured {
            Some(addr) if self.is_hash_table(addr) => self.collection(addr).encoded_bytes(),
            Some(addr) => self.packed_bytes(key, addr),
            None => 0,
        };
        let mut after = before;
        for (name, value) in fields {
            self.check_growth(0, name.len().max(value.len()))?;
            after = match measured.and_then(|addr| self.field(key, addr, name)) {
                Some(old) => (after + value.len()).saturating_sub(old.len()),
                None => after + name.len() + value.len() + FIELD_OVERHEAD,
            };
        }
        self.check_collection_limit(before, after)
    }

    /// Sets a field and clears its expiry, after [`Self::check_fields`]. Returns whether it is new, and the hash's new
    /// address.
    pub fn set_field(
        &mut self,
        key: &Key<'_>,
        hash: Option<EntryAddr>,
        name: &[u8],
        value: &[u8],
    ) -> Result<(bool, EntryAddr), WriteError> {
        // The journal repeats the key for each field.
        self.check_frame_size(|| 0)?;
        let addr = match hash {
            Some(addr) if self.is_hash_table(addr) => addr,
            _ if self.stays_packed(hash, name.len() + value.len()) => {
                return self.set_packed_field(key, hash, name, value);
            }
            Some(addr) => self.unpack_hash(key, addr)?,
            None => self.put_collection(key, Collection::new(Kind::HashTable), None)?,
        };
        let before = self.collection(addr).len();
        let may_be_expired = self
            .collection(addr)
            .heap()
            .and_then(Collection::first_field_expiry)
            .is_some_and(|at| at <= self.now);
        let is_hidden = may_be_expired && self.peek_field(addr, name).is_none();
        self.edit(key, addr, Edit::SetField(name, value));
        Ok((is_hidden || self.collection(addr).len() > before, addr))
    }

    fn stays_packed(&self, hash: Option<EntryAddr>, added: usize) -> bool {
        let length = hash.map_or(0, |addr| self.entry(addr).value().len());
        // A table needs more memory. Old snapshots can hold large packed hashes. Converting them all
        // could overfill the cache, so they stay packed up to the limit of a value.
        let mut max = self.max_value_bytes;
        if length <= self.large_bytes() {
            max = max.min(self.large_bytes());
        }
        length + added + ENCODED_OVERHEAD <= max
    }

    /// Converts a packed hash. This is not journalled: a replica does it at its first `SetField` or `ExpireField`.
    pub(super) fn unpack_hash(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
    ) -> Result<EntryAddr, WriteError> {
        let mut table = Collection::new(Kind::HashTable);
        table.apply(Edit::Extend(self.entry(addr).value()), self.hashing());
        let was_enabled = self.journal.pause();
        let stored = self.put_collection(key, table, self.entry(addr).expires());
        self.journal.resume(was_enabled);
        stored
    }

    /// Deletes a field. Returns whether it existed, and the hash's new address. A hash without
    /// fields is deleted.
    pub fn delete_field(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        name: &[u8],
    ) -> Result<(bool, Option<EntryAddr>), WriteError> {
        self.check_frame_size(|| 0)?;
        let Some(table) = self.hash_table(addr) else {
            return self.delete_packed_field(key, addr, name);
        };
        if self.peek_field(addr, name).is_none() {
            return Ok((false, Some(addr)));
        }
        let rest = (table.len() > 1).then_some(addr);
        self.edit(key, addr, Edit::Remove(name));
        self.delete_if_empty(addr);
        Ok((true, rest))
    }
}

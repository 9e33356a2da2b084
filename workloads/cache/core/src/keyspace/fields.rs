//! Reads and writes the fields of packed hashes. A small hash is searched linearly. A large one gets an index of field offsets.
//!
//! An index is built on first use and dropped when the value changes by another path. It is never replicated.

use std::collections::BTreeSet;
use std::ops::Range;

use super::Cause;
use super::{Key, Keyspace, WriteError};
use crate::hashing::Hashing;
use crate::memory::fields::{Field, fields, fields_from, find, tombstone, write_name, write_value};
use crate::memory::{EntryAddr, EntryLayout, Kind};
use crate::table::Table;

/// The field offsets of one large hash.
#[derive(Clone, Debug)]
pub(super) struct FieldIndex {
    /// The key's fingerprint.
    hash: u64,
    starts: Table<u32>,
    /// The bytes of deleted fields.
    dead: usize,
}

impl FieldIndex {
    fn new(hash: u64, value: &[u8], hashing: &Hashing) -> Self {
        let mut starts = Table::default();
        let mut live = 0;
        for field in fields(value) {
            live += field.all.len();
            starts.insert(hashing.hash(field.name), field.all.start as u32, |start| {
                hash_at(value, *start, hashing)
            });
        }
        Self {
            hash,
            starts,
            dead: value.len() - live,
        }
    }

    fn find<'a>(&self, value: &'a [u8], name: &[u8], hashing: &Hashing) -> Option<Field<'a>> {
        let at = |start: &u32| fields_from(value, *start as usize).next();
        let is_match = |start: &u32| at(start).is_some_and(|field| field.name == name);
        at(&self.starts.find(hashing.hash(name), is_match)?)
    }
}

fn hash_at(value: &[u8], start: u32, hashing: &Hashing) -> u64 {
    let field = fields_from(value, start as usize).next();
    field.map_or(0, |field| hashing.hash(field.name))
}

/// An LRU cache of field indexes.
#[derive(Clone, Debug, Default)]
pub(crate) struct LargeHashes {
    indexes: Vec<FieldIndex>,
    bytes: usize,
}

/// The capacity of that cache. Few hashes are large, and an index can be rebuilt.
const MAX_INDEXED_HASHES: usize = 64;

impl LargeHashes {
    /// Drops the index of a key whose value has changed.
    #[inline]
    pub fn invalidate(&mut self, key: &Key<'_>) {
        if !self.indexes.is_empty() {
            self.take(key);
        }
    }

    fn take(&mut self, key: &Key<'_>) -> Option<FieldIndex> {
        let hash = key.identity();
        let at = self.indexes.iter().position(|index| index.hash == hash)?;
        let index = self.indexes.remove(at);
        self.bytes -= index.starts.bytes();
        Some(index)
    }

    /// Stores an index, evicting the least recently used one if the cache is full.
    fn keep(&mut self, index: FieldIndex) {
        if self.indexes.len() == MAX_INDEXED_HASHES {
            self.bytes -= self.indexes.remove(0).starts.bytes();
        }
        self.bytes += index.starts.bytes();
        self.indexes.push(index);
    }

    pub fn clear(&mut self) {
        *self = Self::default();
    }

    pub fn size(&self) -> usize {
        self.bytes
    }
}

impl Keyspace {
    /// Takes a large hash's index out of the cache, or builds it.
    fn take_field_index(&mut self, key: &Key<'_>, addr: EntryAddr) -> FieldIndex {
        let value = self.pages.entry(addr).value();
        let index = self.large_hashes.take(key);
        index.unwrap_or_else(|| FieldIndex::new(key.identity(), value, &self.index.hashing))
    }

    /// A field of a hash.
    pub(super) fn packed_field(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        name: &[u8],
    ) -> Option<Field<'_>> {
        if self.pages.entry(addr).value().len() <= self.small_hash_bytes {
            return find(self.pages.entry(addr).value(), name);
        }
        let index = self.take_field_index(key, addr);
        let found = index.find(self.pages.entry(addr).value(), name, &self.index.hashing);
        self.large_hashes.keep(index);
        found
    }

    /// The size of a hash without its deleted fields.
    pub(super) fn packed_bytes(&mut self, key: &Key<'_>, addr: EntryAddr) -> usize {
        let length = self.pages.entry(addr).value().len();
        if length <= self.small_hash_bytes {
            return length;
        }
        let index = self.take_field_index(key, addr);
        let live = length - index.dead;
        self.large_hashes.keep(index);
        live
    }

    /// How many fields a hash has.
    pub(super) fn count_packed_fields(&mut self, key: &Key<'_>, addr: EntryAddr) -> usize {
        if self.pages.entry(addr).value().len() <= self.small_hash_bytes {
            return fields(self.pages.entry(addr).value()).count();
        }
        let index = self.take_field_index(key, addr);
        let count = index.starts.len();
        self.large_hashes.keep(index);
        count
    }

    /// The offsets of at least `wanted` fields from position `from` on, unless the hash ends first, and where to continue. A
    /// small hash is returned whole, as in Redis.
    pub(super) fn scan_packed_fields(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        from: u32,
        wanted: usize,
    ) -> (Vec<u32>, Option<u32>) {
        if self.pages.entry(addr).value().len() <= self.small_hash_bytes {
            return (self.field_offsets(addr), None);
        }
        let index = self.take_field_index(key, addr);
        let value = self.pages.entry(addr).value();
        let hasher = |start: &u32| hash_at(value, *start, &self.index.hashing);
        let (mut starts, mut next) = (Vec::new(), Some(from));
        while let Some(from) = next.filter(|_| starts.len() < wanted) {
            next = index.starts.scan(from, hasher, &mut starts);
        }
        self.large_hashes.keep(index);
        starts.sort_unstable();
        (starts, next)
    }

    /// The offsets of `count` random fields, or of all fields if there are fewer and none may repeat.
    pub(super) fn sample_packed_fields(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        (count, may_repeat): (usize, bool),
        random: &mut fastrand::Rng,
    ) -> Vec<u32> {
        let is_small = self.pages.entry(addr).value().len() <= self.small_hash_bytes;
        // Drawing distinct fields one by one is only fast while few draws collide.
        if is_small || count > self.count_packed_fields(key, addr) / 4 {
            let mut starts = self.field_offsets(addr);
            if may_repeat {
                return (0..count)
                    .filter_map(|_| random.choice(&starts).copied())
                    .collect();
            }
            random.shuffle(&mut starts);
            starts.truncate(count);
            return starts;
        }
        let index = self.take_field_index(key, addr);
        let mut seen = BTreeSet::new();
        let starts = std::iter::from_fn(|| index.starts.random(random))
            .filter(|start| may_repeat || seen.insert(*start))
            .take(count)
            .collect();
        self.large_hashes.keep(index);
        starts
    }

    fn field_offsets(&self, addr: EntryAddr) -> Vec<u32> {
        let all = fields(self.pages.entry(addr).value());
        all.map(|field| field.all.start as u32).collect()
    }

    /// Sets a field. Returns whether it is new, and the hash's new address.
    pub(super) fn set_packed_field(
        &mut self,
        key: &Key<'_>,
        hash: Option<EntryAddr>,
        name: &[u8],
        value: &[u8],
    ) -> Result<(bool, EntryAddr), WriteError> {
        let mut bytes = Vec::with_capacity(name.len() + value.len() + 10);
        write_name(&mut bytes, name);
        let head = bytes.len();
        write_value(&mut bytes, value);
        let Some(addr) = hash else {
            let layout = EntryLayout {
                kind: Kind::Hash,
                database: key.database,
                key: key.name.len(),
                value: bytes.len(),
                expires: None,
            };
            return Ok((
                true,
                self.put(key, layout, |to| to.copy_from_slice(&bytes))?,
            ));
        };
        let length = self.pages.entry(addr).value().len();
        let found = self
            .packed_field(key, addr, name)
            .map(|field| (field.all, field.tail));
        let replaced = found.as_ref().map_or(0, |(all, _)| all.len());
        if length <= self.small_hash_bytes {
            self.check_growth(length, length - replaced + bytes.len())?;
            return match found {
                Some((_, tail)) => Ok((false, self.splice(key, addr, tail, &bytes[head..])?)),
                None => Ok((true, self.splice(key, addr, length..length, &bytes)?)),
            };
        }
        let mut index = self.take_field_index(key, addr);
        let live = length - index.dead;
        if let Err(error) = self.check_growth(live, live - replaced + bytes.len()) {
            self.large_hashes.keep(index);
            return Err(error);
        }
        let addr = match &found {
            Some((_, tail)) if tail.len() == bytes.len() - head => {
                self.splice(key, addr, tail.clone(), &bytes[head..])?
            }
            _ => {
                let addr = match &found {
                    Some((all, _)) => self.mark_deleted(key, addr, &mut index, all)?,
                    None => addr,
                };
                let addr = self.splice(key, addr, length..length, &bytes)?;
                let (hashing, hash) = (&self.index.hashing, self.pages.entry(addr).value());
                index
                    .starts
                    .insert(hashing.hash(name), length as u32, |start| {
                        hash_at(hash, *start, hashing)
                    });
                addr
            }
        };
        Ok((found.is_none(), self.compact_hash(key, addr, index)?))
    }

    /// Deletes a field. Returns whether it existed, and the hash's new address. A hash without fields is deleted.
    pub(super) fn delete_packed_field(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        name: &[u8],
    ) -> Result<(bool, Option<EntryAddr>), WriteError> {
        let length = self.pages.entry(addr).value().len();
        let Some(all) = self.packed_field(key, addr, name).map(|field| field.all) else {
            return Ok((false, Some(addr)));
        };
        if self.count_packed_fields(key, addr) == 1 {
            self.events.record(key, Cause::Written);
            self.delete(addr);
            return Ok((true, None));
        }
        let addr = if length <= self.small_hash_bytes {
            self.splice(key, addr, all, b"")?
        } else {
            let mut index = self.take_field_index(key, addr);
            let addr = self.mark_deleted(key, addr, &mut index, &all)?;
            self.compact_hash(key, addr, index)?
        };
        Ok((true, Some(addr)))
    }

    fn mark_deleted(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        index: &mut FieldIndex,
        all: &Range<usize>,
    ) -> Result<EntryAddr, WriteError> {
        let value = self.pages.entry(addr).value();
        let hasher = |start: &u32| hash_at(value, *start, &self.index.hashing);
        let start = all.start as u32;
        index.starts.remove(hasher(&start), start, hasher);
        index.dead += all.len();
        let mark = tombstone(value[all.start]);
        self.splice(key, addr, all.start..all.start + 1, &[mark])
    }

    /// Returns the index to the cache, or rewrites the hash if more than half of it is deleted fields.
    fn compact_hash(
        &mut self,
        key: &Key<'_>,
        addr: EntryAddr,
        index: FieldIndex,
    ) -> Result<EntryAddr, WriteError> {
        let value = self.pages.entry(addr).value();
        if index.dead <= value.len() / 2 {
            self.large_hashes.keep(index);
            return Ok(addr);
        }
        let live: Vec<u8> = fields(value)
            .flat_map(|field| &value[field.all])
            .copied()
            .collect();
        let length = value.len();
        self.splice(key, addr, 0..length, &live)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::Settings;
    use crate::engine::tests::Client;

    #[test]
    fn a_large_hash_matches_the_model() {
        let mut client = Client::new(Settings {
            memory: 64 << 20,
            ..Settings::default()
        });
        let mut random = fastrand::Rng::with_seed(11);
        let mut model = BTreeMap::new();
        for step in 0..60_000 {
            let field = format!("f{}", random.u32(0..4000));
            // The hash grows first, then shrinks.
            let grows = if step < 40_000 { 0..8 } else { 0..1 };
            let (request, expected) = match random.u32(0..10) {
                what if grows.contains(&what) => {
                    let value = "v".repeat(random.usize(1..30));
                    let is_new = model.insert(field.clone(), value.clone()).is_none();
                    (
                        format!("hset h {field} {value}"),
                        format!(":{}", u8::from(is_new)),
                    )
                }
                9 => {
                    let value = model
                        .get(&field)
                        .map(|value: &String| format!("${} {value}", value.len()));
                    (format!("hget h {field}"), value.unwrap_or("$-1".into()))
                }
                _ => (
                    format!("hdel h {field}"),
                    format!(":{}", u8::from(model.remove(&field).is_some())),
                ),
            };
            assert_eq!(client.request(&request), expected, "{request}");
            if step % 1000 == 0 {
                assert_eq!(client.request("hlen h"), format!(":{}", model.len()));
            }
        }
        let all = client.request("hgetall h");
        assert_eq!(all.split(' ').count(), 1 + 4 * model.len());
        // DEL must invalidate the index.
        client.check(&[("del h", ":1"), ("hget h f1", "$-1")]);
    }
}

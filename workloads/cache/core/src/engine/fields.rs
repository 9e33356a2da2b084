//! Field access for hashes. A small hash is searched linearly. A large one gets an index of field offsets.
//!
//! An index is built on first use and dropped when the value changes by another path. It is never replicated.

use std::collections::BTreeSet;
use std::ops::Range;

use super::Key;
use super::index::Hashing;
use super::space::{Space, Unkept};
use super::table::Table;
use crate::memory::fields::{Field, deleted, fields, fields_from, find, write_name, write_value};
use crate::memory::{Kind, Layout, Place};

/// The maximum size of a hash that is searched linearly.
const SMALL: usize = 4096;

/// The field offsets of one large hash.
#[derive(Clone, Debug)]
pub(super) struct Known {
    /// The key's identity.
    hash: u64,
    starts: Table<u32>,
    /// The bytes of deleted fields.
    dead: usize,
}

impl Known {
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
        let is_it = |start: &u32| at(start).is_some_and(|field| field.name == name);
        at(&self.starts.find(hashing.hash(name), is_it)?)
    }
}

fn hash_at(value: &[u8], start: u32, hashing: &Hashing) -> u64 {
    let field = fields_from(value, start as usize).next();
    field.map_or(0, |field| hashing.hash(field.name))
}

/// An LRU cache of field indexes.
#[derive(Clone, Debug, Default)]
pub(crate) struct LargeHashes {
    known: Vec<Known>,
    bytes: usize,
}

/// The capacity of that cache. Few hashes are large, and an index can be rebuilt.
const HASHES: usize = 64;

impl LargeHashes {
    /// Drops the index of a key whose value has changed.
    #[inline]
    pub fn forget(&mut self, key: &Key<'_>) {
        if !self.known.is_empty() {
            self.take(key);
        }
    }

    fn take(&mut self, key: &Key<'_>) -> Option<Known> {
        let hash = key.identity();
        let at = self.known.iter().position(|known| known.hash == hash)?;
        let known = self.known.remove(at);
        self.bytes -= known.starts.bytes();
        Some(known)
    }

    /// Stores an index, evicting the least recently used one if the cache is full.
    fn keep(&mut self, known: Known) {
        if self.known.len() == HASHES {
            self.bytes -= self.known.remove(0).starts.bytes();
        }
        self.bytes += known.starts.bytes();
        self.known.push(known);
    }

    pub fn clear(&mut self) {
        *self = Self::default();
    }

    pub fn size(&self) -> usize {
        self.bytes
    }
}

impl Space {
    /// Takes a large hash's index out of the cache, or builds it.
    fn know(&mut self, key: &Key<'_>, place: Place) -> Known {
        let value = self.pages.entry(place).value();
        let known = self.large.take(key);
        known.unwrap_or_else(|| Known::new(key.identity(), value, &self.index.hashing))
    }

    /// A field of a hash.
    pub fn field(&mut self, key: &Key<'_>, place: Place, name: &[u8]) -> Option<Field<'_>> {
        if self.pages.entry(place).value().len() <= SMALL {
            return find(self.pages.entry(place).value(), name);
        }
        let known = self.know(key, place);
        let found = known.find(self.pages.entry(place).value(), name, &self.index.hashing);
        self.large.keep(known);
        found
    }

    /// How many fields a hash has.
    pub fn count_fields(&mut self, key: &Key<'_>, place: Place) -> usize {
        if self.pages.entry(place).value().len() <= SMALL {
            return fields(self.pages.entry(place).value()).count();
        }
        let known = self.know(key, place);
        let count = known.starts.len();
        self.large.keep(known);
        count
    }

    /// The offsets of at least `wanted` fields from position `from` on, unless the hash ends first, and where to continue. A
    /// small hash is returned whole, as in Redis.
    pub fn scan_fields(
        &mut self,
        key: &Key<'_>,
        place: Place,
        from: u32,
        wanted: usize,
    ) -> (Vec<u32>, Option<u32>) {
        if self.pages.entry(place).value().len() <= SMALL {
            return (self.field_offsets(place), None);
        }
        let known = self.know(key, place);
        let value = self.pages.entry(place).value();
        let hasher = |start: &u32| hash_at(value, *start, &self.index.hashing);
        let (mut starts, mut next) = (Vec::new(), Some(from));
        while let Some(from) = next.filter(|_| starts.len() < wanted) {
            next = known.starts.scan(from, hasher, &mut starts);
        }
        self.large.keep(known);
        starts.sort_unstable();
        (starts, next)
    }

    /// The offsets of `count` random fields, or of all fields if there are fewer and none may repeat.
    pub fn sample_fields(
        &mut self,
        key: &Key<'_>,
        place: Place,
        (count, may_repeat): (usize, bool),
        random: &mut fastrand::Rng,
    ) -> Vec<u32> {
        let is_small = self.pages.entry(place).value().len() <= SMALL;
        // Drawing distinct fields one by one is only fast while few draws collide.
        if is_small || count > self.count_fields(key, place) / 4 {
            let mut starts = self.field_offsets(place);
            if may_repeat {
                return (0..count)
                    .filter_map(|_| random.choice(&starts).copied())
                    .collect();
            }
            random.shuffle(&mut starts);
            starts.truncate(count);
            return starts;
        }
        let known = self.know(key, place);
        let mut seen = BTreeSet::new();
        let starts = std::iter::from_fn(|| known.starts.random(random))
            .filter(|start| may_repeat || seen.insert(*start))
            .take(count)
            .collect();
        self.large.keep(known);
        starts
    }

    fn field_offsets(&self, place: Place) -> Vec<u32> {
        let all = fields(self.pages.entry(place).value());
        all.map(|field| field.all.start as u32).collect()
    }

    /// Sets a field. Returns whether it is new, and the hash's new address.
    pub fn set_field(
        &mut self,
        key: &Key<'_>,
        hash: Option<Place>,
        name: &[u8],
        value: &[u8],
    ) -> Result<(bool, Place), Unkept> {
        // The journal repeats the key for each field.
        self.may_write(|| 0)?;
        let mut bytes = Vec::with_capacity(name.len() + value.len() + 10);
        write_name(&mut bytes, name);
        let head = bytes.len();
        write_value(&mut bytes, value);
        let Some(place) = hash else {
            let layout = Layout {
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
        let length = self.pages.entry(place).value().len();
        let found = self
            .field(key, place, name)
            .map(|field| (field.all, field.tail));
        let replaced = found.as_ref().map_or(0, |(all, _)| all.len());
        if length <= SMALL {
            self.may_grow(length, length - replaced + bytes.len())?;
            return match found {
                Some((_, tail)) => Ok((false, self.splice(key, place, tail, &bytes[head..])?)),
                None => Ok((true, self.splice(key, place, length..length, &bytes)?)),
            };
        }
        let mut known = self.know(key, place);
        let live = length - known.dead;
        if let Err(refusal) = self.may_grow(live, live - replaced + bytes.len()) {
            self.large.keep(known);
            return Err(refusal);
        }
        let place = match &found {
            Some((_, tail)) if tail.len() == bytes.len() - head => {
                self.splice(key, place, tail.clone(), &bytes[head..])?
            }
            _ => {
                let place = match &found {
                    Some((all, _)) => self.mark_deleted(key, place, &mut known, all)?,
                    None => place,
                };
                let place = self.splice(key, place, length..length, &bytes)?;
                let (hashing, hash) = (&self.index.hashing, self.pages.entry(place).value());
                known
                    .starts
                    .insert(hashing.hash(name), length as u32, |start| {
                        hash_at(hash, *start, hashing)
                    });
                place
            }
        };
        Ok((found.is_none(), self.tidy(key, place, known)?))
    }

    /// Deletes a field. Returns whether it existed, and the hash's new address. A hash without fields is deleted.
    pub fn delete_field(
        &mut self,
        key: &Key<'_>,
        place: Place,
        name: &[u8],
    ) -> Result<(bool, Option<Place>), Unkept> {
        self.may_write(|| 0)?;
        let length = self.pages.entry(place).value().len();
        let Some(all) = self.field(key, place, name).map(|field| field.all) else {
            return Ok((false, Some(place)));
        };
        if self.count_fields(key, place) == 1 {
            self.delete(place);
            return Ok((true, None));
        }
        let place = if length <= SMALL {
            self.splice(key, place, all, b"")?
        } else {
            let mut known = self.know(key, place);
            let place = self.mark_deleted(key, place, &mut known, &all)?;
            self.tidy(key, place, known)?
        };
        Ok((true, Some(place)))
    }

    fn mark_deleted(
        &mut self,
        key: &Key<'_>,
        place: Place,
        known: &mut Known,
        all: &Range<usize>,
    ) -> Result<Place, Unkept> {
        let value = self.pages.entry(place).value();
        let hasher = |start: &u32| hash_at(value, *start, &self.index.hashing);
        let start = all.start as u32;
        known.starts.remove(hasher(&start), start, hasher);
        known.dead += all.len();
        let mark = deleted(value[all.start]);
        self.splice(key, place, all.start..all.start + 1, &[mark])
    }

    /// Returns the index to the cache, or rewrites the hash if more than half of it is deleted fields.
    fn tidy(&mut self, key: &Key<'_>, place: Place, known: Known) -> Result<Place, Unkept> {
        let value = self.pages.entry(place).value();
        if known.dead <= value.len() / 2 {
            self.large.keep(known);
            return Ok(place);
        }
        let live: Vec<u8> = fields(value)
            .flat_map(|field| &value[field.all])
            .copied()
            .collect();
        let length = value.len();
        self.splice(key, place, 0..length, &live)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::Settings;
    use super::super::tests::Client;

    #[test]
    fn a_large_hash_is_a_hash_all_the_same() {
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
            assert_eq!(client.ask(&request), expected, "{request}");
            if step % 1000 == 0 {
                assert_eq!(client.ask("hlen h"), format!(":{}", model.len()));
            }
        }
        let all = client.ask("hgetall h");
        assert_eq!(all.split(' ').count(), 1 + 4 * model.len());
        // DEL must invalidate the index.
        client.check(&[("del h", ":1"), ("hget h f1", "$-1")]);
    }
}

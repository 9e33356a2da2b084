//! Finds rows for a request, resolves their types, and records which updates the request has observed.
//!
//! A marker can outlive its children, so a collection exists only if it has a live marker and a live child.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::entry::Kind;
use super::row::Row;
use super::table::{Record, Table, malformed};
use super::tombstone_runs::Run;
use super::value::{Types, wrong_type};
use super::{KeyRange, ReplicaError, keys};
use crate::api::DataType;
use crate::causal::{Dependencies, Partition};

/// What a request has read so far.
#[derive(Debug)]
pub struct Observed {
    pub partition: Partition,
    /// The dots and stored dependencies of the rows. They are collected only for a session.
    pub dots: Option<Dependencies>,
    /// The approximate size of the response.
    pub response_bytes: usize,
}

impl Observed {
    pub fn new(partition: Partition, has_session: bool) -> Self {
        Self {
            partition,
            dots: has_session.then(Dependencies::default),
            response_bytes: 0,
        }
    }

    fn join(&mut self, other: &Dependencies) {
        if let Some(dots) = &mut self.dots {
            dots.join(other);
        }
    }

    pub fn add(&mut self, row: &Row) {
        if let Some(dots) = &mut self.dots {
            dots.join(&row.dependencies);
            for dot in row.entries.iter().flat_map(|entry| entry.dots()) {
                dots.add(self.partition, dot);
            }
        }
    }
}

/// Called with each row of a walk; returns whether to go on.
pub type Visit<'v, R> = &'v mut dyn FnMut(&mut R, Record) -> Result<bool, StateError>;

pub struct Reader<'a, S> {
    pub table: &'a Table<S>,
    pub observed: &'a mut Observed,
}

impl<S: Read> Reader<'_, S> {
    pub fn get(&mut self, key: Bytes) -> Result<Record, StateError> {
        let record = self.table.get(key)?;
        self.observed.add(&record.row);
        Ok(record)
    }

    pub fn child(
        &mut self,
        parent: &Record,
        marker: Kind,
        name: &[u8],
    ) -> Result<Record, StateError> {
        let mut child = self.get(keys::child_key(&parent.key, marker, name))?;
        child.row.mask.clone_from(&parent.row.mask);
        Ok(child)
    }

    /// Visits the direct children of a row in the order of their names, from the first one after `after`. It may skip
    /// children that are not live.
    pub fn children(
        &mut self,
        parent: &Record,
        marker: Kind,
        after: Option<&[u8]>,
        visit: Visit<'_, Self>,
    ) -> Result<(), StateError> {
        let mut range = keys::children_after(&parent.key, marker, after);
        let prefix = &range.start[..=parent.key.len()];
        if let Some((end, dots)) = self.table.tombstone_runs.borrow().skippable(prefix) {
            range.start = range.start.max(end.clone());
            self.observed.join(dots);
        }
        self.walk(
            range,
            &|key| keys::child_length(key, parent.key.len()),
            &mut |reader, mut child| {
                child.row.mask.clone_from(&parent.row.mask);
                visit(reader, child)
            },
        )
    }

    /// Visits the rows of one level in a range, and seeks past their descendants. `level` gives the length of a storage key's
    /// prefix on that level.
    pub fn walk(
        &mut self,
        range: KeyRange,
        level: &dyn Fn(&[u8]) -> Option<usize>,
        visit: Visit<'_, Self>,
    ) -> Result<(), StateError> {
        let table = self.table;
        let mut next = Some(range.start);
        while let Some(start) = next.take() {
            table.buffer.scan(&start, &range.end, &mut |key, value| {
                let length = level(key).ok_or_else(|| malformed(key))?;
                if length < key.len() {
                    next = Some(keys::subtree_end(&key[..length])).filter(|next| next[..] > *key);
                    return if next.is_some() {
                        Ok(false)
                    } else {
                        Err(malformed(key))
                    };
                }
                let record = Record::decode(key, value)?;
                self.observed.add(&record.row);
                visit(self, record)
            })?;
        }
        Ok(())
    }

    /// The types that a key or field has; none if it does not exist.
    pub fn types(&mut self, record: &Record) -> Result<Types, StateError> {
        let mut types = Types::of(&record.row);
        for data_type in types.iter() {
            let kind = Kind::Value(data_type);
            if kind.is_marker() && !self.has_children(record, kind)? {
                types = types.without(data_type);
            }
        }
        Ok(types)
    }

    /// Like [`Reader::types`], for a caller to whom an empty collection of type `likely` is the same as none. It saves the scan.
    pub fn types_assuming(
        &mut self,
        record: &Record,
        likely: DataType,
    ) -> Result<Types, StateError> {
        match Types::of(&record.row) {
            types if types == Types::only(likely) => Ok(types),
            _ => self.types(record),
        }
    }

    /// Whether a row is a map. Fails if it has another type.
    pub fn is_map(&mut self, record: &Record) -> Result<bool, ReplicaError> {
        match self.types_assuming(record, DataType::OrMap)?.winner() {
            None => Ok(false),
            Some(DataType::OrMap) => Ok(true),
            Some(other) => Err(wrong_type(other, DataType::OrMap).into()),
        }
    }

    /// The row at a path below a head row, unless a map on the way is absent.
    pub fn find(
        &mut self,
        mut record: Record,
        path: &[Bytes],
    ) -> Result<Option<Record>, ReplicaError> {
        for name in path {
            if !self.is_map(&record)? {
                return Ok(None);
            }
            record = self.child(&record, Kind::MAP, name)?;
        }
        Ok(Some(record))
    }

    /// The number of a row's children, if an index has it. A session must observe the rows instead.
    pub fn indexed_count(&self, record: &Record, marker: Kind) -> Result<Option<u64>, StateError> {
        if self.observed.dots.is_some() {
            return Ok(None);
        }
        self.table.indexed_count(&record.key, marker)
    }

    fn has_children(&mut self, record: &Record, marker: Kind) -> Result<bool, StateError> {
        // A 2P-set without elements still exists, by its removals.
        match self.indexed_count(record, marker)? {
            Some(0) if marker == Kind::Value(DataType::TwoPhaseSet) => {}
            Some(count) => return Ok(count > 0),
            None => {}
        }
        // Hidden children must not be cached as tombstones, because their mask may be lifted.
        if !record.row.mask.is_empty() {
            let mut is_found = false;
            self.children(record, marker, None, &mut |reader, child| {
                is_found = reader.is_live_child(&child, marker)?;
                Ok(!is_found)
            })?;
            return Ok(is_found);
        }
        self.skip_tombstones(record, marker)
    }

    /// Remembers the tombstones at the start of a collection without a mask, and returns whether a
    /// live child follows them.
    pub fn skip_tombstones(&mut self, record: &Record, marker: Kind) -> Result<bool, StateError> {
        let (table, range) = (self.table, keys::children_range(&record.key, marker));
        let mut run = table.tombstone_runs.borrow_mut().take(&range.start);
        // A later request may have a session even if this one has none.
        let observed = &mut Observed::new(self.observed.partition, true);
        let is_found =
            Reader { table, observed }.extend_run(&mut run, record, marker, range.end)?;
        run.dots.join(&observed.dots.take().unwrap_or_default());
        self.observed.join(&run.dots);
        table
            .tombstone_runs
            .borrow_mut()
            .put(range.start, run, table.min_tombstone_run);
        Ok(is_found)
    }

    /// Extends a run of tombstones up to the first live child, and returns whether there is one before `end`.
    fn extend_run(
        &mut self,
        run: &mut Run,
        parent: &Record,
        marker: Kind,
        end: Bytes,
    ) -> Result<bool, StateError> {
        while let Some(key) = run.first_exception() {
            let child = self.get(key)?;
            if self.is_live_child(&child, marker)? {
                return Ok(true);
            }
            run.remove_exception(&child.key);
        }
        let start = std::mem::replace(&mut run.end, end.clone());
        let level = |key: &[u8]| keys::child_length(key, parent.key.len());
        let mut is_found = false;
        self.walk(KeyRange { start, end }, &level, &mut |reader, child| {
            is_found = reader.is_live_child(&child, marker)?;
            match is_found {
                true => run.end = child.key,
                false => run.tombstones += 1,
            }
            Ok(!is_found)
        })?;
        Ok(is_found)
    }

    fn is_live_child(&mut self, child: &Record, marker: Kind) -> Result<bool, StateError> {
        Ok(match marker {
            Kind::MAP => !self.types(child)?.is_empty(),
            _ => child.row.all_live().next().is_some(),
        })
    }
}

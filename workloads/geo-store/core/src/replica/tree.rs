//! Updates of a key's tree of rows: the markers on the path to a write.
//!
//! Every addition below a collection renews the actor's marker on each ancestor. A marker therefore stands for all earlier
//! additions of its actor, and may be removed only by a replica that has them all. Otherwise a delete would hide elements that
//! it has not observed.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::ReplicaError;
use super::entry::{Entry, Kind};
use super::row::Row;
use super::table::Record;
use super::transaction::{DELTA_BYTES, Transaction};
use crate::api::DataType;

/// A write removes other actors' stable markers once a collection has more than this many.
const MAX_MARKERS: usize = 16;

/// The row that an operation writes, and the maps above it.
pub struct Target {
    ancestors: Vec<Record>,
    pub record: Record,
}

impl<S: Read> Transaction<'_, S> {
    /// Loads the rows on a path. Absent maps are created when the target is written.
    pub fn target(&mut self, path: &[Bytes]) -> Result<Target, ReplicaError> {
        let mut record = self.head().clone();
        let mut ancestors = Vec::with_capacity(path.len());
        for name in path {
            if !self.reader().is_map(&record)? {
                self.remove_markers(&mut record);
            }
            let child = self.reader().child(&record, Kind::MAP, name)?;
            ancestors.push(std::mem::replace(&mut record, child));
        }
        Ok(Target { ancestors, record })
    }

    /// The type of a write's target, unless it is absent. An empty collection of type `likely` counts as present.
    pub fn existing_type(
        &mut self,
        target: &mut Target,
        likely: DataType,
    ) -> Result<Option<DataType>, StateError> {
        let winner = self
            .reader()
            .types_assuming(&target.record, likely)?
            .winner();
        if winner.is_none() {
            self.remove_markers(&mut target.record);
        }
        Ok(winner)
    }

    /// Removes the markers of empty collections from an absent key or field, so that peers see no type conflict.
    fn remove_markers(&self, record: &mut Record) {
        // A collection that looks empty may have hidden contents.
        if !record.row.mask.is_empty() {
            return;
        }
        record.row.remove(self.dot, |entry| {
            entry.id.kind.data_type().is_some() && self.is_removable(entry)
        });
    }

    /// Saves the target, and renews the markers above it.
    pub fn write_target(&mut self, target: &mut Target) -> Result<(), ReplicaError> {
        for ancestor in &mut target.ancestors {
            if self.renew_marker(ancestor, Kind::MAP) {
                self.write(ancestor)?;
            }
        }
        self.write(&mut target.record)
    }

    /// Saves a child of the target, and renews the markers above it.
    pub fn write_child(
        &mut self,
        target: &mut Target,
        marker: Kind,
        child: &mut Record,
    ) -> Result<(), ReplicaError> {
        if self.renew_marker(&mut target.record, marker) {
            self.write_target(target)?;
        }
        self.write(child)?;
        self.seal_at(DELTA_BYTES);
        Ok(())
    }

    /// Gives this actor's marker the current dot. Returns false if it has it already.
    pub fn renew_marker(&self, record: &mut Record, kind: Kind) -> bool {
        let marker = self.own_entry(kind);
        if record.row.get(marker.id) == Some(&marker) {
            return false;
        }
        if record.row.live(kind).count() > MAX_MARKERS {
            // Every replica has the additions behind a stable marker, so the new marker can stand for them too.
            record.row.remove(self.dot, |entry| {
                entry.id.kind == kind && self.is_stable(entry.dot())
            });
        }
        record.row.put(marker);
        true
    }

    /// Visits a row's descendants, and then the row.
    pub fn visit_subtree(
        &mut self,
        record: &Record,
        visit: &mut dyn FnMut(&Row),
    ) -> Result<(), StateError> {
        self.visit_descendants(record, &Bytes::new(), &mut |_, descendant| {
            visit(&descendant.row);
            Ok(true)
        })?;
        visit(&record.row);
        Ok(())
    }

    /// Whether this replica has all the updates that an entry stands for.
    pub fn is_removable(&self, entry: &Entry) -> bool {
        if entry.is_deletion_mask() {
            // Without the mask, a deleted entry that arrives later would be visible.
            return entry.listed_dots().all(|dot| self.covers(dot));
        }
        !entry.id.kind.is_marker() || self.covers(entry.dot())
    }

    /// Before an addition: hides an expired key, and removes the expiry of a key that no longer exists. A key that is empty
    /// only between the steps of one request keeps its expiry.
    pub fn clear_if_expired(&mut self) -> Result<(), StateError> {
        let Some(time) = self.head().row.expires_at_ms() else {
            return Ok(());
        };
        if time <= self.environment.now_ms {
            return self.hide_expired(time);
        }
        let mut head = self.head().clone();
        if self.has_changes() || !self.reader().types(&head)?.is_empty() {
            return Ok(());
        }
        // The key may only look empty, because its expiry has overtaken its contents.
        let has_arrived = |expiry: &Entry| {
            self.covers(expiry.dot()) && expiry.listed_dots().all(|dot| self.covers(dot))
        };
        if !head.row.live(Kind::Expiry).all(has_arrived) {
            return Ok(());
        }
        if !head.row.has_masks() {
            return self.delete_key();
        }
        head.row.remove_expiry(self.dot);
        self.save(&mut head)?;
        Ok(())
    }
}

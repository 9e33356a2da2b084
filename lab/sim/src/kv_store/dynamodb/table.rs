//! A reference model of the table. It follows each commit, finds the write that made it, and checks
//! it against that write's conditions and changes. The commits are the linearization points.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_kv_store_core::keys::dynamodb::{CATALOG, DATA, JOBS};
use quorate_kv_store_core::range::Entry;
use quorate_kv_store_dynamodb::Timing;
use serde_json::Value as Json;

use super::items::{Action, Change, Condition, ITEMS, Row, Rows, WriteId, decode_stored, item_of};
use crate::queue::{Time, micros};

/// An index into the table's states.
pub type Position = usize;

/// What the stored definition has.
#[derive(Clone, Copy, Default)]
pub struct Definition {
    space: u64,
    pub has_index: bool,
    pub is_backfilling: bool,
    projects_all: bool,
    pub has_stream: bool,
    pub has_ttl: bool,
}

#[derive(Debug)]
pub struct Write {
    pub changes: Vec<Change>,
    pub began_at: Time,
    /// How often it was sent, and how many of those calls were refused.
    pub calls: usize,
    refusals: usize,
    /// The position of the state that it made.
    committed_at: Option<Position>,
    /// Whether it began with the old definition, and committed after the backfill's delay.
    was_slow: bool,
}

pub struct Table {
    timing: Timing,
    pub definition: Option<Definition>,
    /// When the table got its index or its TTL, if that was after its creation.
    backfill_started_at: Option<Time>,
    states: Vec<Rows>,
    /// The item of each stored key, and the index entries by their stored keys.
    items: BTreeMap<Bytes, usize>,
    entries: BTreeMap<Bytes, (usize, Row)>,
    jobs: BTreeSet<Bytes>,
    pub writes: BTreeMap<WriteId, Write>,
    /// The only write that may delete each version of an item. A delete stores no ID.
    pub deleters: BTreeMap<(usize, WriteId), WriteId>,
}

/// A commit that has changed items.
pub struct Commit {
    pub old: Rows,
    pub new: Rows,
    /// When its write began. `None` if an item has expired.
    pub began_at: Option<Time>,
}

impl Definition {
    fn decode(record: &[u8]) -> Self {
        let table: Json = serde_json::from_slice(&record[1..]).expect("a definition is JSON");
        let index = &table["indexes"][0];
        Self {
            space: table["key"]["id"].as_u64().expect("a table has an ID"),
            has_index: index.is_object(),
            is_backfilling: index["is_backfilling"] == true,
            projects_all: index["non_key_attributes"].is_null(),
            has_stream: table["stream"].is_object(),
            has_ttl: table["ttl"] != "Disabled",
        }
    }
}

impl Table {
    pub fn new(timing: Timing) -> Self {
        Self {
            timing,
            definition: None,
            backfill_started_at: None,
            states: vec![[None; ITEMS]],
            items: BTreeMap::new(),
            entries: BTreeMap::new(),
            jobs: BTreeSet::new(),
            writes: BTreeMap::new(),
            deleters: BTreeMap::new(),
        }
    }

    pub fn position(&self) -> Position {
        self.states.len() - 1
    }

    pub fn rows(&self, position: Position) -> &Rows {
        &self.states[position]
    }

    pub fn add_write(&mut self, changes: Vec<Change>, began_at: Time) -> WriteId {
        let id = self.writes.len() as WriteId + 1;
        for change in &changes {
            if let (Action::Delete, Condition::WrittenBy(version)) =
                (change.action, change.condition)
            {
                self.deleters.insert((change.item, version), id);
            }
        }
        let write = Write {
            changes,
            began_at,
            calls: 0,
            refusals: 0,
            committed_at: None,
            was_slow: false,
        };
        self.writes.insert(id, write);
        id
    }

    pub fn write(&mut self, id: WriteId) -> &mut Write {
        self.writes.get_mut(&id).expect("the write was sent")
    }

    /// Follows the keys of one commit. `wall_ms` is the highest reading of any clock so far.
    pub fn on_commit(&mut self, entries: &[Entry], now: Time, wall_ms: u64) -> Option<Commit> {
        let old = *self.rows(self.position());
        let mut new = old;
        for Entry { key, record } in entries {
            match (key[1], &record.value) {
                (CATALOG, Some(value)) => self.define(Definition::decode(value), now),
                (DATA, value) => self.store(key, value.as_deref(), &mut new),
                (JOBS, Some(_)) => drop(self.jobs.insert(key.clone())),
                (JOBS, None) => drop(self.jobs.remove(key)),
                _ => {}
            }
        }
        let changed = (0..ITEMS).find(|item| old[*item] != new[*item])?;
        self.states.push(new);
        let writer = match new[changed] {
            Some(row) => Some(row.write),
            None => old[changed].and_then(|row| self.deleters.get(&(changed, row.write)).copied()),
        };
        let Some(id) = writer else {
            self.check_expiry(changed, &old, &new, wall_ms);
            let began_at = None;
            return Some(Commit { old, new, began_at });
        };
        self.check_write(id, &old, &new);
        let began_at = self.writes[&id].began_at;
        self.write(id).was_slow = self.backfill_started_at.is_some_and(|at| {
            began_at < at + micros(self.timing.lease) && now >= at + micros(self.timing.job_delay)
        });
        let began_at = Some(began_at);
        Some(Commit { old, new, began_at })
    }

    fn define(&mut self, new: Definition, now: Time) {
        let old = self.definition.replace(new).unwrap_or(new);
        if (old.has_index, old.has_ttl) != (new.has_index, new.has_ttl) {
            self.backfill_started_at = Some(now);
        }
    }

    fn store(&mut self, key: &Bytes, value: Option<&[u8]>, rows: &mut Rows) {
        let definition = self.definition.expect("the table exists");
        let is_item = key[2..].starts_with(&definition.space.to_be_bytes());
        let stored = value.map(decode_stored);
        match stored.and_then(|it| Some((item_of(&it), Row::parse(&it)?))) {
            Some((item, row)) if is_item => {
                self.items.insert(key.clone(), item);
                rows[item] = Some(row);
            }
            Some(entry) => drop(self.entries.insert(key.clone(), entry)),
            None => match self.items.get(key) {
                Some(item) => rows[*item] = None,
                None => drop(self.entries.remove(key)),
            },
        }
    }

    fn check_expiry(&self, item: usize, old: &Rows, new: &Rows, wall_ms: u64) {
        let mut expected = *old;
        let deadline = expected[item].take().and_then(|it| it.expires_at_ms);
        // The API rounds a fraction of a second down.
        let is_due = deadline.is_some_and(|at_ms| at_ms <= wall_ms + 1);
        assert!(
            is_due && expected == *new && self.definition.is_some_and(|it| it.has_ttl),
            "DynamoDB expiry: no write changes {old:?} to {new:?} at {wall_ms}"
        );
    }

    fn check_write(&mut self, id: WriteId, old: &Rows, new: &Rows) {
        let position = self.position();
        let write = self.write(id);
        assert!(
            write.committed_at.is_none(),
            "DynamoDB idempotency: write {id} commits twice: {write:?}"
        );
        assert!(
            write.refusals < write.calls,
            "DynamoDB refusal: write {id} commits: {write:?}"
        );
        assert!(
            write.changes.iter().all(|it| it.is_allowed(old)),
            "DynamoDB condition: write {id} commits on {old:?}: {write:?}"
        );
        let mut expected = *old;
        for change in &write.changes {
            change.apply(id, &mut expected);
        }
        assert!(
            expected == *new,
            "DynamoDB atomicity: write {id} changes {old:?} to {new:?}: {write:?}"
        );
        write.committed_at = Some(position);
    }

    /// Returns the state before the write, and whether a backfill may have overtaken it.
    pub fn on_success(&mut self, id: WriteId) -> (Rows, bool) {
        let write = &self.writes[&id];
        let Some(position) = write.committed_at else {
            panic!("DynamoDB lost write: {id} succeeds without a commit: {write:?}");
        };
        (self.states[position - 1], write.was_slow)
    }

    /// The call has promised that it has no effect.
    pub fn on_refusal(&mut self, id: WriteId) {
        let write = self.write(id);
        write.refusals += 1;
        assert!(
            write.committed_at.is_none() || write.refusals < write.calls,
            "DynamoDB refusal: write {id} has committed: {write:?}"
        );
    }

    /// A condition was false during the call, and before an earlier call committed the write.
    pub fn check_failed_condition(&self, id: WriteId, since: Position) {
        let write = &self.writes[&id];
        let mut positions = since..write.committed_at.unwrap_or(self.states.len());
        let fails = |at| !write.changes.iter().all(|it| it.is_allowed(self.rows(at)));
        assert!(
            positions.any(fails),
            "DynamoDB condition: write {id} fails on {:?}: {write:?}",
            &self.states[since..]
        );
    }

    /// A consistent read returns the items of one moment during the call.
    pub fn check_read(&self, found: &[(usize, Option<Row>)], since: Position) {
        let states = &self.states[since..];
        let matches = |rows: &Rows| found.iter().all(|(item, row)| rows[*item] == *row);
        assert!(
            states.iter().any(matches),
            "DynamoDB stale read: {found:?} is none of {states:?}"
        );
    }

    /// A complete index has exactly the entries of the current items. Returns whether it is complete.
    pub fn check_index(&self) -> bool {
        let is_complete = |it: &Definition| it.has_index && !it.is_backfilling;
        let Some(definition) = self.definition.filter(is_complete) else {
            return false;
        };
        for (item, row) in self.rows(self.position()).iter().enumerate() {
            let mut expected = row.filter(|it| it.group.is_some());
            if !definition.projects_all {
                expected = expected.map(|it| Row {
                    group: it.group,
                    ..Row::default()
                });
            }
            let entries = self.entries.values().filter(|it| it.0 == item);
            assert!(
                entries.map(|it| it.1).eq(expected),
                "DynamoDB index: item {item} is {row:?}, and the entries are {:?}",
                self.entries.values()
            );
        }
        true
    }

    /// Describes background work that has not ended. No member's clock is behind `wall_ms`.
    pub fn unfinished_work(&self, wall_ms: u64) -> Option<String> {
        let definition = self.definition?;
        if definition.is_backfilling || !self.jobs.is_empty() {
            return Some(format!("the DynamoDB jobs {:?} do not end", self.jobs));
        }
        let item = self.overdue_item(wall_ms)?;
        let row = self.rows(self.position())[item];
        Some(format!("item {item} does not expire: {row:?}"))
    }

    fn overdue_item(&self, wall_ms: u64) -> Option<usize> {
        self.definition.filter(|it| it.has_ttl)?;
        let rows = self.rows(self.position());
        (0..ITEMS).find(|item| {
            let deadline = rows[*item].and_then(|it| it.expires_at_ms);
            deadline.is_some_and(|at_ms| at_ms < wall_ms)
        })
    }

    /// An overdue item whose timer a running job may have read.
    pub fn expiring_item(&self, wall_ms: u64) -> Option<usize> {
        self.overdue_item(wall_ms).filter(|_| !self.jobs.is_empty())
    }
}

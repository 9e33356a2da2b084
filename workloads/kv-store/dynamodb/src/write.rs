//! The write path: latch and read the items, evaluate, then commit items, index entries and stream
//! records in one batch that is conditional on the versions read.
//!
//! The versions make a write correct. The latches only make contending writers queue.
//!
//! The batch is also conditional on the fences of its items' ranges, which a backfill raises once no
//! member's lease covers the old definition. A write that read its items before the fence fails and
//! starts again. One that read them afterwards has the new definition, because it checks its lease
//! after the read.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_kv_store_core::api::{ABSENT, LatchId, Operation, ReadLevel};

use crate::capacity::Capacity;
use crate::catalog::{Catalog, MAX_ATTEMPTS, table_not_found, too_many_conflicts};
use crate::error::{CONDITION_FAILED, Error, Result, require};
use crate::expression::{Condition, Update};
use crate::layout::SpaceId;
use crate::planted::planted;
use crate::store::Stored;
use crate::stream::record;
use crate::table::{Index, Table};
use crate::timers;
use crate::value::{Item, codec, item_size, item_to_json};

pub const MAX_TRANSACTION_BYTES: usize = 4 << 20;
const TOKEN_TTL_MS: u64 = 600_000;

pub enum Change {
    Put(Item),
    /// The key attributes, from which a missing item is created, and the update.
    Update(Item, Update),
    Delete,
    Check,
    /// Brings the expiry time and the index entries in line with the table's definition. Also
    /// removes the entries of the given earlier value.
    Reindex(Option<Item>),
    /// Deletes the timer with this time, and the item if it has expired by then.
    Expire(u64),
}

/// A change to one item.
pub struct Write {
    pub table: Arc<Table>,
    pub key: Bytes,
    pub change: Change,
    pub condition: Option<Condition>,
    pub returns_item_on_failure: bool,
}

/// An item before and after a write.
pub struct Images {
    pub old: Option<Item>,
    pub new: Option<Item>,
}

/// A `ClientRequestToken`, with the digest of its request.
pub struct Token {
    pub key: Bytes,
    pub digest: Bytes,
}

pub enum Outcome {
    Committed(Vec<Images>),
    /// Nothing was written. Has the error of each write that failed.
    Canceled(Vec<Option<Error>>),
    /// A request with this token has already committed.
    Replayed,
}

/// A put or a delete in an index.
struct EntryChange<'a> {
    index: &'a Index,
    key: Bytes,
    entry: Item,
    is_delete: bool,
}

impl Write {
    pub fn new(table: Arc<Table>, key: Bytes, change: Change) -> Self {
        Self {
            table,
            key,
            change,
            condition: None,
            returns_item_on_failure: false,
        }
    }

    /// Commits this write alone.
    pub async fn execute(&self, catalog: &Catalog) -> Result<Images> {
        match execute(catalog, std::slice::from_ref(self), None).await? {
            Outcome::Committed(mut images) => Ok(images.remove(0)),
            Outcome::Canceled(mut errors) => Err(errors.remove(0).expect("the only write failed")),
            Outcome::Replayed => unreachable!("the write has no token"),
        }
    }

    pub fn charge(&self, images: &Images, capacity: &mut Capacity) {
        if capacity.is_requested() {
            capacity.write(&self.table, None, images.size());
            for change in self.entry_changes(&self.table, images, false) {
                capacity.write(&self.table, Some(change.index), item_size(&change.entry));
            }
        }
    }

    fn evaluate(&self, old: Option<Item>) -> Result<Images> {
        if let Some(condition) = &self.condition
            && !condition.holds(old.as_ref().unwrap_or(&Item::new()))
        {
            let detail = old
                .filter(|_| self.returns_item_on_failure)
                .map(|old| ("Item", item_to_json(old)));
            return Err(Error {
                detail,
                ..Error::new(CONDITION_FAILED, "The conditional request failed")
            });
        }
        let new = match &self.change {
            Change::Put(item) => Some(item.clone()),
            Change::Update(_, update) if old.is_none() && update.skips_missing_item => None,
            Change::Update(key, update) => {
                let new = update.apply(old.as_ref().unwrap_or(key))?;
                self.table.check(&new, old.as_ref())?;
                Some(new)
            }
            Change::Delete => None,
            Change::Check => old.clone(),
            Change::Expire(_) if planted!(StaleTimerDeletesItem) => None,
            Change::Expire(timer_ms) => old.clone().filter(|old| {
                self.table
                    .expires_at_ms(old, *timer_ms)
                    .is_none_or(|at_ms| at_ms > *timer_ms)
            }),
            Change::Reindex(earlier) => {
                return Ok(Images {
                    old: earlier.clone(),
                    new: old,
                });
            }
        };
        Ok(Images { old, new })
    }

    fn entry_changes<'a>(
        &self,
        table: &'a Table,
        images: &Images,
        has_new_expiry: bool,
    ) -> Vec<EntryChange<'a>> {
        let mut changes = Vec::new();
        for index in &table.indexes {
            let [old, new] =
                [&images.old, &images.new].map(|item| table.entry(index, item.as_ref()?));
            let is_reindex = matches!(self.change, Change::Reindex(_));
            if old == new && !has_new_expiry && !is_reindex {
                continue;
            }
            if let Some((key, entry)) = old
                && new.as_ref().is_none_or(|new| new.0 != key)
            {
                changes.push(EntryChange {
                    index,
                    key,
                    entry,
                    is_delete: true,
                });
            }
            if let Some((key, entry)) = new {
                changes.push(EntryChange {
                    index,
                    key,
                    entry,
                    is_delete: false,
                });
            }
        }
        changes
    }

    /// `current` is the definition that names the indexes, the TTL and the stream.
    fn push_operations(
        &self,
        current: &Table,
        Stored {
            item: stored,
            fence,
        }: &Stored,
        images: &Images,
        now_ms: u64,
        operations: &mut Vec<Operation>,
    ) {
        let stored = stored.as_ref();
        let version = stored.map_or(ABSENT, |stored| stored.version);
        if matches!(self.change, Change::Check) {
            if planted!(CheckNotInBatch) {
                return;
            }
            operations.push(Operation::check(self.key.clone(), version).read_at(*fence));
            return;
        }
        let expiry_of = |item: &Option<Item>| current.expires_at_ms(item.as_ref()?, now_ms);
        let has_stream = current.open_stream().is_some();
        let mut expiry = expiry_of(&images.new);
        let new_timer = expiry.take_if(|_| has_stream);
        let old_timer = match self.change {
            Change::Expire(timer_ms) => Some(timer_ms),
            _ if has_stream => expiry_of(&images.old),
            _ => None,
        };
        operations.extend(timers::replace(current, &self.key, old_timer, new_timer));
        if planted!(RecordOmitted) && self.entry_changes(current, images, false).len() > 1 {
            // The batch has no append.
        } else if !matches!(self.change, Change::Reindex(_)) {
            let is_expiry = matches!(self.change, Change::Expire(_));
            operations.extend(record::append(
                current,
                &self.key,
                images.old.as_ref(),
                images.new.as_ref(),
                is_expiry,
                now_ms,
            ));
        }
        let value = images.new.as_ref().map(codec::encode);
        let write = Operation::write(self.key.clone(), value.clone(), expiry);
        operations.push(write.when(version).read_at(*fence));
        if planted!(WriteIgnoresVersion) {
            operations.iter_mut().for_each(|it| it.if_version = None);
        }
        for change in self.entry_changes(
            current,
            images,
            expiry != stored.and_then(|stored| stored.expires_at_ms),
        ) {
            if planted!(OldIndexEntryKept) && change.is_delete && images.new.is_some() {
                continue;
            }
            operations.push(if change.is_delete {
                Operation::delete(change.key)
            } else if images.new.as_ref() == Some(&change.entry) {
                // Full projections share the item's buffer.
                Operation::write(change.key, value.clone(), expiry)
            } else {
                Operation::write(change.key, Some(codec::encode(&change.entry)), expiry)
            });
        }
    }
}

impl Images {
    fn size(&self) -> usize {
        self.old
            .iter()
            .chain(&self.new)
            .map(item_size)
            .max()
            .unwrap_or(0)
    }
}

/// Commits writes to distinct items atomically.
pub async fn execute(
    catalog: &Catalog,
    writes: &[Write],
    token: Option<&Token>,
) -> Result<Outcome> {
    for number in 0..MAX_ATTEMPTS {
        let mut attempt = Attempt {
            catalog,
            latch: fastrand::u64(..),
            latched: Vec::new(),
            is_retry: number > 0,
        };
        let outcome = attempt.run(writes, token).await;
        if !attempt.latched.is_empty() {
            // The response does not wait for a range that may be unavailable.
            let (store, keys, latch) = (Arc::clone(&catalog.store), attempt.latched, attempt.latch);
            let unlatch = async move { store.unlatch(keys, latch).await };
            catalog.runtime.spawn(Box::pin(unlatch));
        }
        if let Some(outcome) = outcome? {
            return Ok(outcome);
        }
    }
    Err(too_many_conflicts())
}

struct Attempt<'a> {
    catalog: &'a Catalog,
    latch: LatchId,
    /// The keys whose latches may still be held.
    latched: Vec<Bytes>,
    is_retry: bool,
}

impl Attempt<'_> {
    /// The definitions that must replace those of the writes, by table ID. The table may have changed
    /// while a write waited for its item, and a sealed shard may have failed the last try.
    async fn newer_tables(&self, writes: &[Write]) -> Result<BTreeMap<SpaceId, Arc<Table>>> {
        let mut tables = BTreeMap::new();
        for Write { table, .. } in writes {
            let is_current = !self.is_retry && self.catalog.age(table) < self.catalog.timing.lease;
            if is_current || tables.contains_key(&table.key.id) {
                continue;
            }
            let mut newer = self.catalog.get(&table.name, ReadLevel::Strong).await?;
            if self.is_retry && newer.open_stream().is_some() {
                newer = self.catalog.refresh(&table.name, ReadLevel::Strong).await?;
            }
            if newer.key.id != table.key.id {
                return Err(table_not_found(&table.name));
            }
            tables.insert(table.key.id, newer);
        }
        Ok(tables)
    }

    /// Returns `None` if an item or its fence changed since the read, or a shard was sealed.
    async fn run(&mut self, writes: &[Write], token: Option<&Token>) -> Result<Option<Outcome>> {
        let store = &self.catalog.store;
        self.latched = writes.iter().map(|write| write.key.clone()).collect();
        let (stored, _reserved) = store.get_for_update(&self.latched, self.latch).await?;
        // The token is read last. Otherwise a retry could miss the token of the original request,
        // see its writes, and report a failed condition.
        if let Some(token) = token
            && let Some(used) = store.get(token.key.clone(), ReadLevel::Strong).await?
        {
            if used.value != token.digest {
                return Err(Error::new(
                    "IdempotentParameterMismatchException",
                    "The ClientRequestToken was already used for a different request",
                ));
            }
            return Ok(Some(Outcome::Replayed));
        }
        let newer = self.newer_tables(writes).await?;
        let now_ms = self.catalog.runtime.wall_ms();
        let (mut operations, mut results, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (write, stored) in writes.iter().zip(&stored) {
            let result = write.evaluate(
                stored
                    .item
                    .as_ref()
                    .map(|stored| codec::decode(&stored.value))
                    .transpose()?,
            );
            if let Ok(images) = &result {
                bytes += images.new.as_ref().map_or(0, item_size);
                require!(
                    bytes <= MAX_TRANSACTION_BYTES,
                    "Transaction request cannot be larger than 4 MB"
                );
                // A job's own definition may be newer than the cached one.
                let current = newer.get(&write.table.key.id);
                let current = current.filter(|it| it.read_at >= write.table.read_at);
                let current = current.unwrap_or(&write.table);
                write.push_operations(current, stored, images, now_ms, &mut operations);
            }
            results.push(result);
        }
        if results.iter().any(Result::is_err) {
            return Ok(Some(Outcome::Canceled(
                results.into_iter().map(Result::err).collect(),
            )));
        }
        if planted!(TokenNotStored) {
            // The batch has only the writes.
        } else if let Some(Token { key, digest }) = token {
            operations.push(
                Operation::write(
                    key.clone(),
                    Some(digest.clone()),
                    Some(now_ms + TOKEN_TTL_MS),
                )
                .when(ABSENT),
            );
        }
        let version = store.commit(operations, Some(self.latch)).await?;
        self.latched.clear();
        Ok(version.map(|_| Outcome::Committed(results.into_iter().flatten().collect())))
    }
}

//! Background jobs that visit every key of a table or an index.
//!
//! A job is a record in the store, with a cursor. A member takes a job whose version has not changed
//! for the job delay, and saves each step on the condition of that version. So a new job waits for
//! the leases of the old definition, and the job of a dead member is resumed. Steps are idempotent.
//! During a slow step the member saves the job again, so that no other member repeats that step.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, RemoteHandle, join, join_all, join3, select};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_kv_store_core::api::{self, Operation, ReadLevel, Request, Version};
use quorate_kv_store_core::level;
use serde::{Deserialize, Serialize};

use crate::catalog::{self, Catalog};
use crate::error::Result;
use crate::layout::{self, SpaceId};
use crate::planted::planted;
use crate::stream::{registry, resharding};
use crate::table::{Statistics, Table, Ttl};
use crate::timers::{self, Timer};
use crate::value::{codec, item_size};
use crate::write::{Change, Write};

const MAX_RUNNING_JOBS: usize = 16;
const MAX_WATCHED_JOBS: u32 = 1000;
const STEP_ITEMS: u32 = 1000;
/// Each item of a backfill's step is a concurrent transaction.
const BACKFILL_STEP_ITEMS: u32 = 64;
/// A step is given up after this many rounds in a row in which none of its writes succeeded.
const MAX_FAILED_ROUNDS: u32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// Writes the index entries and expiry times of a table's items.
    Backfill = 1,
    /// Deletes the keys of a deleted table or index.
    Purge = 2,
    /// Computes `ItemCount` and the size.
    Count = 3,
    /// Deletes the items whose timers are due.
    Expire = 4,
}

#[derive(Serialize, Deserialize)]
struct Job {
    task: Task,
    table: String,
    space: SpaceId,
    cursor: Vec<u8>,
    counted: Statistics,
    /// Where a backfill continues to check the entries of new indexes. `None` once it has moved on
    /// to the items.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    entry_cursor: Option<Vec<u8>>,
}

/// The operation that starts a job, or restarts it from the first key.
pub fn start(task: Task, table: &Table, space: SpaceId) -> Operation {
    Job {
        task,
        table: table.name.clone(),
        space,
        cursor: layout::space(space),
        entry_cursor: (task == Task::Backfill).then(Vec::new),
        counted: Statistics::default(),
    }
    .save()
}

/// Takes and runs jobs until the future is dropped.
pub async fn run(catalog: Arc<Catalog>) {
    join3(
        resume_idle_jobs(&catalog),
        expire_items(&catalog),
        maintain_tables(&catalog),
    )
    .await;
}

fn forget_finished(running: &mut FuturesUnordered<RemoteHandle<()>>) {
    while running.next().now_or_never().flatten().is_some() {}
}

async fn resume_idle_jobs(catalog: &Arc<Catalog>) {
    let mut first_seen = BTreeMap::<(Bytes, Version), Duration>::new();
    let mut running = FuturesUnordered::new();
    loop {
        catalog.runtime.sleep(catalog.timing.lease).await;
        forget_finished(&mut running);
        let records = match list(catalog).await {
            Ok(records) => records,
            Err(error) => {
                tracing::warn!(%error, "the DynamoDB background jobs cannot be listed");
                continue;
            }
        };
        let previous = std::mem::take(&mut first_seen);
        let now = catalog.runtime.now();
        for record in records {
            let id = (record.key.clone(), record.version);
            let since = previous.get(&id).copied().unwrap_or(now);
            if now - since < catalog.timing.job_delay || running.len() >= MAX_RUNNING_JOBS {
                first_seen.insert(id, since);
                continue;
            }
            let owned = Arc::clone(catalog);
            running.push(catalog.runtime.spawn_with_handle(async move {
                if let Err(error) = resume(&owned, record).await {
                    tracing::warn!(%error, "a DynamoDB background job failed and will be retried");
                }
            }));
        }
    }
}

pub(crate) async fn list(catalog: &Catalog) -> Result<Vec<api::Item>> {
    let scan = layout::scan(layout::with_prefix(&layout::jobs()), MAX_WATCHED_JOBS);
    // A local read does not wake an idle range.
    catalog.store.scan_up_to(scan, ReadLevel::Local).await
}

/// Runs a job for each table with a timer that is due. The job's record keeps other members out.
async fn expire_items(catalog: &Arc<Catalog>) {
    let mut running = FuturesUnordered::new();
    loop {
        catalog.runtime.sleep(catalog.timing.lease).await;
        forget_finished(&mut running);
        let tables = timers::due_tables(&*catalog.store, catalog.runtime.wall_ms()).await;
        let tables =
            tables.inspect_err(|error| tracing::warn!(%error, "the TTL timers cannot be read"));
        for (space, table) in tables.into_iter().flatten() {
            let job = Job {
                task: Task::Expire,
                table,
                space,
                cursor: timers::prefix(space),
                entry_cursor: None,
                counted: Statistics::default(),
            };
            if running.len() >= MAX_RUNNING_JOBS {
                running.next().await;
            }
            let owned = Arc::clone(catalog);
            running.push(catalog.runtime.spawn_with_handle(async move {
                if let Err(error) = take(&owned, job, api::ABSENT).await {
                    tracing::warn!(%error, "deleting expired items failed and will be retried");
                }
            }));
        }
    }
}

/// Splits the shards of the tables in use, and forgets the definitions that have expired.
async fn maintain_tables(catalog: &Catalog) {
    loop {
        catalog.runtime.sleep(catalog.timing.lease).await;
        let tables = catalog.cached();
        catalog.evict_expired();
        for table in tables {
            if let Err(error) = resharding::split_shards(catalog, &table).await {
                tracing::warn!(%error, table = table.name, "a stream's shard cannot be split");
            }
        }
    }
}

/// Runs a job until it ends, is restarted, or is taken by another member.
pub(crate) async fn resume(catalog: &Catalog, record: api::Item) -> Result<()> {
    take(
        catalog,
        layout::decode_record(&record.value)?,
        record.version,
    )
    .await
}

async fn take(catalog: &Catalog, mut job: Job, mut version: Version) -> Result<()> {
    while let Some(saved) = catalog
        .store
        .commit(vec![job.save().when(version)], None)
        .await?
    {
        let (done, is_done) = oneshot::channel();
        let renewal = renew(catalog, job.save(), saved, is_done);
        let step = async {
            let _done = done;
            job.step(catalog).await
        };
        // Neither is canceled: a write would keep its latches, and a save its new version.
        let (cursor, renewed) = join(step, renewal).await;
        let Some(renewed) = renewed? else { break };
        version = renewed;
        match cursor? {
            Some(cursor) => job.cursor = cursor.to_vec(),
            None => return job.finish(catalog, version).await,
        }
    }
    Ok(())
}

/// Saves a job at intervals until its step is done. Returns its version, unless it has been
/// restarted or taken.
async fn renew(
    catalog: &Catalog,
    save: Operation,
    mut version: Version,
    mut is_done: oneshot::Receiver<()>,
) -> Result<Option<Version>> {
    let interval = catalog.timing.job_delay / 3;
    while let Either::Right(_) = select(&mut is_done, catalog.runtime.sleep(interval)).await {
        let operations = vec![save.clone().when(version)];
        let Some(saved) = catalog.store.commit(operations, None).await? else {
            return Ok(None);
        };
        version = saved;
    }
    Ok(Some(version))
}

/// Commits independent writes. While some succeed, only the others are sent again: all of them
/// together might overload the store in the same way.
async fn execute_all(catalog: &Catalog, mut writes: Vec<Write>) -> Result<()> {
    let count = writes.len();
    let mut failed_rounds = 0;
    while !writes.is_empty() {
        let results = join_all(writes.iter().map(|write| write.execute(catalog))).await;
        if let Err(error) = &results[0]
            && results.iter().all(Result::is_err)
        {
            // A failed step repeats all its writes, so one that is partly done has more attempts.
            failed_rounds += 1;
            if writes.len() == count || failed_rounds == MAX_FAILED_ROUNDS {
                return Err(error.clone());
            }
            catalog.runtime.sleep(catalog.timing.lease / 4).await;
        } else {
            failed_rounds = 0;
        }
        let mut results = results.into_iter();
        writes.retain(|_| results.next().is_some_and(|result| result.is_err()));
    }
    Ok(())
}

async fn delete_all(catalog: &Catalog, items: Vec<api::Item>) -> Result<()> {
    let deletes = items
        .into_iter()
        .map(|item| Operation::delete(item.key))
        .collect();
    catalog.store.commit(deletes, None).await.map(drop)
}

/// Whether a backfill must visit the items. For a new stream alone it only waits for earlier writes.
fn needs_backfill(table: &Table) -> bool {
    table.ttl != Ttl::Disabled || table.indexes.iter().any(|it| it.is_backfilling)
}

impl Job {
    fn key(&self) -> Bytes {
        layout::job(self.space, self.task as u8)
    }

    fn save(&self) -> Operation {
        Operation::put(self.key(), layout::encode_record(self))
    }

    /// The table and its version, unless the job's table or index has been deleted.
    async fn table(&self, catalog: &Catalog) -> Result<Option<(Table, Version)>> {
        let (table, version) = catalog.read(&self.table, ReadLevel::Strong).await?;
        Ok(table
            .filter(|table| table.schemas().any(|key| key.id == self.space))
            .map(|table| (table, version)))
    }

    /// Processes one page, and returns the next cursor.
    async fn step(&mut self, catalog: &Catalog) -> Result<Option<Bytes>> {
        if let Some(start) = self.entry_cursor.take() {
            if start.is_empty() {
                self.fence_old_writes(catalog).await?;
            }
            self.entry_cursor = self.delete_orphans(catalog, start.into()).await?;
            return Ok(Some(self.cursor.clone().into()));
        }
        let timers = layout::with_prefix(&timers::prefix(self.space));
        let is_at_timers = self.cursor >= timers.start;
        let keys = match self.task {
            // It needs no cursor, because it deletes the timers that it has visited.
            Task::Expire => timers::due(self.space, catalog.runtime.wall_ms()),
            Task::Purge if is_at_timers => self.cursor.clone().into()..timers.end,
            _ => self.cursor.clone().into()..layout::with_prefix(&layout::space(self.space)).end,
        };
        let max_items = if matches!(self.task, Task::Backfill | Task::Expire) {
            BACKFILL_STEP_ITEMS
        } else {
            STEP_ITEMS
        };
        let page = catalog
            .store
            .scan(&layout::scan(keys, max_items), ReadLevel::Strong)
            .await?;
        match self.task {
            _ if page.items.is_empty() => {}
            Task::Purge => delete_all(catalog, page.items).await?,
            Task::Expire => self.expire(catalog, page.items).await?,
            Task::Count => {
                for item in page.items {
                    self.counted.items += 1;
                    self.counted.bytes += item_size(&codec::decode(&item.value)?);
                }
            }
            Task::Backfill => {
                let Some((table, _)) = self.table(catalog).await? else {
                    return Ok(None);
                };
                if !needs_backfill(&table) {
                    return Ok(None);
                }
                let table = Arc::new(table);
                let writes: Vec<_> = page
                    .items
                    .into_iter()
                    .map(|item| Write::new(Arc::clone(&table), item.key, Change::Reindex(None)))
                    .collect();
                execute_all(catalog, writes).await?;
            }
        }
        // A purge continues with the table's timers.
        Ok(page
            .resume
            .or((self.task == Task::Purge && !is_at_timers).then_some(timers.start)))
    }

    /// Fails the writes that still have the old definition. One that creates its item would
    /// otherwise commit behind the backfill.
    async fn fence_old_writes(&self, catalog: &Catalog) -> Result<()> {
        if planted!(BackfillSkipsFence) {
            return Ok(());
        }
        let table = self.table(catalog).await?;
        if table.is_some_and(|(table, _)| needs_backfill(&table)) {
            let store = &catalog.store;
            store.require_level(level::FENCES, "A backfill").await?;
            let items = layout::with_prefix(&layout::space(self.space));
            store.request(Request::Fence(items)).await?;
        }
        Ok(())
    }

    /// Checks one page of the entries that new indexes already have, and returns the next cursor.
    /// A member that did not know an index yet has left the entries of the items that it changed.
    async fn delete_orphans(&self, catalog: &Catalog, start: Bytes) -> Result<Option<Vec<u8>>> {
        if planted!(OrphanedEntriesKept) {
            return Ok(None);
        }
        let Some((table, _)) = self.table(catalog).await? else {
            return Ok(None);
        };
        let new_indexes = table.indexes.iter().filter(|it| it.is_backfilling);
        let spaces = new_indexes.map(|it| layout::with_prefix(&layout::space(it.key.id)));
        let remaining = spaces.filter(|keys| keys.end > start);
        let Some(keys) = remaining.min_by_key(|keys| keys.start.clone()) else {
            return Ok(None);
        };
        let scan = layout::scan(keys.start.max(start)..keys.end, BACKFILL_STEP_ITEMS);
        let page = catalog.store.scan(&scan, ReadLevel::Strong).await?;
        let table = Arc::new(table);
        let mut writes = Vec::new();
        for stored in page.items {
            let entry = codec::decode(&stored.value)?;
            let key = table.store_key(None, &entry)?;
            writes.push(Write::new(
                Arc::clone(&table),
                key,
                Change::Reindex(Some(entry)),
            ));
        }
        execute_all(catalog, writes).await?;
        Ok(Some(page.resume.unwrap_or(scan.end).to_vec()))
    }

    async fn expire(&self, catalog: &Catalog, timers: Vec<api::Item>) -> Result<()> {
        // A cached definition might lack the TTL under which a timer was written.
        let Some((table, _)) = self.table(catalog).await? else {
            return delete_all(catalog, timers).await;
        };
        let table = Arc::new(table);
        let mut writes = Vec::new();
        for timer in timers {
            let Timer { at_ms, item, .. } = Timer::decode(&timer.key)?;
            writes.push(Write::new(Arc::clone(&table), item, Change::Expire(at_ms)));
        }
        execute_all(catalog, writes).await
    }

    /// Publishes the result and deletes the job. After a conflict the job stays, and is resumed.
    async fn finish(&self, catalog: &Catalog, version: Version) -> Result<()> {
        let mut operations = vec![Operation::delete(self.key()).when(version)];
        if self.task != Task::Expire
            && let Some((mut table, version)) = self.table(catalog).await?
        {
            let stream = table.open_stream().cloned();
            match self.task {
                Task::Backfill => table.finish_backfill(),
                Task::Count => table.statistics.extend([(self.space, self.counted)]),
                Task::Purge => unreachable!("a purged table or index is in no definition"),
                Task::Expire => unreachable!("it has no result"),
            }
            operations.extend(registry::on_change(
                stream.as_ref(),
                &table,
                catalog.runtime.wall_ms(),
            ));
            operations.push(catalog::save(&table).when(version));
        }
        catalog.store.commit(operations, None).await?;
        Ok(())
    }
}

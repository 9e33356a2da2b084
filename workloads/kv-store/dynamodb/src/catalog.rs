//! Table definitions in the store, and this member's cache of them.
//!
//! A member uses a definition for [`Timing::lease`] after it began to read it. A change that needs
//! every member to know of it waits at least that long.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use quorate_kv_store_core::api::{ABSENT, Operation, ReadLevel, Version};
use quorate_kv_store_core::keys::successor;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::layout;
use crate::runtime::Runtime;
use crate::store::Store;
use crate::stream::registry;
use crate::table::Table;

/// How often a conditional batch is tried before the client is told to back off.
pub const MAX_ATTEMPTS: usize = 64;
const TOMBSTONE_TTL_MS: u64 = 3_600_000;
const DEFINITION_LEASE: Duration = Duration::from_secs(1);

/// How long members take to learn of a change to a table's definition.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// How long a member uses a definition. It is also the interval of the background jobs.
    pub lease: Duration,
    /// How long a job stays untouched before a member takes it. Writes under the previous
    /// definition end meanwhile.
    pub job_delay: Duration,
}

impl Timing {
    /// `request_timeout` is how long the store tries to complete a request.
    pub fn new(request_timeout: Duration) -> Self {
        Self {
            lease: DEFINITION_LEASE,
            // A write is a read and a batch.
            job_delay: DEFINITION_LEASE + 2 * request_timeout,
        }
    }
}

struct Cached {
    table: Arc<Table>,
    level: ReadLevel,
}

pub struct Catalog {
    pub store: Arc<dyn Store>,
    pub runtime: Arc<dyn Runtime>,
    pub timing: Timing,
    pub config: Config,
    cache: Mutex<BTreeMap<String, Cached>>,
}

pub fn table_not_found(name: &str) -> Error {
    Error::not_found(format!("Table: {name}"))
}

pub fn too_many_conflicts() -> Error {
    Error::throttled(format!(
        "The request conflicted with other writes {MAX_ATTEMPTS} times; retry it"
    ))
}

impl Catalog {
    pub fn new(
        store: Arc<dyn Store>,
        runtime: Arc<dyn Runtime>,
        timing: Timing,
        config: Config,
    ) -> Self {
        Self {
            store,
            runtime,
            timing,
            config,
            cache: Mutex::default(),
        }
    }

    fn cache(&self) -> MutexGuard<'_, BTreeMap<String, Cached>> {
        self.cache
            .lock()
            .expect("no panic while the cache is locked")
    }

    /// The time since this member began to read a definition.
    pub fn age(&self, table: &Table) -> Duration {
        self.runtime.now().saturating_sub(table.read_at)
    }

    /// The tables that this member has used lately.
    pub fn cached(&self) -> Vec<Arc<Table>> {
        self.cache()
            .values()
            .map(|it| Arc::clone(&it.table))
            .collect()
    }

    pub fn evict_expired(&self) {
        self.cache()
            .retain(|_, cached| self.age(&cached.table) < self.timing.lease);
    }

    /// A table's definition for a request at this level, from the cache if possible.
    pub async fn get(&self, name: &str, level: ReadLevel) -> Result<Arc<Table>> {
        if let Some(cached) = self.cache().get(name)
            && self.age(&cached.table) < self.timing.lease
            && (cached.level == level || cached.level == ReadLevel::Strong)
        {
            return Ok(Arc::clone(&cached.table));
        }
        self.refresh(name, level)
            .await
            .map_err(Error::without_resource)
    }

    pub async fn refresh(&self, name: &str, level: ReadLevel) -> Result<Arc<Table>> {
        let Some(table) = self.read(name, level).await?.0.map(Arc::new) else {
            self.cache().remove(name);
            return Err(table_not_found(name));
        };
        self.cache().insert(
            name.into(),
            Cached {
                table: Arc::clone(&table),
                level,
            },
        );
        Ok(table)
    }

    /// The stored definition and its version. A recently deleted table has only a version.
    pub async fn read(&self, name: &str, level: ReadLevel) -> Result<(Option<Table>, Version)> {
        let read_at = self.runtime.now();
        Ok(match self.store.get(layout::table(name), level).await? {
            None => (None, ABSENT),
            Some(record) if record.value.is_empty() => (None, record.version),
            Some(record) => (
                Some(Table {
                    read_at,
                    ..layout::decode_record(&record.value)?
                }),
                record.version,
            ),
        })
    }

    pub async fn create(&self, table: &Table) -> Result<()> {
        for _ in 0..MAX_ATTEMPTS {
            let (None, version) = self.read(&table.name, ReadLevel::Strong).await? else {
                return Err(Error::new(
                    "ResourceInUseException",
                    format!("Table already exists: {}", table.name),
                ));
            };
            if version != ABSENT {
                // A member that still knows the deleted table would put the new table's items in it.
                self.runtime.sleep(self.timing.lease).await;
            }
            let mut operations = registry::on_change(None, table, self.runtime.wall_ms());
            operations.push(save(table).when(version));
            if self.store.commit(operations, None).await?.is_some() {
                return Ok(());
            }
        }
        Err(too_many_conflicts())
    }

    /// Changes a definition, atomically with the operations that `change` returns.
    pub async fn update(
        &self,
        name: &str,
        change: impl Fn(&mut Table) -> Result<Vec<Operation>> + Send + Sync,
    ) -> Result<Table> {
        self.replace(name, &change, |table, _| save(table)).await
    }

    /// Deletes a definition, atomically with the operations that `prepare` returns.
    pub async fn delete(
        &self,
        name: &str,
        prepare: impl Fn(&mut Table) -> Result<Vec<Operation>> + Send + Sync,
    ) -> Result<Table> {
        let change = |table: &mut Table| {
            if let Some(stream) = &mut table.stream {
                stream.disable(self.runtime.wall_ms());
            }
            prepare(table)
        };
        self.replace(name, &change, tombstone).await
    }

    async fn replace(
        &self,
        name: &str,
        change: &(dyn Fn(&mut Table) -> Result<Vec<Operation>> + Sync),
        write: fn(&Table, u64) -> Operation,
    ) -> Result<Table> {
        for _ in 0..MAX_ATTEMPTS {
            let (Some(mut table), version) = self.read(name, ReadLevel::Strong).await? else {
                return Err(table_not_found(name));
            };
            let stream = table.open_stream().cloned();
            let mut operations = change(&mut table)?;
            let has_new_stream = stream.is_none() && table.open_stream().is_some();
            let now_ms = self.runtime.wall_ms();
            operations.extend(registry::on_change(stream.as_ref(), &table, now_ms));
            operations.push(write(&table, now_ms).when(version));
            if self.store.commit(operations, None).await?.is_some() {
                self.cache().remove(name);
                if has_new_stream {
                    // Every write that begins after the response must have a record.
                    self.runtime.sleep(self.timing.lease).await;
                }
                return Ok(table);
            }
        }
        Err(too_many_conflicts())
    }

    /// Up to `limit` names above `after`, in order.
    pub async fn list(&self, after: &str, limit: u32) -> Result<Vec<String>> {
        let all = layout::with_prefix(&layout::table(""));
        let mut scan = layout::scan(successor(&layout::table(after))..all.end, limit);
        let mut names = Vec::new();
        while names.len() < limit as usize {
            let page = self.store.scan(&scan, ReadLevel::Strong).await?;
            for record in page.items.iter().filter(|record| !record.value.is_empty()) {
                names.push(layout::decode_record::<Table>(&record.value)?.name);
            }
            let Some(resume) = page.resume else { break };
            scan.resume_at(resume);
        }
        names.truncate(limit as usize);
        Ok(names)
    }
}

pub fn save(table: &Table) -> Operation {
    Operation::put(layout::table(&table.name), layout::encode_record(table))
}

fn tombstone(table: &Table, now_ms: u64) -> Operation {
    Operation::write(
        layout::table(&table.name),
        Some(Bytes::new()),
        Some(now_ms + TOMBSTONE_TTL_MS),
    )
}

//! The stored rows: their types, loading them, and turning changes into a batch.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_multi_raft_core::metadata::Machine;
use quorate_store::{Read, StateError};
use serde::{Deserialize, Serialize};

use super::State;
use super::archive::ArchiveRow;
use super::workflow_rows::{Cron, Workflow};
use crate::charges::Charges;
use crate::delivery::Delivery;
use crate::files::{BlobRow, TokenKey};
use crate::job::{Job, WorkflowId};
use crate::machine::{Counters, JobMachine};
use crate::proto::write::Operation;
use crate::proto::{Batch, Version, Write};
use crate::resources::Resources;
use crate::scheduler::{JobId, Millis};
use crate::storage::{scan, stored_key};

/// All rows. Unknown rows and fields fail the load, so an older release never drops what a newer one wrote.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rows {
    pub jobs: BTreeMap<JobId, Box<Job>>,
    pub(super) counters: Counters,
    pub(super) workflows: BTreeMap<WorkflowId, Workflow>,
    /// By `TENANT/NAME`.
    pub(super) crons: BTreeMap<String, Cron>,
    pub(super) workers: BTreeMap<String, Worker>,
    pub(super) tenants: BTreeMap<String, TenantRow>,
    pub(super) cordons: BTreeMap<String, Cordon>,
    pub(super) tenant_settings: BTreeMap<String, TenantSettings>,
    pub(super) charges: BTreeMap<String, Charges>,
    pub(super) deliveries: BTreeMap<String, Delivery>,
    pub(super) blobs: BTreeMap<String, BlobRow>,
    pub(super) token_key: Option<TokenKey>,
    /// By tenant.
    pub(super) archives: BTreeMap<String, ArchiveRow>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RowKey {
    Counters,
    Job(JobId),
    Workflow(WorkflowId),
    Cron(String),
    Worker(String),
    Tenant(String),
    Cordon(String),
    TenantSettings(String),
    Charges(String),
    Delivery(String),
    Blob(String),
    TokenKey,
    Archive(String),
}

/// The registration of an agent. It ends with the agent's lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Worker {
    pub pool: String,
    pub ordinal: u32,
    /// The digest of the agent's secret.
    pub session: String,
    pub capacity: Resources,
    pub address: String,
    /// The longest lease that it was ever granted.
    pub lease_ms: Millis,
    pub is_draining: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct TenantRow {
    /// The numbers of deleted and of all records.
    pub usage_records: Range<u64>,
    pub audit_records: Range<u64>,
    pub queues: BTreeMap<String, QueueUsage>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct QueueUsage {
    pub attempts: u64,
    /// Amount times milliseconds, by resource.
    pub resource_time: BTreeMap<String, u128>,
    /// A moving average over successful attempts.
    pub run_time: Option<Millis>,
}

/// The administrator's cordon of a worker. It outlasts the worker's registration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Cordon {
    /// When the jobs that still run there are requeued.
    pub drain_deadline: Option<Millis>,
}

/// A tenant as the policy last had it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct TenantSettings {
    /// The audited settings, by path.
    pub values: BTreeMap<String, String>,
    pub added_at: Millis,
    pub is_removed: bool,
    /// The last records of earlier tenants with this name.
    pub usage_start: u64,
    pub audit_start: u64,
}

impl Rows {
    /// Reads all rows and their version from a consistent view.
    pub fn load(view: &dyn Read) -> Result<(Version, Self), StateError> {
        let rows = Self::load_while(view, "row", || true)?;
        Ok((JobMachine::read(&|key| view.get(&stored_key(key)))?, rows))
    }

    pub(crate) fn load_workers(view: &dyn Read) -> Result<Self, StateError> {
        Self::load_while(view, "row/worker", || true)
    }

    /// Reads the rows below a prefix, until `goes_on` returns false after one.
    pub(crate) fn load_while(
        view: &dyn Read,
        prefix: &str,
        mut goes_on: impl FnMut() -> bool,
    ) -> Result<Self, StateError> {
        let mut rows = Self::default();
        let [start, end] = ['/', '0'].map(|last| format!("{prefix}{last}"));
        scan(view, &start..&end, |key, json| {
            rows.insert(key, json)
                .map(|()| goes_on())
                .map_err(|error| error.to_string())
        })?;
        Ok(rows)
    }

    fn insert(&mut self, key: &str, json: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
        use serde_json::from_slice;
        match key.splitn(3, '/').collect::<Vec<_>>()[1..] {
            ["counters"] => self.counters = from_slice(json)?,
            ["job", id] => {
                _ = self
                    .jobs
                    .insert(u64::from_str_radix(id, 16)?, from_slice(json)?)
            }
            ["workflow", id] => {
                _ = self
                    .workflows
                    .insert(u64::from_str_radix(id, 16)?, from_slice(json)?)
            }
            ["cron", name] => _ = self.crons.insert(name.into(), from_slice(json)?),
            ["worker", name] => _ = self.workers.insert(name.into(), from_slice(json)?),
            ["tenant", name] => _ = self.tenants.insert(name.into(), from_slice(json)?),
            ["cordon", key] => _ = self.cordons.insert(key.into(), from_slice(json)?),
            ["tenant-settings", key] => {
                _ = self.tenant_settings.insert(key.into(), from_slice(json)?)
            }
            ["charges", key] => _ = self.charges.insert(key.into(), from_slice(json)?),
            ["delivery", key] => _ = self.deliveries.insert(key.into(), from_slice(json)?),
            ["blob", key] => _ = self.blobs.insert(key.into(), from_slice(json)?),
            ["token-key"] => self.token_key = Some(from_slice(json)?),
            ["archive", key] => _ = self.archives.insert(key.into(), from_slice(json)?),
            _ => return Err("unknown type of row".into()),
        }
        Ok(())
    }

    fn write(&self, key: &RowKey) -> Write {
        fn write(key: String, row: Option<&impl Serialize>) -> Write {
            let json = row.map(|row| serde_json::to_vec(row).expect("rows have only string keys"));
            Write {
                key,
                operation: json.map(|json| Operation::Put(json.into())),
            }
        }
        match key {
            RowKey::Counters => write(Counters::KEY.into(), Some(&self.counters)),
            RowKey::Job(id) => write(format!("row/job/{id:016x}"), self.jobs.get(id)),
            RowKey::Workflow(id) => {
                write(format!("row/workflow/{id:016x}"), self.workflows.get(id))
            }
            RowKey::Cron(name) => write(format!("row/cron/{name}"), self.crons.get(name)),
            RowKey::Worker(name) => write(format!("row/worker/{name}"), self.workers.get(name)),
            RowKey::Tenant(name) => write(format!("row/tenant/{name}"), self.tenants.get(name)),
            RowKey::Cordon(key) => write(format!("row/cordon/{key}"), self.cordons.get(key)),
            RowKey::TenantSettings(key) => write(
                format!("row/tenant-settings/{key}"),
                self.tenant_settings.get(key),
            ),
            RowKey::Charges(key) => write(format!("row/charges/{key}"), self.charges.get(key)),
            RowKey::Delivery(key) => write(format!("row/delivery/{key}"), self.deliveries.get(key)),
            RowKey::Blob(key) => write(format!("row/blob/{key}"), self.blobs.get(key)),
            RowKey::Archive(key) => write(format!("row/archive/{key}"), self.archives.get(key)),
            RowKey::TokenKey => write("row/token-key".into(), self.token_key.as_ref()),
        }
    }
}

impl State {
    /// The changes since the last call. The batch of that call must be committed.
    pub fn take_batch(&mut self) -> Batch {
        // The next leader could not tell that a predecessor has just finished.
        self.release_successors();
        let mut writes = std::mem::take(&mut self.writes);
        writes.extend(self.archive.take_writes());
        writes.extend(
            std::mem::take(&mut self.changed_rows)
                .iter()
                .map(|key| self.rows.write(key)),
        );
        Batch { writes }
    }

    pub(super) fn tenant_row(&mut self, tenant: &str) -> &mut TenantRow {
        self.changed_rows.insert(RowKey::Tenant(tenant.into()));
        self.rows.tenants.entry(tenant.into()).or_default()
    }
}

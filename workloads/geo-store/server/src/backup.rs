//! Backup and restore of a GeoStore member's replica.

use std::fs;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use quorate_geo_store_core::causal::Partition;
use quorate_geo_store_core::node::backup::{export, import, import_migrated, import_moved};
use quorate_geo_store_core::replica::{Replica, ReplicaConfig};
use quorate_geo_store_core::write_back::WriteBackStore;
use quorate_member_runtime::backup::{Backup, Backups, Sink, Snapshot};
use quorate_store::{Read, StateError, StateStore as _};

use crate::data_dir::{self, STATE};
use crate::driver::Clock;
use crate::runtime::node_config;
use crate::settings::MemberSettings;
use crate::shared::Shared;

/// The folder of the store until a restore is complete.
const RESTORING: &str = "restoring";
const UNMERGEABLE: &str = "a page cannot be merged; it may have a newer format";

/// A consistent view of a replica.
pub struct ReplicaSnapshot {
    recovered: Vec<Partition>,
    view: Box<dyn Read>,
    config: ReplicaConfig,
}

impl ReplicaSnapshot {
    /// Takes the snapshot.
    pub fn take(
        settings: &MemberSettings,
        shared: &Shared,
        store: &WriteBackStore,
    ) -> Result<Self> {
        let status = shared.status();
        ensure!(
            status.loading_partitions == 0,
            "this member has not received its first copy of {} partitions; take the backup when it is ready",
            status.loading_partitions
        );
        Ok(Self {
            recovered: status.recovered.clone(),
            view: store.view()?,
            config: replica_config(settings)?,
        })
    }
}

impl Snapshot for ReplicaSnapshot {
    fn partitions(&self) -> (Vec<Partition>, Partition) {
        (self.recovered.clone(), self.config.layout.partitions())
    }

    fn export(self, sink: Sink<'_>) -> Result<()> {
        export(
            &mut Replica::open(self.view, self.config)?,
            self.config.layout,
            sink,
        )
    }
}

/// Restores the pending backup if the member has no store yet. It loads every partition, because the ring may still change,
/// and later hands off those that it does not own.
pub async fn restore(backups: &Backups, settings: &MemberSettings) -> Result<()> {
    if backups.is_restore_pending()? && !settings.data_dir.join(STATE).try_exists()? {
        let settings = settings.clone();
        backups.restore(move |backup| load(&settings, backup)).await;
    }
    Ok(())
}

fn load(settings: &MemberSettings, backup: &Backup) -> Result<()> {
    let (dir, staging) = (&settings.data_dir, settings.data_dir.join(RESTORING));
    if staging.try_exists()? {
        fs::remove_dir_all(&staging)?;
    }
    merge(settings, backup).inspect_err(|_| {
        if let Err(error) = fs::remove_dir_all(&staging) {
            tracing::warn!("cannot remove the incomplete restore in `{RESTORING}`: {error}");
        }
    })?;
    fs::rename(&staging, dir.join(STATE))?;
    Ok(fs::File::open(dir)?.sync_all()?)
}

/// Fills the staging folder, in one pass over the backup if that is enough.
fn merge(settings: &MemberSettings, backup: &Backup) -> Result<()> {
    if merge_migrated(settings, backup)? {
        return Ok(());
    }
    fs::remove_dir_all(settings.data_dir.join(RESTORING))?;
    merge_in_two_passes(settings, backup)
}

/// Stops and returns false at the first record of a member that had not migrated to hash tags.
fn merge_migrated(settings: &MemberSettings, backup: &Backup) -> Result<bool> {
    let (store, mut replica) = open_staging(settings)?;
    let clock = Clock::start();
    let mut is_migrated = true;
    let read = backup.read(|records| {
        for (key, value) in records {
            is_migrated = import_migrated(&mut replica, &key, value, clock.now().unix_ms)
                .context(UNMERGEABLE)?;
            ensure!(is_migrated, "the backup needs two passes");
        }
        Ok(save(&store, &mut replica)?)
    });
    if is_migrated {
        read?;
    }
    Ok(is_migrated)
}

fn merge_in_two_passes(settings: &MemberSettings, backup: &Backup) -> Result<()> {
    let (store, mut replica) = open_staging(settings)?;
    let clock = Clock::start();
    let mut has_moved_keys = false;
    backup.read(|records| {
        for (key, value) in records {
            has_moved_keys |=
                import(&mut replica, &key, value, clock.now().unix_ms).context(UNMERGEABLE)?;
        }
        Ok(save(&store, &mut replica)?)
    })?;
    if !has_moved_keys {
        return Ok(());
    }
    backup.read(|records| {
        for (key, value) in records {
            import_moved(&mut replica, &key, value, clock.now().unix_ms, |it| {
                Ok(save(&store, it)?)
            })
            .context(UNMERGEABLE)?;
        }
        Ok(save(&store, &mut replica)?)
    })
}

fn open_staging(settings: &MemberSettings) -> Result<(WriteBackStore, Replica<WriteBackStore>)> {
    let store = data_dir::open_at(settings, RESTORING, Arc::default())?.store;
    let replica = Replica::open(store.clone(), replica_config(settings)?)?;
    Ok((store, replica))
}

fn save(store: &WriteBackStore, replica: &mut Replica<WriteBackStore>) -> Result<(), StateError> {
    store.write(replica.take_batch())?;
    store.flush()
}

/// The settings of a replica that no peer repairs from.
fn replica_config(settings: &MemberSettings) -> Result<ReplicaConfig> {
    Ok(ReplicaConfig {
        change_log_bytes: 0,
        ..node_config(settings)?.replica
    })
}

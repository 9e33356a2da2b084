//! Opens the state machine, and repairs a corrupt store if other replicas exist.
//!
//! A store with a damaged write-ahead log keeps the writes before the damage. A store that still
//! does not open is quarantined. Either way the member serves nothing until it has caught up with a
//! complete replica. The only copy of the data is left untouched.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use quorate_geo_store_core::node::{Config, Node};
use quorate_geo_store_core::write_back::WriteBackStore;
use quorate_rocks::RocksStore;
use quorate_store::{Disk, FileSystem as _, RealFs, StateError, atomic_file};
use quorate_wire::geo_store::Topology;

use crate::data_dir::{self, DataDir, REPLACE_VOLUME, STATE};
use crate::driver::Clock;
use crate::settings::MemberSettings;
use crate::shared::{Integrity, Shared};

/// The file that holds the cause while a repair is in progress, so that a restart continues it.
const REPAIRING: &str = "repairing";
/// The folder of a quarantined store.
const QUARANTINE: &str = "quarantine";
/// How long a finished repair stays in the status. The repair itself may be too short to be seen.
const REPORT_DURATION: Duration = Duration::from_mins(5);

/// Corruption that the member cannot repair, with the next step.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unrepairable(String);

/// The state machine with its directory and its clock.
type Opened = (Node<WriteBackStore>, DataDir, Clock);

/// Opens the state machine, and starts or continues a repair. Blocks.
pub fn open(
    settings: &MemberSettings,
    config: &Config,
    topology: &Topology,
    shared: &Shared,
) -> Result<Opened> {
    let attempt = || {
        let data = data_dir::open(settings, Arc::clone(&shared.scanned_bytes))?;
        let mut now = Clock::start().now();
        now.monotonic = Duration::ZERO;
        let node = Node::open(data.store.clone(), config.clone(), topology, now)?;
        // Time begins after the scan. A long one would otherwise use up the wait for the peers'
        // first reports, and the member would serve without catching up.
        Ok((node, data, Clock::start()))
    };
    let mut opened = attempt();
    if let Some(cause) = corruption(&opened) {
        if !has_replicas(topology, &settings.region) {
            bail!(Unrepairable(format!(
                "{cause}; no other replica has this data, so its files are left untouched. Copy the volume, and restore a backup"
            )));
        }
        let disk = RealFs::open(&settings.data_dir)?;
        atomic_file::write(&disk, Path::new(REPAIRING), 1, cause.as_bytes())?;
        RocksStore::accept_lost_writes(&settings.data_dir.join(STATE))?;
        opened = attempt();
        if let Some(cause) = corruption(&opened) {
            quarantine(&disk, &cause)?;
            opened = attempt();
        }
    }
    let (mut node, data, clock) = opened?;
    if let Some((_, cause)) = atomic_file::read(&*data.disk, Path::new(REPAIRING))? {
        let cause = String::from_utf8_lossy(&cause).into_owned();
        tracing::error!("{cause}; repairing it from the other replicas");
        node.require_repair();
        shared.integrity.send_replace(Integrity::Repairing(cause));
    }
    Ok((node, data, clock))
}

/// Ends the repair, if there is one, once every partition is complete again.
pub async fn finish(disk: Disk, shared: Arc<Shared>) {
    let Integrity::Repairing(cause) = shared.integrity.borrow().clone() else {
        return;
    };
    let mut snapshots = shared.snapshot.subscribe();
    // The first snapshot precedes the commit that records which partitions are incomplete.
    while snapshots.changed().await.is_ok() && shared.status().loading_partitions > 0 {}
    let removed = tokio::task::spawn_blocking(move || {
        disk.remove(Path::new(REPAIRING))?;
        disk.sync_dir(Path::new(""))
    });
    if let Err(error) = removed.await.unwrap_or_else(|error| Err(error.into())) {
        tracing::warn!(
            "cannot remove the file `{REPAIRING}`, so the next start repeats the repair: {error}"
        );
    }
    tracing::info!("the store is repaired");
    shared.integrity.send_replace(Integrity::Repaired(cause));
    tokio::time::sleep(REPORT_DURATION).await;
    shared.integrity.send_replace(Integrity::Intact);
}

fn corruption(opened: &Result<Opened>) -> Option<String> {
    let error = opened.as_ref().err()?.downcast_ref::<StateError>()?;
    matches!(error, StateError::Corrupt(_)).then(|| error.to_string())
}

/// Whether the topology gives every key of this member another replica.
fn has_replicas(topology: &Topology, own_region: &str) -> bool {
    topology.regions.iter().any(|region| {
        if region.name == own_region {
            region.members.min(region.replication_factor) > 1
        } else {
            region.members > 0
        }
    })
}

fn quarantine(disk: &RealFs, cause: &str) -> Result<()> {
    if !disk.list(Path::new(QUARANTINE))?.is_empty() {
        bail!(Unrepairable(format!(
            "{cause}; this volume has corrupted a store before, so {REPLACE_VOLUME}"
        )));
    }
    disk.rename(Path::new(STATE), Path::new(QUARANTINE))?;
    Ok(disk.sync_dir(Path::new(""))?)
}

//! Restores a backup as the disk of a standalone broker. In a cluster, broker 0 bootstraps the
//! metadata from that disk and the others replicate it, as after a scale-up.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::Path;

use quorate_kafka::{Batch, Marker, NewRecord, ProducerStamp, build_batch};
use quorate_store::Disk;

use super::index::{BackupIndex, LogBackup};
use crate::cluster::{ClusterMetadata, PartitionId, PartitionState};
use crate::group_coordinator::is_membership_key;
use crate::internal_topics::is_exempt_from_limit;
use crate::lifecycle::IDENTITY_FILE;
use crate::log::Log;
use crate::log_dirs::{TOPICS_DIR, log_dir, topic_dir};
use crate::partition::append_as_follower;
use crate::replica_manager::{MANIFEST_FILE, Manifest};
use crate::standalone_metadata::METADATA_FILE;
use crate::{Millis, Settings, document, offsets_topic};

/// Running clients may know leader epochs and producer ids from after the backup.
const SKIPPED_EPOCHS: i32 = 100_000;
const SKIPPED_PRODUCER_IDS: i64 = 1_000_000_000;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;
type ReadChunk<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>>;

/// Whether no broker has used the disk, and no restore has completed on it.
///
/// # Errors
/// An I/O error.
pub fn is_unused(disk: &Disk) -> std::io::Result<bool> {
    let names = disk.list(Path::new(""))?;
    Ok(names
        .iter()
        .all(|name| name != IDENTITY_FILE && name != METADATA_FILE))
}

/// Writes a backup to an unused disk. The metadata file comes last and completes the restore.
///
/// # Errors
/// The backup cannot be read or does not fit.
pub fn restore(
    disk: &Disk,
    settings: &Settings,
    backup: &BackupIndex,
    read: ReadChunk<'_>,
    clock: fn() -> Millis,
) -> Result<()> {
    let now = clock();
    let mut metadata = initial_metadata(&backup.metadata, settings);
    let sizes = metadata
        .topics
        .iter()
        .map(|(name, it)| (name, it.partitions.len()));
    let limited = sizes.filter(|(name, size)| !is_exempt_from_limit(name, *size));
    let partitions: usize = limited.map(|(_, size)| size).sum();
    if partitions > settings.max_partitions {
        return Err(format!(
            "one broker loads all its {partitions} partitions: raise limits.partitionsPerBroker"
        )
        .into());
    }
    disk.remove_dir_all(Path::new(TOPICS_DIR))?;
    for (name, topic) in &metadata.topics {
        let segment_bytes = settings
            .topic
            .with_overrides(&topic.settings)?
            .segment_bytes;
        for (index, state) in (0..).zip(&topic.partitions) {
            let empty = LogBackup::default();
            let copy = backup
                .logs
                .get(&topic.id)
                .and_then(|logs| logs.get(&index))
                .unwrap_or(&empty);
            let dir = log_dir(PartitionId {
                topic: topic.id,
                index,
            });
            let mut log = Log::replace(Disk::clone(disk), dir, copy.start, segment_bytes, now)?;
            load(
                &mut log,
                copy,
                name == offsets_topic::NAME,
                state.epoch,
                read,
                now,
            )
            .map_err(|error| format!("partition {index} of {name}: {error}"))?;
            log.close()?;
        }
        let manifest = Manifest {
            partitions: (0..topic.partitions.len() as i32).collect(),
        };
        document::write(&**disk, &topic_dir(topic.id).join(MANIFEST_FILE), &manifest)?;
    }
    // Loading may have taken hours.
    for topic in metadata.topics.values_mut() {
        topic.restored_at = clock();
    }
    Ok(document::write(
        &**disk,
        Path::new(METADATA_FILE),
        &metadata,
    )?)
}

fn initial_metadata(original: &ClusterMetadata, settings: &Settings) -> ClusterMetadata {
    let mut metadata = ClusterMetadata {
        version: 1,
        cluster_uid: 0,
        next_producer: original.next_producer + SKIPPED_PRODUCER_IDS,
        brokers: Default::default(),
        size: Default::default(),
        rebalance: Default::default(),
        ..original.clone()
    };
    for topic in metadata.topics.values_mut() {
        // A cluster must not acknowledge writes that only this broker has.
        topic.min_isr = topic
            .target_min_isr
            .min(topic.replicas)
            .min(settings.brokers);
        for state in &mut topic.partitions {
            *state = PartitionState {
                replicas: vec![settings.broker],
                isr: [settings.broker].into(),
                epoch: state.epoch + SKIPPED_EPOCHS,
                ..Default::default()
            };
        }
    }
    metadata
}

/// Appends the chunks, aborts the open transactions, and removes the members of groups.
fn load(
    log: &mut Log,
    copy: &LogBackup,
    has_groups: bool,
    epoch: i32,
    read: ReadChunk<'_>,
    now: Millis,
) -> Result<()> {
    let mut members = BTreeSet::new();
    for chunk in &copy.chunks {
        let batches = read(&chunk.name)?;
        append_as_follower(log, &batches, epoch, chunk.log_end.end, now)?;
        if log.end_offset() != chunk.log_end.end {
            return Err(format!("chunk {} lacks offset {}", chunk.name, log.end_offset()).into());
        }
        log.stabilize(chunk.log_end.end);
        if has_groups {
            let records =
                Batch::all(&batches).flat_map(|batch| batch.records().map_while(|it| it.ok()));
            members.extend(
                records
                    .filter_map(|it| it.key)
                    .filter(|key| is_membership_key(key))
                    .map(<[u8]>::to_vec),
            );
        }
    }
    log.advance_start_offset(copy.start)?;
    let open = log
        .producers()
        .into_iter()
        .filter(|it| it.transaction_start >= 0);
    let aborts = open.map(|it| {
        Marker {
            producer: it.producer,
            epoch: (it.epoch as i16).saturating_add(1),
            commits: false,
            coordinator_epoch: it.coordinator_epoch.max(0),
        }
        .batch(now)
    });
    // New consumers would otherwise wait until the old ones' sessions expire.
    let tombstones = members.iter().map(|key| {
        build_batch(
            &[NewRecord {
                timestamp: now,
                key: Some(key),
                value: None,
            }],
            ProducerStamp::NONE,
        )
    });
    for batch in aborts.chain(tombstones) {
        log.append(&Batch::parse(&batch)?, epoch, now)?;
    }
    assert_eq!(log.open_transactions(), 0, "no coordinator would end them");
    Ok(())
}

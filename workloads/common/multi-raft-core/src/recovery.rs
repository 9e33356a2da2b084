//! Startup recovery: rebuilds the Raft groups and the WAL writer from the disk.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_raft::{ConfigError, MemberId, Now, Position, Raft, Restored};
use quorate_store::{
    Disk, FileSystem, LogError, LogOptions, NEWEST, SegmentLog, StateError, StateStore, TornTail,
};
use quorate_wire::RecoveryProgress;

use crate::catch_up_status::{Work, summarize};
use crate::compaction::Compaction;
use crate::config::Config;
use crate::group::GroupInit;
use crate::groups::Groups;
use crate::identity::{self, Identity, IdentityError};
use crate::install;
use crate::keys;
use crate::log_writer::LogWriter;
use crate::meta::Meta;
use crate::paths;
use crate::replay::{GroupLog, Replay};
use crate::restore::discard_unfinished;
use crate::snapshot_file::SnapshotError;
use crate::types::GroupId;

/// The result of [`recover`].
pub struct Recovered {
    /// All groups; damaged when anything failed verification.
    pub groups: Groups,
    /// The log; `None` when the member is damaged and writes nothing.
    pub log: Option<LogWriter>,
    /// The torn tail that was truncated from the WAL, left by a crash during a write.
    pub torn: Option<TornTail>,
}

/// Why a member cannot start. Corruption is not such an error: a damaged member starts and serves its status.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The data requires a newer build.
    #[error(
        "the group was raised to feature level {level}, but this build supports only {known}: start a later version again"
    )]
    Newer {
        /// The group's feature level.
        level: u32,
        /// This build's feature level.
        known: u32,
    },
    /// An I/O error on the WAL, which may be transient.
    #[error(transparent)]
    Log(LogError),
    /// An I/O error on the identity, which may be transient.
    #[error(transparent)]
    Identity(IdentityError),
    /// Another I/O error, which may be transient.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Recovers the groups after a crash or shutdown. `store` must have been opened after
/// [`crate::open_identity`]. A snapshot whose installation was interrupted is finished before anything else.
pub fn recover(
    config: Config,
    identity: &Identity,
    disk: &Disk,
    store: &dyn StateStore,
    now: Now,
) -> Result<Recovered, RecoverError> {
    recover_with_progress(config, identity, disk, store, now, &mut |_| {})
}

/// Like [`recover`]. It calls `progress` while it finishes an installation, its only work that grows
/// with the data.
pub fn recover_with_progress(
    config: Config,
    identity: &Identity,
    disk: &Disk,
    store: &dyn StateStore,
    now: Now,
    progress: &mut dyn FnMut(RecoveryProgress),
) -> Result<Recovered, RecoverError> {
    config.raft(identity.id, 0).validate()?;
    let damaged = |why: String, is_in_log| {
        Ok(Recovered {
            groups: Groups::damaged(config.clone(), identity.id, why, is_in_log),
            log: None,
            torn: None,
        })
    };
    if let Some(why) = &identity.damage {
        return damaged(why.clone(), false);
    }
    let advise = |why: String| format!("{why}; remove this member and add a new one");
    match read(&config, identity, disk, store, now, progress) {
        Ok(recovered) => Ok(recovered),
        Err(RecoveryFailure::Damage(why)) => damaged(advise(why), false),
        Err(RecoveryFailure::LogDamage(why)) => damaged(advise(why), true),
        Err(RecoveryFailure::Error(error)) => Err(error),
    }
}

enum RecoveryFailure {
    Damage(String),
    LogDamage(String),
    Error(RecoverError),
}

impl From<LogError> for RecoveryFailure {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Corrupt { .. } => Self::LogDamage(error.to_string()),
            error => Self::Error(RecoverError::Log(error)),
        }
    }
}

impl From<IdentityError> for RecoveryFailure {
    fn from(error: IdentityError) -> Self {
        Self::Error(RecoverError::Identity(error))
    }
}

impl From<StateError> for RecoveryFailure {
    fn from(error: StateError) -> Self {
        match error {
            StateError::Io(error) => Self::Error(error.into()),
            damage => Self::Damage(damage.to_string()),
        }
    }
}

impl From<SnapshotError> for RecoveryFailure {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::State(error) => error.into(),
            // A partly received snapshot file that disappears during its installation is lost for good.
            SnapshotError::Io(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Self::Error(error.into())
            }
            error => Self::Damage(format!(
                "an interrupted installation cannot be finished: {error}"
            )),
        }
    }
}

fn read(
    config: &Config,
    identity: &Identity,
    disk: &Disk,
    store: &dyn StateStore,
    now: Now,
    progress: &mut dyn FnMut(RecoveryProgress),
) -> Result<Recovered, RecoveryFailure> {
    for group in groups_of(store)? {
        discard_unfinished(store, group)?;
    }
    crate::salvage::cut_log_if_requested(disk, store, config.segment_bytes)?;
    let stored = groups_of(store)?;
    let names = disk
        .list(Path::new(paths::LOG))
        .map_err(RecoverError::from)
        .map_err(RecoveryFailure::Error)?;
    if names.is_empty() && (identity.log_created || !stored.is_empty()) {
        // Its votes are gone with it.
        return Err(RecoveryFailure::Damage("the log is missing".into()));
    }
    if identity.log_created && !names.iter().any(|name| name == NEWEST) {
        // Without this file, missing segments cannot be detected.
        return Err(RecoveryFailure::Damage(format!(
            "the log's file `{NEWEST}` is missing"
        )));
    }
    let mut replay = Replay::default();
    let options = LogOptions {
        segment_bytes: config.segment_bytes,
    };
    let visit = &mut |segment, bytes: &[u8]| replay.visit(segment, bytes);
    let (log, found) = SegmentLog::open(disk.clone(), paths::LOG, options, visit)?;
    identity::mark_log_created(&**disk, identity)?;
    replay.index.touch(log.segment());
    let Replay {
        mut groups,
        index,
        checkpoint: marks,
    } = replay;
    for group in stored {
        groups.entry(group).or_default();
    }
    // The visible state may exist only in a cache. Flush it, because it counts as durable from here on.
    store.flush()?;
    let mut starts = BTreeMap::new();
    for (group, log) in groups {
        install::finish_with_progress(&**disk, store, group, &mut |done, total| {
            let work = summarize([(Work::Installing, done, Some(total))]);
            work.into_iter().for_each(&mut *progress);
        })?;
        starts.insert(
            group,
            start(config, identity.id, &**disk, store, group, log, now)?,
        );
    }
    install::clean(&**disk)
        .map_err(RecoverError::from)
        .map_err(RecoveryFailure::Error)?;
    let groups = Groups::new(config.clone(), identity.id, starts, index);
    Ok(Recovered {
        groups,
        log: Some(LogWriter::new(log, marks)),
        torn: found.torn,
    })
}

fn start(
    config: &Config,
    id: MemberId,
    disk: &dyn FileSystem,
    store: &dyn StateStore,
    group: GroupId,
    log: GroupLog,
    now: Now,
) -> Result<GroupInit, RecoveryFailure> {
    let in_group = |why: String| RecoveryFailure::Damage(format!("group {group}: {why}"));
    let meta = Meta::read(store, group)?;
    let removed = install::removed(store, group)?;
    let tombstone = crate::tombstone::read(store, group)?;
    let (vote, log_start, entries) = if Some(log.start.index) <= tombstone {
        // The entries are the destroyed replica's, and their segments may be gone.
        (log.vote, Position::default(), Vec::new())
    } else {
        log.finish().map_err(in_group)?
    };
    if tombstone.is_some() && meta.applied.index == 0 {
        disk.remove_dir_all(&paths::snapshots(group))
            .map_err(StateError::from)?;
    }
    let (level, known) = (meta.level, config.feature_level);
    if level > known {
        return Err(RecoveryFailure::Error(RecoverError::Newer { level, known }));
    }
    let configuration = meta.applied.configuration.clone();
    let configuration_index = meta.applied.configuration_index;
    let compaction = Compaction::recovered(meta.applied.index, &entries, config);
    let restored = Restored {
        vote,
        log_start,
        entries,
        snapshot: meta.applied,
    };
    let raft = Raft::new(config.raft(id, group), restored, now)
        .map_err(|error| in_group(error.to_string()))?;
    Ok(GroupInit {
        raft,
        configuration,
        configuration_index,
        removed,
        log_start,
        compaction,
        level,
        is_data: config.is_data_group(group),
        tombstone,
    })
}

/// The groups that have anything in the store.
pub(crate) fn groups_of(store: &dyn StateStore) -> Result<Vec<GroupId>, StateError> {
    let mut groups = Vec::new();
    let mut from = 0;
    loop {
        let mut found = None;
        store.scan(&keys::first(from), &[0xff; 9], &mut |key, _| {
            found = key
                .first_chunk::<8>()
                .map(|group| GroupId::from_be_bytes(*group));
            false
        })?;
        let Some(group) = found else {
            return Ok(groups);
        };
        groups.push(group);
        let Some(next) = group.checked_add(1) else {
            return Ok(groups);
        };
        from = next;
    }
}

//! Runs a Raft group's disk [`Task`] (apply, flush or snapshot I/O) synchronously against the file system and state store. The
//! runtime calls it on worker threads, and the simulator in its event loop.

use bytes::Bytes;
use quorate_store::{Disk, FileSystem, StateError, StateStore};

use crate::apply::{Applied, apply};
use crate::identity;
use crate::install::install;
use crate::machine::StateMachine;
use crate::offloaded_log;
use crate::paced_io;
use crate::paths;
use crate::snapshot_file::{self, SnapshotError};
use crate::types::GroupId;
use crate::types::SnapshotFile;
use crate::work::{Task, TaskResult};

/// The resources that a task uses.
pub struct Context<'a> {
    pub disk: &'a Disk,
    /// The state store of all groups.
    pub store: &'a dyn StateStore,
    /// The group's state machine.
    pub machine: &'a dyn StateMachine,
    /// The highest feature level that this build knows.
    pub feature_level: u32,
    pub group: GroupId,
}

/// Runs a task. Blocks on the disk, and never panics on corrupt data.
pub fn run(task: Task, context: &Context<'_>) -> TaskResult {
    run_with_progress(task, context, &mut |_| {})
}

/// Like [`run`]. A task that writes or installs a snapshot calls `progress` every MiB or more often, with
/// the bytes for [`crate::Input::Progress`]. Other groups' state tasks may run inside that call.
pub fn run_with_progress(
    task: Task,
    context: &Context<'_>,
    progress: &mut dyn FnMut(u64),
) -> TaskResult {
    let (kind, disk, group) = (task.kind(), &**context.disk, context.group);
    let done = match task {
        Task::Apply(entries) => apply(
            context.store,
            context.machine,
            context.feature_level,
            group,
            entries,
        )
        .map(|applied| {
            let Applied {
                index,
                level,
                outcomes,
                created,
                notified,
                remaining,
            } = applied;
            TaskResult::Applied {
                index,
                level,
                outcomes,
                created,
                notified,
                remaining,
            }
        })
        .map_err(SnapshotError::from),
        Task::Flush { applied } => context
            .store
            .flush()
            .map(|()| TaskResult::Flushed { applied })
            .map_err(SnapshotError::from),
        Task::FlushStore => context
            .store
            .flush()
            .map(|()| TaskResult::StoreFlushed)
            .map_err(SnapshotError::from),
        Task::Destroy { tombstone } => {
            // A file task may still be writing there. The next start removes what is left.
            let _ = disk.remove_dir_all(&paths::snapshots(group));
            crate::tombstone::write(context.store, group, tombstone)
                .map(|()| TaskResult::Destroyed)
                .map_err(SnapshotError::from)
        }
        Task::TakeSnapshot => take_snapshot(disk, context.store, group, progress),
        Task::ReadChunk {
            snapshot,
            to,
            offset,
            len,
        } => read_chunk(disk, group, &snapshot, offset, len).map(|data| TaskResult::ChunkRead {
            to,
            snapshot,
            offset,
            data,
        }),
        Task::OpenPart { from, snapshot } => open_part(disk, group, &snapshot)
            .map(|have| TaskResult::PartOpened {
                from,
                snapshot,
                have,
            })
            .map_err(SnapshotError::from),
        Task::WritePart {
            snapshot,
            offset,
            data,
        } => write_part(disk, group, &snapshot, offset, &data)
            .map(|have| TaskResult::PartWritten { snapshot, have })
            .map_err(SnapshotError::from),
        Task::Install { snapshot } => return install_result(context, snapshot, progress),
        Task::WriteOffloaded {
            file,
            entries,
            block_bytes,
            total_bytes,
        } => offloaded_log::write(disk, group, file, entries, block_bytes, total_bytes)
            .map(|blocks| TaskResult::OffloadedWritten { file, blocks })
            .map_err(SnapshotError::from),
        Task::ReadOffloaded { to, file, block } => offloaded_log::read(disk, group, file, block)
            .map(|entries| TaskResult::OffloadedRead { to, entries })
            .map_err(SnapshotError::from),
        Task::RemoveOffloaded { file } => disk
            .remove(&paths::offloaded(group, file))
            .map(|()| TaskResult::Removed)
            .map_err(SnapshotError::from),
        Task::RemoveSnapshot(snapshot) => {
            paced_io::remove(disk, &paths::snapshot(group, &snapshot))
                .map(|()| TaskResult::Removed)
                .map_err(SnapshotError::from)
        }
        Task::MarkRemoved => {
            let failed = |why| TaskResult::Failed { task: kind, why };
            return mark_identity_removed(disk).map_or_else(failed, |()| TaskResult::MarkedRemoved);
        }
        Task::RequestCut(correlation_id) => {
            let result = crate::salvage::request_cut(disk).map_err(|error| error.to_string());
            return TaskResult::CutRequested(correlation_id, result);
        }
        Task::Quarantine => {
            return check_quarantine_space(disk)
                .and_then(|()| mark_identity_removed(disk))
                .map_or_else(TaskResult::QuarantineFailed, |()| TaskResult::MarkedRemoved);
        }
    };
    match done {
        Ok(result) => result,
        Err(SnapshotError::State(error)) => state_failed(&error),
        Err(error) => TaskResult::Failed {
            task: kind,
            why: error.to_string(),
        },
    }
}

/// Classifies a state store error. An I/O error such as a full disk is not corruption, and must not get the disk wiped.
fn state_failed(error: &StateError) -> TaskResult {
    match error {
        StateError::Io(_) => TaskResult::Unusable(error.to_string()),
        StateError::Unsupported(_) => TaskResult::Unsupported(error.to_string()),
        StateError::Corrupt(_) => TaskResult::Fatal(error.to_string()),
    }
}

fn take_snapshot(
    disk: &dyn FileSystem,
    store: &dyn StateStore,
    group: GroupId,
    progress: &mut dyn FnMut(u64),
) -> Result<TaskResult, SnapshotError> {
    let view = store.view()?;
    Ok(TaskResult::SnapshotTaken(snapshot_file::write(
        disk, &*view, group, progress,
    )?))
}

fn read_chunk(
    disk: &dyn FileSystem,
    group: GroupId,
    snapshot: &SnapshotFile,
    offset: u64,
    len: usize,
) -> Result<Bytes, SnapshotError> {
    let len = (len as u64).min(snapshot.size.saturating_sub(offset)) as usize;
    let mut data = vec![0; len];
    let read = disk
        .open(&paths::snapshot(group, snapshot))?
        .read_at(offset, &mut data)?;
    if read != len {
        return Err(SnapshotError::Damaged(format!(
            "it ends at byte {}",
            offset + read as u64
        )));
    }
    Ok(data.into())
}

/// Opens or resumes a snapshot's part file, and removes other part files. Returns the bytes already present.
fn open_part(
    disk: &dyn FileSystem,
    group: GroupId,
    snapshot: &SnapshotFile,
) -> std::io::Result<u64> {
    let folder = paths::snapshots(group);
    disk.create_dir_all(&folder)?;
    let wanted = paths::part_name(snapshot);
    let mut have = 0;
    for name in disk
        .list(&folder)?
        .into_iter()
        .filter(|name| name.ends_with(paths::PART))
    {
        if name == wanted {
            have = disk.open(&folder.join(&name))?.len()?;
        } else {
            paced_io::remove(disk, &folder.join(&name))?;
        }
    }
    if have > snapshot.size {
        disk.remove(&folder.join(&wanted))?;
        have = 0;
    }
    snapshot_file::check_space(disk, snapshot.size - have)?;
    if have == 0 {
        disk.remove(&folder.join(&wanted))?;
        disk.create(&folder.join(&wanted))?;
    }
    disk.sync_dir(&folder)?;
    Ok(have)
}

fn write_part(
    disk: &dyn FileSystem,
    group: GroupId,
    snapshot: &SnapshotFile,
    offset: u64,
    data: &[u8],
) -> std::io::Result<u64> {
    let end = offset.saturating_add(data.len() as u64);
    if end > snapshot.size {
        return Err(std::io::Error::other(
            "more was sent than the snapshot holds",
        ));
    }
    let mut file = disk.open(&paths::part(group, snapshot))?;
    file.write_at(offset, data)?;
    paced_io::sync_if_due(&mut *file, offset, data.len())?;
    Ok(end)
}

fn install_result(
    context: &Context<'_>,
    snapshot: SnapshotFile,
    progress: &mut dyn FnMut(u64),
) -> TaskResult {
    let disk: &dyn FileSystem = &**context.disk;
    match install(disk, context.store, context.group, &snapshot, progress) {
        Ok(installed) => TaskResult::Installed {
            meta: installed.meta,
            removed: installed.removed,
            level: installed.level,
        },
        Err(SnapshotError::State(error)) => state_failed(&error),
        Err(error) => match crate::meta::Installing::read(context.store, context.group) {
            // The state is partly replaced. Only recovery at the next start can finish it.
            Ok(Some(_)) if matches!(error, SnapshotError::Io(_)) => {
                TaskResult::Unusable(error.to_string())
            }
            Ok(Some(_)) => TaskResult::Fatal(error.to_string()),
            Ok(None) => {
                let removed = disk.remove(&paths::part(context.group, &snapshot));
                let also = removed
                    .err()
                    .map_or(String::new(), |error| format!("; {error}"));
                TaskResult::BadSnapshot {
                    snapshot,
                    why: format!("{error}{also}"),
                }
            }
            Err(unreadable) => state_failed(&unreadable),
        },
    }
}

/// Checks that twice the data size is free. The new identity needs as much space again, plus room to grow.
fn check_quarantine_space(disk: &dyn FileSystem) -> Result<(), String> {
    let sizes = identity::data_size(disk).and_then(|held| Ok((held, disk.available()?)));
    let (held, free) = sizes.map_err(|error| error.to_string())?;
    match free / 2 < held {
        true => Err(format!(
            "{free} bytes are free, less than twice the {held} that it holds"
        )),
        false => Ok(()),
    }
}

fn mark_identity_removed(disk: &dyn FileSystem) -> Result<(), String> {
    let id = identity::current(disk).ok_or("the identity cannot be read")?;
    identity::mark_removed(disk, id).map_err(|error| error.to_string())
}

//! File layout of a Raft member's data directory.

use std::path::PathBuf;

use quorate_raft::MemberId;

use crate::types::GroupId;
use crate::types::SnapshotFile;

/// The member's identity.
pub(crate) const IDENTITY: &str = "identity";
/// Marks the identity as removed. The next start quarantines its data.
pub(crate) const REMOVED: &str = "removed";
/// The WAL that all groups share.
pub(crate) const LOG: &str = "log";
/// The WAL that replaces a damaged one. The folder's existence is the request to write it.
pub(crate) const CUT_LOG: &str = "log.cut";
/// The WAL as it was before the last cut.
pub(crate) const DAMAGED_LOG: &str = "log.damaged";
/// Snapshot files of all groups.
pub(crate) const SNAPSHOTS: &str = "snapshots";
/// The suffix of a partly received snapshot file.
pub(crate) const PART: &str = ".part";

/// The quarantine directory for a removed identity's data.
pub fn quarantine_dir(id: MemberId) -> String {
    format!("removed-{id}")
}

/// The folder of a group's snapshot files.
pub(crate) fn snapshots(group: GroupId) -> PathBuf {
    PathBuf::from(SNAPSHOTS).join(format!("{group:016x}"))
}

/// A snapshot file of this member's own.
pub(crate) fn snapshot(group: GroupId, file: &SnapshotFile) -> PathBuf {
    snapshots(group).join(format!(
        "{:016x}-{:08x}.snapshot",
        file.meta.index, file.crc
    ))
}

/// A snapshot file while it is being written.
pub(crate) fn unfinished(group: GroupId) -> PathBuf {
    snapshots(group).join("unfinished")
}

/// A file of offloaded log entries. Like this member's own snapshots, it does not outlive the process.
pub(crate) fn offloaded(group: GroupId, id: u64) -> PathBuf {
    snapshots(group).join(format!("{id:016x}.entries"))
}

/// A snapshot that is being received.
pub(crate) fn part(group: GroupId, file: &SnapshotFile) -> PathBuf {
    snapshots(group).join(part_name(file))
}

/// The name of a part file: the same content offered by two leaders has the same name, so it is resumed.
pub(crate) fn part_name(file: &SnapshotFile) -> String {
    format!("{:016x}-{:08x}{PART}", file.meta.index, file.crc)
}

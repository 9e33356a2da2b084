//! Crash-safe Raft snapshot installation. Until a marker key is written, the old state remains. After that, the next start
//! finishes the installation before the member takes part in any group.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_raft::{MemberId, SnapshotMeta};
use quorate_store::{Batch, BatchWrite, FileSystem, Read, StateError, StateStore};

use crate::keys::{self, Space};
use crate::meta::{Installing, Meta, damaged};
use crate::paced_io;
use crate::paths;
use crate::planted::planted;
use crate::snapshot_file::{self, SPACES, SnapshotError};
use crate::types::GroupId;
use crate::types::SnapshotFile;

/// Verifying the file counts as this fraction of an installation's progress, and loading it as the rest.
const VERIFY_DIVISOR: u64 = 4;

/// The group's metadata after an installation.
pub(crate) struct Installed {
    pub meta: SnapshotMeta,
    pub removed: BTreeSet<MemberId>,
    pub level: u32,
}

/// Verifies the part file and durably installs it as the group's state. A corrupt file leaves the old state intact.
pub(crate) fn install(
    disk: &dyn FileSystem,
    store: &dyn StateStore,
    group: GroupId,
    snapshot: &SnapshotFile,
    progress: &mut dyn FnMut(u64),
) -> Result<Installed, SnapshotError> {
    let path = paths::part(group, snapshot);
    // Recovery may need the file, so it must be durable before the marker is written.
    disk.open(&path)?.sync()?;
    verify(disk, &path, snapshot, progress)?;
    let mark = BatchWrite::Put(installing(group), Installing(snapshot.clone()).encode());
    if !planted!(SnapshotInstallNotMarked) {
        store.write(Batch { writes: vec![mark] })?;
    }
    replace(disk, store, group, snapshot, progress)?;
    let removed = removed(store, group)?;
    Ok(Installed {
        meta: snapshot.meta.clone(),
        removed,
        level: Meta::read(store, group)?.level,
    })
}

/// Finishes an installation that a crash interrupted. Returns false if there was none.
pub(crate) fn finish(
    disk: &dyn FileSystem,
    store: &dyn StateStore,
    group: GroupId,
) -> Result<bool, SnapshotError> {
    finish_with_progress(disk, store, group, &mut |_, _| {})
}

/// Like [`finish`]. `progress` gets the bytes done and the total.
pub(crate) fn finish_with_progress(
    disk: &dyn FileSystem,
    store: &dyn StateStore,
    group: GroupId,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<bool, SnapshotError> {
    let Some(Installing(snapshot)) = Installing::read(store, group)? else {
        return Ok(false);
    };
    let path = paths::part(group, &snapshot);
    let progress = &mut |bytes| progress(bytes, snapshot.size);
    verify(disk, &path, &snapshot, progress)?;
    replace(disk, store, group, &snapshot, progress)?;
    Ok(true)
}

/// The identities that were removed from a group.
pub(crate) fn removed(read: &dyn Read, group: GroupId) -> Result<BTreeSet<MemberId>, StateError> {
    let (mut removed, mut broken) = (BTreeSet::new(), false);
    let (start, end) = (
        keys::prefix(group, Space::Removed),
        keys::end(group, Space::Removed),
    );
    read.scan(&start, &end, &mut |key, _| {
        match key[start.len()..].try_into() {
            Ok(id) => removed.insert(MemberId(u64::from_be_bytes(id))),
            Err(_) => std::mem::replace(&mut broken, true),
        };
        true
    })?;
    if broken {
        Err(damaged(group, "a removed identity has a malformed key"))
    } else {
        Ok(removed)
    }
}

/// Removes this member's own snapshots and offloaded entries from before the restart. Part files are kept, so that
/// a transfer can resume.
pub(crate) fn clean(disk: &dyn FileSystem) -> std::io::Result<()> {
    for folder in disk.list(Path::new(paths::SNAPSHOTS))? {
        let folder = PathBuf::from(paths::SNAPSHOTS).join(folder);
        for name in disk
            .list(&folder)?
            .iter()
            .filter(|name| !name.ends_with(paths::PART))
        {
            disk.remove(&folder.join(name))?;
        }
    }
    Ok(())
}

fn verify(
    disk: &dyn FileSystem,
    path: &Path,
    snapshot: &SnapshotFile,
    progress: &mut dyn FnMut(u64),
) -> Result<(), SnapshotError> {
    let progress = &mut |read| progress(read / VERIFY_DIVISOR);
    snapshot_file::verify(disk, path, snapshot, progress)
}

/// Durably replaces the state with a verified part file, and removes the file.
fn replace(
    disk: &dyn FileSystem,
    store: &dyn StateStore,
    group: GroupId,
    snapshot: &SnapshotFile,
    progress: &mut dyn FnMut(u64),
) -> Result<(), SnapshotError> {
    let path = paths::part(group, snapshot);
    let progress = &mut |read| progress(read + (snapshot.size - read) / VERIFY_DIVISOR);
    let wipe = SPACES.map(|space| {
        let bytes = |key: [u8; 9]| Bytes::copy_from_slice(&key);
        BatchWrite::DeleteRange(
            bytes(keys::prefix(group, space)),
            bytes(keys::end(group, space)),
        )
    });
    store.write(Batch {
        writes: wipe.into(),
    })?;
    let meta = snapshot_file::load(disk, &path, progress, &mut |pairs| {
        let with_group = |key: Bytes| Bytes::from([&group.to_be_bytes()[..], &key[..]].concat());
        let writes = pairs
            .into_iter()
            .map(|(key, value)| BatchWrite::Put(with_group(key), value));
        store.write(Batch {
            writes: writes.collect(),
        })
    })?;
    let meta_write = BatchWrite::Put(keys::key(group, Space::Meta, keys::META), meta.encode());
    store.write(Batch {
        writes: vec![meta_write, BatchWrite::Delete(installing(group))],
    })?;
    store.flush()?;
    Ok(paced_io::remove(disk, &path)?)
}

fn installing(group: GroupId) -> Bytes {
    keys::key(group, Space::Meta, keys::INSTALLING)
}

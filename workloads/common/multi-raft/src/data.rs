//! Opens a Raft member's data directory: takes the process lock, then opens the identity and the state store.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, bail};
use quorate_multi_raft_core::open_identity;
use quorate_raft::MemberId;
use quorate_store::{Disk, MapStore, RealFs, StateError, StateStore};

use crate::start::Disks;

/// The folder of the state store.
pub(crate) const STATE: &str = "state";

/// The opened data folder.
pub struct Data {
    /// The groups' storage.
    pub disks: Disks,
    /// Held as long as the process lives.
    _lock: File,
}

/// Opens the data directory `dir` of member `name` of `cluster`. `wrap_disk` can wrap the file system, which serves
/// everything except the state store. `open_store` opens the state store in the given directory. Blocks.
pub fn open(
    dir: &Path,
    cluster: &str,
    name: &str,
    wrap_disk: impl FnOnce(Disk) -> Disk,
    open_store: impl FnOnce(&Path) -> Result<Arc<dyn StateStore>, StateError>,
) -> anyhow::Result<Data> {
    let disk = RealFs::open(dir).with_context(|| {
        format!(
            "data-dir: {} cannot be used; give a folder that this user may write to",
            dir.display()
        )
    })?;
    let lock = lock(dir)?;
    let disk = wrap_disk(Arc::new(disk));
    let new_id = MemberId(fastrand::u64(1..));
    let mut identity = open_identity(&disk, cluster, name, new_id, &[STATE])
        .with_context(|| format!("data-dir: {}", dir.display()))?;
    if let Some(removed) = identity.quarantined {
        tracing::info!(%removed, new = %identity.id, "the previous identity was removed from its group: quarantined its data and starting as a new member");
    }
    // Without a valid identity the directory may not be this member's, so leave it untouched.
    let opened = match &identity.damage {
        Some(_) => Ok(Arc::new(MapStore::default()) as Arc<dyn StateStore>),
        None => open_store(&dir.join(STATE)),
    };
    let store = match opened {
        Ok(store) => store,
        Err(StateError::Corrupt(why)) => {
            // The member still starts, to report the damage. It neither votes nor serves, and is replaced.
            let why = format!(
                "the state store cannot be trusted: {why}; remove this member and give it an empty folder"
            );
            tracing::error!(why, "damaged");
            identity.damage.get_or_insert(why);
            Arc::new(MapStore::default())
        }
        Err(error) => {
            return Err(error).with_context(|| format!("data-dir: {}", dir.join(STATE).display()));
        }
    };
    Ok(Data {
        disks: Disks {
            disk,
            identity,
            store,
        },
        _lock: lock,
    })
}

/// Locks the directory, because two processes writing one WAL would corrupt it.
pub(crate) fn lock(dir: &Path) -> anyhow::Result<File> {
    let folder = File::open(dir).with_context(|| format!("data-dir: {}", dir.display()))?;
    match folder.try_lock() {
        Ok(()) => Ok(folder),
        Err(std::fs::TryLockError::WouldBlock) => {
            bail!(
                "data-dir: another process uses {}; stop it, or give this member a folder of its own",
                dir.display()
            )
        }
        Err(std::fs::TryLockError::Error(error)) if error.kind() == io::ErrorKind::Unsupported => {
            Ok(folder)
        }
        Err(std::fs::TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("data-dir: {} cannot be locked", dir.display()))
        }
    }
}

//! Creates a Raft group on a running, empty member from existing data: a backup, or the disk of a quorum loss's survivor.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use quorate_multi_raft_core::{
    Context, GroupId, Import, apply_whole_log, export, quarantine_dir, retire_identity,
};
use quorate_raft::MemberId;
use quorate_store::{Disk, RealFs, StateError, StateStore};
use quorate_wire::MemberState;

use crate::data::{STATE, lock};
use crate::events::Event;
use crate::handle::Handle;

const BATCH_BYTES: usize = 256 << 10;

impl Handle {
    /// Imports what `load` writes, and starts the group with this member as its only voter. Blocks.
    pub fn import(
        &self,
        group: GroupId,
        load: impl FnOnce(&mut Import<'_>) -> Result<()>,
    ) -> Result<()> {
        let status = self.status.borrow().clone();
        ensure!(
            status.state == MemberState::Empty,
            "this member already has data"
        );
        let (config, now) = (
            &self.options.core,
            SystemTime::UNIX_EPOCH.elapsed()?.as_micros(),
        );
        let mut import = Import::begin(
            &*self.store,
            &*self.machine,
            group,
            config.feature_level,
            now.try_into()?,
        )?;
        load(&mut import)?;
        self.events.send(Event::Imported(
            import.commit(status.id, config.member_address.clone())?,
        ));
        Ok(())
    }

    /// Imports the data that [`retire_survivor`] has quarantined in `dir`. It does nothing on another member's disk, or if the
    /// import has happened. Blocks.
    pub fn rebuild<S: StateStore>(
        &self,
        group: GroupId,
        dir: &Path,
        survivor: MemberId,
        open_store: impl FnOnce(&Path) -> Result<S, StateError>,
    ) -> Result<()> {
        let old = dir.join(quarantine_dir(survivor));
        if !old.try_exists()? || self.status.borrow().state != MemberState::Empty {
            return Ok(());
        }
        tracing::warn!(%survivor, "rebuilding the group from this member's data");
        let (disk, store): (Disk, _) =
            (Arc::new(RealFs::open(&old)?), open_store(&old.join(STATE))?);
        let config = &self.options.core;
        let context = Context {
            disk: &disk,
            store: &store,
            machine: &*self.machine,
            feature_level: config.feature_level,
            group,
        };
        apply_whole_log(&context)?;
        self.import(group, |import| {
            let (mut records, mut bytes) = (Vec::new(), 0);
            export(&store, group, |key, value| {
                records.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
                bytes += key.len() + value.len();
                if bytes >= BATCH_BYTES {
                    ensure!(!self.stopped.is_cancelled(), "the member is stopping");
                    bytes = 0;
                    import.write(std::mem::take(&mut records))?;
                }
                Ok(())
            })?;
            Ok(import.write(records)?)
        })
    }
}

/// If `dir` holds the member `survivor` of another cluster, quarantines its data and gives it a new identity in `cluster`.
/// Call it before [`crate::data::open`]. Blocks.
pub fn retire_survivor(dir: &Path, cluster: &str, survivor: MemberId) -> Result<()> {
    let (disk, _lock) = (RealFs::open(dir)?, lock(dir)?);
    retire_identity(&disk, survivor, cluster, MemberId(fastrand::u64(1..)))
        .with_context(|| format!("data-dir: {}", dir.display()))
}

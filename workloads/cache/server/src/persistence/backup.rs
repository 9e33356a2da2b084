//! Backup and restore. A backup has one part from each primary. A part is a copy of a new snapshot,
//! so that a slow store never holds up writes. A restore copies it back, with the member's slots.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use quorate_cache_core::cluster::Role;
use quorate_cache_core::{SLOTS, SlotFilter, Slots};
use quorate_member_runtime::backup::{Backups, Sink, Snapshot};
use tokio::sync::watch;

use super::Persistence;
use super::folder::{self, Record};
use crate::cluster::NodeStatus;
use crate::progress::StartupProgress;

/// A member's place among the others, unless it is standalone.
#[derive(Clone)]
pub struct Membership {
    pub name: String,
    pub status: watch::Receiver<NodeStatus>,
    pub is_sharded: bool,
}

impl Membership {
    fn primary_state(&self) -> Result<(Role, Slots)> {
        let status = self.status.borrow();
        let is_primary = matches!(status.role, Role::Primary { .. });
        let shard = status.role.shard(&status.map).filter(|_| is_primary);
        let shard = shard.context("it is no longer a primary; take another backup")?;
        Ok((status.role, shard.slots.clone()))
    }

    /// Waits for the member's shard. `None` if the keys come from a primary instead.
    async fn slots_to_restore(mut self) -> Result<Option<Slots>> {
        loop {
            let map = Arc::clone(&self.status.borrow_and_update().map);
            let shard = map
                .shards
                .iter()
                .find(|it| it.members.contains(self.name.as_str()));
            if shard.is_some() || map.has_all_members() {
                return Ok(shard.filter(|it| it.epoch == 0).map(|it| it.slots.clone()));
            }
            self.status.changed().await?;
        }
    }
}

impl Persistence {
    /// Makes a pending backup the first snapshot of an unused volume.
    pub(super) async fn restore(
        self: Arc<Self>,
        backups: &Backups,
        progress: StartupProgress,
    ) -> Result<()> {
        if !backups.is_restore_pending()? || !self.folder().is_unused()? {
            return Ok(());
        }
        let mut slots = None;
        if let Some(membership) = &self.membership {
            let Some(own) = membership.clone().slots_to_restore().await? else {
                return Ok(());
            };
            slots = membership.is_sharded.then_some(own);
        }
        backups
            .restore(move |backup| {
                let step = progress.begin("restoring a backup", None);
                self.folder().replace(&self.stop, |sink| {
                    let mut copy = copy_to(sink, slots.clone());
                    folder::read(backup, &mut |record| {
                        if let Record::Frames(frames) = record {
                            step.advance(frames.len());
                        }
                        copy(record)
                    })
                })
            })
            .await;
        Ok(())
    }
}

/// Copies the keys of a snapshot, or only those in `slots`. The tier and the log stay behind.
fn copy_to(sink: Sink<'_>, slots: Option<Slots>) -> impl FnMut(Record<'_>) -> Result<()> {
    let mut filter = slots.map(SlotFilter::new);
    move |record| match (record, &mut filter) {
        (Record::Header { .. }, _) => Record::Header { tier_bytes: 0 }.write(sink),
        (Record::Frames(frames), Some(filter)) => Record::Frames(&filter.push(frames)?).write(sink),
        (frames @ Record::Frames(_), None) => frames.write(sink),
        (Record::Checkpoint(_), _) => Ok(()),
    }
}

pub struct BackupSource {
    persistence: Arc<Persistence>,
    primary: Option<(Role, Slots)>,
}

impl BackupSource {
    pub fn new(persistence: Arc<Persistence>) -> Result<Self> {
        let membership = persistence.membership.as_ref();
        let primary = membership.map(Membership::primary_state).transpose()?;
        Ok(Self {
            persistence,
            primary,
        })
    }

    /// The slots of the part, if it is not the only one.
    fn slots(&self) -> Option<Slots> {
        let (_, slots) = self.primary.clone()?;
        (slots != Slots::all()).then_some(slots)
    }

    /// A former primary may have begun a resync, and a migration deletes slots.
    fn check_unchanged(&self) -> Result<()> {
        ensure!(
            Self::new(Arc::clone(&self.persistence))?.primary == self.primary,
            "its shard failed over or changed its slots meanwhile; take another backup"
        );
        Ok(())
    }
}

impl Snapshot for BackupSource {
    fn partitions(&self) -> (Vec<u16>, u16) {
        // A part of no slots may belong to the same backup as one of all.
        match &self.primary {
            Some((_, slots)) => (slots.iter().collect(), SLOTS),
            None => (vec![0], 1),
        }
    }

    fn export(self, sink: Sink<'_>) -> Result<()> {
        let Persistence { stop, data, .. } = &*self.persistence;
        let folder = self.persistence.folder();
        let mut copy = copy_to(sink, self.slots());
        if self.persistence.save(&folder).is_err() {
            // The volume is full or broken, so memory has the only current copy.
            ensure!(!stop.is_cancelled(), "the member is stopping");
            copy(Record::Header { tier_bytes: 0 })?;
            data.save(&mut |frames| copy(Record::Frames(frames)))?;
            return self.check_unchanged();
        }
        self.check_unchanged()?;
        let snapshot = folder
            .latest(stop)?
            .context("the snapshot has disappeared")?;
        folder::read(&snapshot, &mut copy)
    }
}

//! Keeps the files of an emptied replica until a verified copy has replaced them.
//!
//! A follower verifies every batch that it copies. If it rejoins the ISR in the leader epoch in
//! which it was emptied, it has all acknowledged records again. In a later epoch the leader may
//! have been truncated at damage of its own, so the files stay for [`GRACE_PERIOD`].

use std::io;

use super::{PRODUCER_RESERVE, ReplicaManager};
use crate::Millis;
use crate::cluster::PartitionId;
use crate::error_log::Task;
use crate::log::{Log, MAX_DELETED_BYTES, QuarantinedLog};
use crate::log_dirs::log_dir;
use crate::partition::Partition;

/// How long an administrator has to recover records from the files. A restart begins it again.
const GRACE_PERIOD: Millis = 7 * 24 * 3_600_000;
/// Below this much free space, copied segments are deleted early, before producers are refused.
const MIN_FREE_BYTES: u64 = PRODUCER_RESERVE + 2 * MAX_DELETED_BYTES;

/// A quarantined log and its expiry.
pub struct Quarantined {
    log: QuarantinedLog,
    /// `None` while the replica is not in sync.
    expires_at: Option<Millis>,
}

impl From<QuarantinedLog> for Quarantined {
    fn from(log: QuarantinedLog) -> Self {
        let expires_at = None;
        Self { log, expires_at }
    }
}

impl ReplicaManager {
    /// Durably moves an offline replica's files aside, unless it never held a record.
    pub(super) fn quarantine(&mut self, id: PartitionId, now: Millis) -> io::Result<()> {
        // Files that cannot be inspected may hold records.
        if !Log::was_used(&self.disk, &log_dir(id)).unwrap_or(true) {
            return Ok(());
        }
        let epoch = self.partition_state_of(id).map_or(0, |state| state.epoch);
        // The election that ended the wait may have been unclean.
        let has_waited = self.awaiting_leader.contains(&id);
        let epoch = (epoch - i32::from(has_waited)).max(0);
        let log = QuarantinedLog::create(&self.disk, id, epoch, now)?;
        let synced = log.sync(&self.disk);
        if let Some(fault) = self.partitions.get(&id).and_then(Partition::fault)
            && let Err(error) = log.write_reason(&self.disk, &fault.to_string())
        {
            let message = format!("cannot record why a log is quarantined: {error}");
            self.errors.record(Task::Storage, message);
        }
        self.quarantined.push(log.into());
        synced
    }

    /// Sets the expiry of each quarantined log. Only this cluster's metadata, in which this process
    /// is registered, can tell that a replica is in sync or that a topic is deleted.
    pub(super) fn update_quarantine(&mut self, is_member: bool, now: Millis) {
        let own = self.settings.broker;
        let mut quarantined = std::mem::take(&mut self.quarantined);
        for Quarantined { log, expires_at } in &mut quarantined {
            let due = match self.partition_state_of(log.id) {
                _ if !is_member => None,
                None => Some(now),
                Some(state) if !state.replicas.contains(&own) => Some(now + GRACE_PERIOD),
                Some(state) if !state.isr.contains(&own) => None,
                Some(state) if state.epoch == log.epoch => Some(now),
                Some(_) => Some(now + GRACE_PERIOD),
            };
            *expires_at = due.map(|due| expires_at.map_or(due, |earlier| earlier.min(due)));
        }
        self.quarantined = quarantined;
    }

    /// Discards one expired log, or else makes room on a volume that cannot hold both copies.
    pub(super) fn shrink_quarantine(&mut self, now: Millis) {
        if let Err(error) = self.try_shrink_quarantine(now) {
            let message = format!("cannot delete the files of a quarantined log: {error}");
            self.errors.record(Task::Retention, message);
        }
    }

    fn try_shrink_quarantine(&mut self, now: Millis) -> io::Result<()> {
        let expired = self.quarantined.iter().position(|it| {
            // The last replica stays in the ISR even if it is corrupt.
            let fault = self.partitions.get(&it.log.id).and_then(Partition::fault);
            fault.is_none() && it.expires_at.is_some_and(|at| at <= now)
        });
        if let Some(at) = expired {
            // After an error, the next start finds the files again.
            return self.quarantined.remove(at).log.discard(&self.disk, now);
        }
        if self.quarantined.is_empty() || self.free_space.available() >= MIN_FREE_BYTES {
            return Ok(());
        }
        for Quarantined { log, .. } in &self.quarantined {
            if let Some(copy) = self.log(log.id)
                && log.delete_copied_segments(&self.disk, copy)? > 0
            {
                break;
            }
        }
        Ok(())
    }
}

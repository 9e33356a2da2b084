//! A persistent node's start from its disk, and the rule that it acknowledges only what its
//! append-only log has committed.

use std::collections::VecDeque;
use std::time::Duration;

use super::{Effect, EngineHandle, Node};
use crate::aof::Provenance;
use crate::cluster::bus::{Message, ReplicationMessage};
use crate::cluster::map::Role;
use crate::planted::planted;

/// The progress of a node's start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Startup {
    /// It registers and redirects clients, but takes no role.
    Loading,
    /// It keeps the loaded keys until the map shows whether their shard needs them.
    Loaded(Provenance),
    Done,
}

/// The node's view of its log, as of the latest round. Without a log both numbers stay 0.
#[derive(Debug, Default)]
pub(super) struct LogProgress {
    pub committed: u64,
    /// The latest batch that replies wait for.
    pub end: u64,
    /// While the shard recovers: the batch that syncs the log.
    pub recovery_sync: Option<u64>,
    /// Acknowledgements, each with the batch that it waits for.
    held: VecDeque<(u64, Effect)>,
}

impl Node {
    /// Adopts the keys that the engine has loaded, and then the latest map.
    pub(super) fn on_loaded(
        &mut self,
        provenance: Provenance,
        now: Duration,
        data: &mut EngineHandle<'_>,
        out: &mut Vec<Effect>,
    ) {
        let is_seeded = !self.settings.is_persistent && self.map.version == 0;
        assert!(
            self.startup == Startup::Loading || is_seeded,
            "a node loads before it takes a role"
        );
        self.startup = Startup::Loaded(provenance);
        self.damage = None;
        self.replication.is_complete = true;
        self.update_served_slots(data);
        match provenance {
            Provenance::Incomplete => self.discard_loaded_keys(data),
            Provenance::Standalone => {}
            Provenance::Shard { epoch, offset, .. } => {
                self.replication.epoch = epoch;
                self.replication.backlog.restart(offset);
            }
        }
        let map = std::mem::take(&mut self.map);
        self.update_map(map, now, data, out);
        self.controller.renew_now();
    }

    /// Discards the loaded keys if a new map shows that this pod has left their shard.
    pub(super) fn check_loaded_keys(&mut self, role: Role, data: &mut EngineHandle<'_>) {
        // A map from before this process registered may be older than the keys.
        if let Startup::Loaded(Provenance::Shard { shard, epoch, .. }) = self.startup
            && self.map.is_registered(&self.id)
        {
            let state = self.map.shard(shard).filter(|state| epoch <= state.epoch);
            let is_needed = state.is_some_and(|state| match role.shard_number() {
                Some(assigned) => assigned == shard,
                None => state.in_sync.contains_key(&self.id.name),
            });
            if !is_needed {
                self.discard_loaded_keys(data);
            }
        }
    }

    fn discard_loaded_keys(&mut self, data: &mut EngineHandle<'_>) {
        self.startup = Startup::Done;
        self.replication.is_complete = false;
        data.clear();
    }

    /// Whether the controller is choosing a primary by what the nodes hold. A late message of the
    /// dead primary must not start a resync then, which would void the reported position.
    pub(super) fn is_shard_recovering(&self) -> bool {
        self.shard()
            .is_some_and(|state| self.map.needs_recovery(state))
    }

    /// The map version for a heartbeat. It is 0, which makes a recovering shard wait, until the
    /// position is known and on the disk: the chosen node becomes the only one in sync.
    pub(super) fn reported_map_version(&self) -> u64 {
        let is_syncing = self.log.recovery_sync > Some(self.log.committed);
        if self.startup == Startup::Loading || is_syncing {
            0
        } else {
            self.map.version
        }
    }

    /// Moves the latest changes and the resulting position to the log.
    pub fn update_log(&mut self, data: &mut EngineHandle<'_>) {
        self.take_journal(data);
        let Some(log) = data
            .engine
            .log_mut()
            .filter(|_| self.startup != Startup::Loading)
        else {
            return;
        };
        let place = self.role.shard_number().zip(self.replication.position());
        log.set_provenance(match (self.startup, place) {
            (Startup::Loaded(provenance), _) => provenance,
            (_, Some((shard, position))) => Provenance::Shard {
                shard,
                epoch: position.epoch,
                offset: position.offset,
            },
            (_, None) => Provenance::Incomplete,
        });
        if !self.is_shard_recovering() {
            self.log.recovery_sync = None;
        } else if self.log.recovery_sync.is_none() {
            log.require_sync();
            self.log.recovery_sync = Some(log.end());
        }
        self.log.committed = log.committed();
        self.log.end = log.reply_sequence();
    }

    /// Holds back the acknowledgements in `out[start..]`, and releases those that the log covers.
    pub(super) fn hold_acks(
        &mut self,
        start: usize,
        data: &mut EngineHandle<'_>,
        out: &mut Vec<Effect>,
    ) {
        let Some(log) = data
            .engine
            .log_mut()
            .filter(|_| !planted!(AcksBeforeLogging))
        else {
            return;
        };
        let held = &mut self.log.held;
        for effect in out.split_off(start) {
            match replication_message(&effect) {
                // Its position counts as an acknowledgement. It also ends the earlier stream.
                Some(ReplicationMessage::Psync { .. }) => held.clear(),
                // The source of a migration deletes what the importing primary has acknowledged.
                Some(ReplicationMessage::Ack { .. }) if self.primary.is_some() => {
                    log.require_sync()
                }
                Some(ReplicationMessage::Ack { .. }) => {}
                _ => {
                    out.push(effect);
                    continue;
                }
            }
            held.push_back((log.end(), effect));
        }
        let covered = held.partition_point(|(sequence, _)| *sequence <= log.committed());
        out.extend(held.drain(..covered).map(|(_, effect)| effect));
    }
}

fn replication_message(effect: &Effect) -> Option<&ReplicationMessage> {
    match effect {
        Effect::Send {
            message: Message::Replication(message),
            ..
        } => Some(message),
        _ => None,
    }
}

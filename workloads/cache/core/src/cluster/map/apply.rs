//! The Raft commands that change the Cache's cluster map (nodes, shards and slots). Each is validated against the state that it
//! was decided on, so one that is late, duplicated or from a deposed controller has no effect.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ActiveController, ClusterMap, DataLoss, Endpoint, Layout, Member, Name, ProcessId, Shard,
    SlotMigration,
};
use crate::cluster::wire::wire;
use crate::planted::planted;
use crate::slot::Slots;

/// A change of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Starts a new controller epoch. This fences all in-flight decisions of earlier controllers.
    Activate {
        /// The new active controller.
        controller: ProcessId,
        /// Identifies the controller's attempt.
        token: u64,
    },
    /// Registers a process under its pod name.
    Register {
        /// The process.
        id: ProcessId,
        /// The incarnation to replace. It makes a late command of a dead process fail.
        replaces: Option<u64>,
        /// The address for clients.
        endpoint: Endpoint,
    },
    /// Sets the desired layout.
    SetLayout {
        /// The fencing token.
        controller_epoch: u64,
        /// The numbers of shards and replicas.
        layout: Layout,
    },
    /// Removes a node permanently.
    Forget {
        /// The fencing token.
        controller_epoch: u64,
        name: Name,
    },
    /// Creates the first shards.
    CreateShards {
        /// The fencing token.
        controller_epoch: u64,
        /// Their slots.
        shards: Vec<Slots>,
    },
    /// Sets the members of a shard.
    AssignMembers {
        /// The fencing token.
        controller_epoch: u64,
        shard: u32,
        /// The new members.
        members: BTreeSet<Name>,
    },
    /// Promotes a new primary.
    Promote {
        /// The fencing token.
        controller_epoch: u64,
        shard: u32,
        /// The epoch that it ends.
        epoch: u64,
        /// The new primary.
        to: ProcessId,
    },
    /// Replaces the in-sync set. Even an unchanged set raises the revision, which fences the primary's earlier proposals.
    UpdateInSync {
        shard: u32,
        /// The primary's epoch.
        epoch: u64,
        /// The revision that it replaces.
        revision: u64,
        /// The processes that have all acknowledged writes, including the primary.
        in_sync: BTreeMap<Name, u64>,
    },
    /// Adds shards without slots.
    AddShards {
        /// The fencing token.
        controller_epoch: u64,
        /// The new number of shards.
        shards: u32,
    },
    /// Removes the last shard, if it has no slots and no migration is running.
    RemoveShard {
        /// The fencing token.
        controller_epoch: u64,
    },
    /// Starts a slot migration.
    StartMigration {
        /// The fencing token.
        controller_epoch: u64,
        /// The source shard.
        shard: u32,
        /// The target shard.
        to: u32,
        slots: Slots,
    },
    /// Commits a slot migration: the target owns the slots from now on.
    FinishMigration {
        /// The source shard.
        shard: u32,
        /// Its primary's epoch.
        epoch: u64,
        /// The migration's id.
        migration: u64,
        /// The importing primary's epoch.
        to_epoch: u64,
    },
    /// Records that a recovery gave up data. It follows its `Promote` in the same batch, so no map
    /// shows the new primary without the loss.
    RecordLoss {
        /// The fencing token.
        controller_epoch: u64,
        shard: u32,
        loss: DataLoss,
    },
}
wire!(enum Command {
    1 Activate { controller, token },
    2 Register { id, replaces, endpoint },
    3 Forget { controller_epoch, name },
    4 CreateShards { controller_epoch, shards },
    5 AssignMembers { controller_epoch, shard, members },
    6 Promote { controller_epoch, shard, epoch, to },
    7 UpdateInSync { shard, epoch, revision, in_sync },
    8 AddShards { controller_epoch, shards },
    9 RemoveShard { controller_epoch },
    10 StartMigration { controller_epoch, shard, to, slots },
    11 FinishMigration { shard, epoch, migration, to_epoch },
    12 SetLayout { controller_epoch, layout },
    13 RecordLoss { controller_epoch, shard, loss },
});

impl Command {
    /// The feature level that the group must have reached before this is proposed. A new variant, field or meaning takes the
    /// next level, and the server's `FEATURE_LEVEL` rises with it.
    pub fn level(&self) -> u32 {
        match self {
            Self::Activate { .. }
            | Self::Register { .. }
            | Self::SetLayout { .. }
            | Self::Forget { .. }
            | Self::CreateShards { .. }
            | Self::AssignMembers { .. }
            | Self::Promote { .. }
            | Self::UpdateInSync { .. }
            | Self::AddShards { .. }
            | Self::RemoveShard { .. }
            | Self::StartMigration { .. }
            | Self::FinishMigration { .. } => 1,
            Self::RecordLoss { .. } => 5,
        }
    }
}

impl ClusterMap {
    /// Applies a command. Returns whether it was accepted.
    pub fn apply(&mut self, command: Command) -> bool {
        let changed = self.change(command).is_some();
        self.version += u64::from(changed);
        changed
    }

    fn change(&mut self, command: Command) -> Option<()> {
        match command {
            Command::Activate { controller, token } => {
                self.controller_epoch += 1;
                self.controller = Some(ActiveController {
                    id: controller,
                    token,
                });
            }
            Command::Register {
                id,
                replaces,
                endpoint,
            } => {
                let present = self.nodes.get(&id.name).map(|member| member.incarnation);
                if present != replaces || present == Some(id.incarnation) {
                    return None;
                }
                let incarnation = id.incarnation;
                let member = Member {
                    incarnation,
                    endpoint,
                };
                self.nodes.insert(id.name, member);
            }
            Command::SetLayout {
                controller_epoch,
                layout,
            } => {
                let map = self.fenced_by(controller_epoch)?;
                let mut late = layout.generation < map.layout.generation;
                if planted!(AcceptsOlderLayout) {
                    late = false;
                }
                if late || layout == map.layout || layout.shards == 0 {
                    return None;
                }
                map.layout = layout;
            }
            Command::Forget {
                controller_epoch,
                name,
            } => {
                self.fenced_by(controller_epoch)?.nodes.remove(&name)?;
                for shard in &mut self.shards {
                    shard.members.remove(&name);
                }
            }
            Command::CreateShards {
                controller_epoch,
                shards,
            } => {
                if !self.fenced_by(controller_epoch)?.shards.is_empty() {
                    return None;
                }
                let shard = |slots| Shard {
                    slots,
                    ..Shard::default()
                };
                self.shards = shards.into_iter().map(shard).collect();
            }
            Command::AssignMembers {
                controller_epoch,
                shard,
                members,
            } => self.fenced_by(controller_epoch)?.shard_mut(shard)?.members = members,
            Command::Promote {
                controller_epoch,
                shard,
                epoch,
                to,
            } => self
                .fenced_by(controller_epoch)?
                .promote(shard, epoch, to)?,
            Command::UpdateInSync {
                shard,
                epoch,
                revision,
                in_sync,
            } => self.update_in_sync(shard, epoch, revision, in_sync)?,
            Command::AddShards {
                controller_epoch,
                shards,
            } => {
                let map = self.fenced_by(controller_epoch)?;
                let more = map.shards.len()..shards as usize;
                // A shard with this number may have existed before. Start above all its epochs.
                let epoch = map.version;
                let shard = |_| Shard {
                    epoch,
                    ..Shard::default()
                };
                map.shards.extend(more.map(shard));
            }
            Command::RemoveShard { controller_epoch } => {
                let states = &mut self.fenced_by(controller_epoch)?.shards;
                let is_migrating = states.iter().any(|state| state.migration.is_some());
                states.pop_if(|last| last.slots.is_empty() && !is_migrating)?;
            }
            Command::StartMigration {
                controller_epoch,
                shard,
                to,
                slots,
            } => self
                .fenced_by(controller_epoch)?
                .start_migration(shard, to, slots)?,
            Command::FinishMigration {
                shard,
                epoch,
                migration,
                to_epoch,
            } => self.finish_migration(shard, epoch, migration, to_epoch)?,
            Command::RecordLoss {
                controller_epoch,
                shard,
                loss,
            } => self.fenced_by(controller_epoch)?.record_loss(shard, loss)?,
        }
        Some(())
    }

    fn fenced_by(&mut self, controller_epoch: u64) -> Option<&mut Self> {
        if planted!(NoControllerFencing) {
            return Some(self);
        }
        (controller_epoch == self.controller_epoch).then_some(self)
    }

    fn shard_mut(&mut self, shard: u32) -> Option<&mut Shard> {
        self.shards.get_mut(shard as usize)
    }

    fn promote(&mut self, shard: u32, epoch: u64, to: ProcessId) -> Option<()> {
        let state = self.shard(shard).filter(|state| state.epoch == epoch)?;
        let mut is_candidate = state.has_in_sync(&to);
        if planted!(PromotesOutOfSyncReplica) {
            is_candidate = true;
        }
        let is_recovery = !is_candidate && self.needs_recovery(state);
        if !self.is_registered(&to) || !(is_candidate || is_recovery) {
            return None;
        }
        let state = self.shard_mut(shard)?;
        if is_recovery {
            state.recovery_epoch = epoch + 1;
            state.in_sync.clear();
        } else if let Some(old) = state.primary.take_if(|old| *old != to) {
            state.in_sync.remove(&old.name);
        }
        state.in_sync.insert(to.name.clone(), to.incarnation);
        state.primary = Some(to);
        state.epoch += 1;
        state.revision += 1;
        Some(())
    }

    fn record_loss(&mut self, shard: u32, loss: DataLoss) -> Option<()> {
        // The promotion may have been rejected, or have found an in-sync process after all.
        let is_recovered = self.shard(shard)?.recovery_epoch == loss.epoch;
        if !is_recovered || self.losses.get(&shard) == Some(&loss) {
            return None;
        }
        self.losses.insert(shard, loss);
        Some(())
    }

    fn update_in_sync(
        &mut self,
        shard: u32,
        epoch: u64,
        revision: u64,
        in_sync: BTreeMap<Name, u64>,
    ) -> Option<()> {
        let state = self.shard(shard)?;
        let current = state.epoch == epoch && state.revision == revision;
        let primary = state.primary.as_ref()?;
        let has_primary = in_sync.get(&primary.name) == Some(&primary.incarnation);
        // Writes would wait for a process that has died in the meantime.
        let alive = in_sync.iter().all(|(name, incarnation)| {
            let same = state.in_sync.get(name) == Some(incarnation);
            let is_alive = self.nodes.get(name).map(|it| it.incarnation) == Some(*incarnation);
            // A node that was unassigned in the meantime does not join either.
            same || is_alive && state.members.contains(name)
        });
        if !current || !has_primary || !alive {
            return None;
        }
        let state = self.shard_mut(shard)?;
        state.in_sync = in_sync;
        state.revision += 1;
        Some(())
    }

    fn start_migration(&mut self, shard: u32, to: u32, slots: Slots) -> Option<()> {
        self.shard(to).filter(|_| to != shard)?;
        let number = self.version;
        let state = self.shard_mut(shard)?;
        let has = state.slots.intersection(&slots) == slots;
        if state.migration.is_some() || !has {
            return None;
        }
        state.migration = Some(SlotMigration {
            id: number,
            to,
            slots,
        });
        Some(())
    }

    fn finish_migration(
        &mut self,
        shard: u32,
        epoch: u64,
        migration: u64,
        to_epoch: u64,
    ) -> Option<()> {
        let state = self.shard(shard).filter(|state| state.epoch == epoch)?;
        let current_migration = state.migration.as_ref();
        let to = current_migration
            .filter(|current_migration| current_migration.id == migration)?
            .to;
        self.shard(to).filter(|target| target.epoch == to_epoch)?;
        let state = self.shard_mut(shard)?;
        let slots = state.migration.take()?.slots;
        state.slots.remove_all(&slots);
        self.shard_mut(to)?.slots.insert_all(&slots);
        Some(())
    }
}

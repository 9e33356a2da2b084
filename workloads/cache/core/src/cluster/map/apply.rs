//! Commands that change the cluster map. Each is validated against the state that it was decided on, so one that is late,
//! duplicated or from a deposed controller has no effect.

use std::collections::{BTreeMap, BTreeSet};

use super::{Contact, Gift, Id, Layout, Map, Member, Name, Ruler, Shard};
use crate::cluster::wire::wire;
use crate::planted::planted;
use crate::slot::Slots;

/// A change of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Starts a new controller epoch. This fences all in-flight decisions of earlier controllers.
    Reign {
        /// The new active controller.
        ruler: Id,
        /// Identifies the controller's attempt.
        token: u64,
    },
    /// Registers a process under its pod name.
    Register {
        /// The process.
        id: Id,
        /// The incarnation to replace. It makes a late command of a dead process fail.
        replaces: Option<u64>,
        /// The address for clients.
        contact: Contact,
    },
    /// Sets the desired layout.
    Want {
        /// The fencing token.
        reign: u64,
        /// The numbers of shards and replicas.
        layout: Layout,
    },
    /// Removes a node permanently.
    Forget {
        /// The fencing token.
        reign: u64,
        /// Its name.
        name: Name,
    },
    /// Creates the first shards.
    Found {
        /// The fencing token.
        reign: u64,
        /// Their slots.
        shards: Vec<Slots>,
    },
    /// Sets the members of a shard.
    Place {
        /// The fencing token.
        reign: u64,
        /// The shard.
        shard: u32,
        /// The new members.
        members: BTreeSet<Name>,
    },
    /// Promotes a new primary.
    Promote {
        /// The fencing token.
        reign: u64,
        /// The shard.
        shard: u32,
        /// The epoch that it ends.
        epoch: u64,
        /// The new primary.
        to: Id,
    },
    /// Replaces the in-sync set. Even an unchanged set raises the revision, which fences the primary's earlier proposals.
    Sync {
        /// The shard.
        shard: u32,
        /// The primary's epoch.
        epoch: u64,
        /// The revision that it replaces.
        revision: u64,
        /// The processes that have all acknowledged writes, including the primary.
        in_sync: BTreeMap<Name, u64>,
    },
    /// Adds shards without slots.
    Grow {
        /// The fencing token.
        reign: u64,
        /// The new number of shards.
        shards: u32,
    },
    /// Removes the last shard, if it has no slots and no migration is running.
    Shrink {
        /// The fencing token.
        reign: u64,
    },
    /// Starts a slot migration.
    Give {
        /// The fencing token.
        reign: u64,
        /// The source shard.
        shard: u32,
        /// The target shard.
        to: u32,
        /// The slots.
        slots: Slots,
    },
    /// Commits a slot migration: the target owns the slots from now on.
    Hand {
        /// The source shard.
        shard: u32,
        /// Its primary's epoch.
        epoch: u64,
        /// The migration's id.
        gift: u64,
        /// The importing primary's epoch.
        to_epoch: u64,
    },
}
wire!(enum Command {
    1 Reign { ruler, token },
    2 Register { id, replaces, contact },
    3 Forget { reign, name },
    4 Found { reign, shards },
    5 Place { reign, shard, members },
    6 Promote { reign, shard, epoch, to },
    7 Sync { shard, epoch, revision, in_sync },
    8 Grow { reign, shards },
    9 Shrink { reign },
    10 Give { reign, shard, to, slots },
    11 Hand { shard, epoch, gift, to_epoch },
    12 Want { reign, layout },
});

impl Command {
    /// The feature level that the group must have reached before this is proposed. A new variant, field or meaning takes the
    /// next level, and the server's `FEATURE_LEVEL` rises with it.
    pub fn level(&self) -> u32 {
        match self {
            Self::Reign { .. }
            | Self::Register { .. }
            | Self::Want { .. }
            | Self::Forget { .. }
            | Self::Found { .. }
            | Self::Place { .. }
            | Self::Promote { .. }
            | Self::Sync { .. }
            | Self::Grow { .. }
            | Self::Shrink { .. }
            | Self::Give { .. }
            | Self::Hand { .. } => 1,
        }
    }
}

impl Map {
    /// Applies a command. Returns whether it was accepted.
    pub fn apply(&mut self, command: Command) -> bool {
        let changed = self.change(command).is_some();
        self.version += u64::from(changed);
        changed
    }

    fn change(&mut self, command: Command) -> Option<()> {
        match command {
            Command::Reign { ruler, token } => {
                self.reign += 1;
                self.ruler = Some(Ruler { id: ruler, token });
            }
            Command::Register {
                id,
                replaces,
                contact,
            } => {
                let present = self.nodes.get(&id.name).map(|member| member.incarnation);
                if present != replaces || present == Some(id.incarnation) {
                    return None;
                }
                let incarnation = id.incarnation;
                let member = Member {
                    incarnation,
                    contact,
                };
                self.nodes.insert(id.name, member);
            }
            Command::Want { reign, layout } => {
                let map = self.ruled_by(reign)?;
                let late = layout.generation < map.layout.generation && !planted!(OlderLayoutTaken);
                if late || layout == map.layout || layout.shards == 0 {
                    return None;
                }
                map.layout = layout;
            }
            Command::Forget { reign, name } => {
                self.ruled_by(reign)?.nodes.remove(&name)?;
                for shard in &mut self.shards {
                    shard.members.remove(&name);
                }
            }
            Command::Found { reign, shards } => {
                if !self.ruled_by(reign)?.shards.is_empty() {
                    return None;
                }
                let shard = |slots| Shard {
                    slots,
                    ..Shard::default()
                };
                self.shards = shards.into_iter().map(shard).collect();
            }
            Command::Place {
                reign,
                shard,
                members,
            } => self.ruled_by(reign)?.shard_mut(shard)?.members = members,
            Command::Promote {
                reign,
                shard,
                epoch,
                to,
            } => self.ruled_by(reign)?.promote(shard, epoch, to)?,
            Command::Sync {
                shard,
                epoch,
                revision,
                in_sync,
            } => self.sync(shard, epoch, revision, in_sync)?,
            Command::Grow { reign, shards } => {
                let map = self.ruled_by(reign)?;
                let more = map.shards.len()..shards as usize;
                // A shard with this number may have existed before. Start above all its epochs.
                let epoch = map.version;
                let shard = |_| Shard {
                    epoch,
                    ..Shard::default()
                };
                map.shards.extend(more.map(shard));
            }
            Command::Shrink { reign } => {
                let places = &mut self.ruled_by(reign)?.shards;
                let rests = places.iter().any(|place| place.gives.is_some());
                places.pop_if(|last| last.slots.is_empty() && !rests)?;
            }
            Command::Give {
                reign,
                shard,
                to,
                slots,
            } => self.ruled_by(reign)?.give(shard, to, slots)?,
            Command::Hand {
                shard,
                epoch,
                gift,
                to_epoch,
            } => self.hand(shard, epoch, gift, to_epoch)?,
        }
        Some(())
    }

    fn ruled_by(&mut self, reign: u64) -> Option<&mut Self> {
        (reign == self.reign || planted!(AnyReignDecides)).then_some(self)
    }

    fn shard_mut(&mut self, shard: u32) -> Option<&mut Shard> {
        self.shards.get_mut(shard as usize)
    }

    fn promote(&mut self, shard: u32, epoch: u64, to: Id) -> Option<()> {
        let place = self.shard(shard).filter(|place| place.epoch == epoch)?;
        let heir = place.has_in_sync(&to) || planted!(PromotesAnybody);
        let empties = !heir && self.is_lost(place);
        if !self.knows(&to) || !(heir || empties) {
            return None;
        }
        let place = self.shard_mut(shard)?;
        if empties {
            place.emptied = epoch + 1;
            place.in_sync.clear();
        } else if let Some(old) = place.primary.take_if(|old| *old != to) {
            place.in_sync.remove(&old.name);
        }
        place.in_sync.insert(to.name.clone(), to.incarnation);
        place.primary = Some(to);
        place.epoch += 1;
        place.revision += 1;
        Some(())
    }

    fn sync(
        &mut self,
        shard: u32,
        epoch: u64,
        revision: u64,
        in_sync: BTreeMap<Name, u64>,
    ) -> Option<()> {
        let place = self.shard(shard)?;
        let current = place.epoch == epoch && place.revision == revision;
        let primary = place.primary.as_ref()?;
        let has_primary = in_sync.get(&primary.name) == Some(&primary.incarnation);
        // Writes would wait for a process that has died in the meantime.
        let alive = in_sync.iter().all(|(name, incarnation)| {
            let same = place.in_sync.get(name) == Some(incarnation);
            let is_alive = self.nodes.get(name).map(|it| it.incarnation) == Some(*incarnation);
            // A node that was unassigned in the meantime does not join either.
            same || is_alive && place.members.contains(name)
        });
        if !current || !has_primary || !alive {
            return None;
        }
        let place = self.shard_mut(shard)?;
        place.in_sync = in_sync;
        place.revision += 1;
        Some(())
    }

    fn give(&mut self, shard: u32, to: u32, slots: Slots) -> Option<()> {
        self.shard(to).filter(|_| to != shard)?;
        let number = self.version;
        let place = self.shard_mut(shard)?;
        let has = slots.iter().all(|slot| place.slots.contains(slot));
        if place.gives.is_some() || !has {
            return None;
        }
        place.gives = Some(Gift { number, to, slots });
        Some(())
    }

    fn hand(&mut self, shard: u32, epoch: u64, gift: u64, to_epoch: u64) -> Option<()> {
        let place = self.shard(shard).filter(|place| place.epoch == epoch)?;
        let given = place.gives.as_ref();
        let to = given.filter(|given| given.number == gift)?.to;
        self.shard(to).filter(|taker| taker.epoch == to_epoch)?;
        let place = self.shard_mut(shard)?;
        let slots = place.gives.take()?.slots;
        slots.iter().for_each(|slot| place.slots.remove(slot));
        self.shard_mut(to)?.slots.extend(slots.iter());
        Some(())
    }
}

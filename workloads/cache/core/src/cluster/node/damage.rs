//! A node that cannot load its volume. It takes no role, and tells the controller, so that its
//! shard can recover without it.
//!
//! Its files may still have the best copy. They become dispensable only when the shard's primary
//! answers a read index request, which shows that it has its lease and all the shard's keys.

use std::time::Duration;

use super::{Effect, Node};
use crate::cluster::bus::{Message, ReadIndex};
use crate::cluster::map::ProcessId;
use crate::planted::planted;

/// What a node knows about its damaged files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// They may have keys that no other node has.
    MayBeNeeded,
    /// The shard has no intact copy to recover from, so it waits for the user.
    NeedsRepair,
    /// The shard is served without them, so they may be deleted.
    Dispensable,
}

impl Node {
    /// Set from [`super::Input::Damaged`] until the node has loaded.
    pub fn damage(&self) -> Option<Damage> {
        self.damage
    }

    /// The primary of the shard whose keys this node's volume may have.
    fn primary_of_volume(&self) -> Option<&ProcessId> {
        let (shards, name) = (&self.map.shards, &self.id.name);
        let shard = (shards.iter().find(|it| it.in_sync.contains_key(name)))
            .or_else(|| shards.iter().find(|it| it.members.contains(name)))
            // No shard needs the volume, but the cluster must have formed.
            .or(shards.first());
        // A map from before this process registered may be older than the volume.
        let shard = shard.filter(|_| self.map.is_registered(&self.id))?;
        shard.primary.as_ref().filter(|it| it.name != *name)
    }

    fn keeps_damaged_files(&self) -> bool {
        matches!(self.damage, Some(Damage::MayBeNeeded | Damage::NeedsRepair))
    }

    pub(super) fn on_needs_repair(&mut self, is_needed: bool) {
        if self.keeps_damaged_files() {
            self.damage = Some(if is_needed {
                Damage::NeedsRepair
            } else {
                Damage::MayBeNeeded
            });
            if planted!(DeletesDamagedLogEarly) {
                self.damage = Some(Damage::Dispensable);
            }
        }
    }

    pub(super) fn look_for_intact_copy(&self, now: Duration, out: &mut Vec<Effect>) {
        if self.keeps_damaged_files()
            && let Some(primary) = self.primary_of_volume()
        {
            out.push(Effect::Send {
                to: primary.name.clone(),
                message: Message::ReadIndexRequest(now.as_micros() as u64),
            });
        }
    }

    pub(super) fn on_intact_copy(&mut self, from: &ProcessId, index: ReadIndex) {
        if index.to == self.id.incarnation && self.primary_of_volume() == Some(from) {
            self.damage = Some(Damage::Dispensable);
        }
    }
}

//! Chooses the primary of a shard that is new, or whose in-sync processes have all been replaced.
//!
//! The last in-sync set names the nodes whose copies have the acknowledged writes, like Kafka's
//! eligible leader replicas. If none of them has kept its copy, the shard continues from the most
//! complete other one, and the map records the loss.
//!
//! All other nodes discard their keys to follow the chosen one. The choice therefore waits, without
//! a timeout, for every node that could have a better copy. The wait for a node that is gone ends
//! when its replacement reports that it is empty.
//!
//! A node with a damaged volume is passed over if an intact in-sync copy exists, as a dead primary
//! is in a failover. Otherwise the choice waits for the user, who may cut its log or delete its volume.
//! A copy also counts as in sync if it has reached the final position of a damaged in-sync node.
//!
//! Persistence changes what the nodes report, not the rule. The controller's own setting would be
//! no guide, because it differs between the nodes while it is rolled out.

use std::cmp::Reverse;
use std::time::Duration;

use super::{ActiveEpoch, Controller, Effect, send_response};
use crate::cluster::bus::{ControllerResponse, Position};
use crate::cluster::map::{Command, DataLoss, Name, Shard};
use crate::planted::planted;

/// What a node has said about its copy of a recovering shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Report {
    /// Nothing current: it is silent, restarting or loading. It may have any copy.
    NoAnswer,
    /// It has no keys, or only a part of a snapshot.
    Empty,
    /// Its volume is damaged. A part of any copy may be left. An in-sync node that stopped
    /// gracefully knows where its copy ended.
    Damaged(Option<Position>),
    Copy(Position),
}

impl Report {
    fn of_damage(position: Position) -> Option<Self> {
        let end = position.reported_end();
        (end.is_some() || position == Position::DAMAGED).then_some(Self::Damaged(end))
    }

    /// Whether this is a copy with the acknowledged writes of one that ended at `end`. A later
    /// epoch is not enough, because a replica enters it before it has caught up.
    fn has_reached(self, end: Position) -> bool {
        if planted!(IgnoresFinalPosition) {
            return matches!(self, Self::Copy(_));
        }
        matches!(self, Self::Copy(it) if it.epoch >= end.epoch && it.offset >= end.offset)
    }
}

/// A node that may hold a copy.
struct Holder<'a> {
    name: &'a Name,
    was_in_sync: bool,
    /// Whether it has reached the final position of a damaged node that was in sync.
    replaces_damaged_copy: bool,
    report: Report,
}

impl Holder<'_> {
    fn position(&self) -> Option<Position> {
        match self.report {
            Report::Copy(position) => Some(position),
            Report::NoAnswer | Report::Empty | Report::Damaged(_) => None,
        }
    }

    /// Keys at the default position come from a backup or a standalone member. They have none of
    /// the shard's writes, whichever node loaded them.
    fn has_in_sync_copy(&self) -> bool {
        self.replaces_damaged_copy
            || self.was_in_sync && self.position() > Some(Position::default())
    }
}

impl Controller {
    /// The promotion and any loss that it causes. Empty while the shard has to wait.
    pub(super) fn recover(
        &self,
        active_epoch: ActiveEpoch,
        shard: u32,
        state: &Shard,
        now: Duration,
    ) -> Vec<Command> {
        let holders = self.holders(shard, state, now);
        let mut chosen = choose(&holders);
        if planted!(PromotesEmptyMember) && !self.settings.is_persistent {
            chosen = holders.iter().find(|it| it.report != Report::NoAnswer);
        }
        let Some(chosen) = chosen else {
            return Vec::new();
        };
        let to = self.map.process(chosen.name);
        let mut commands = vec![Command::Promote {
            controller_epoch: active_epoch.epoch,
            shard,
            epoch: state.epoch,
            to: to.expect("only a registered process has a report"),
        }];
        if planted!(LossNotRecorded) {
            return commands;
        }
        let had_data = state.primary.is_some() && !state.slots.is_empty();
        if had_data && !holders.iter().any(Holder::has_in_sync_copy) {
            commands.push(Command::RecordLoss {
                controller_epoch: active_epoch.epoch,
                shard,
                loss: DataLoss {
                    epoch: state.epoch + 1,
                    members: state.in_sync.keys().cloned().collect(),
                    source: chosen.position().map(|_| chosen.name.clone()),
                },
            });
        }
        commands
    }

    /// Tells a damaged node whether only the user can end its shard's wait.
    pub(super) fn advise_damaged_node(&self, name: &Name, now: Duration, out: &mut Vec<Effect>) {
        let position = self.heartbeats.get(name).and_then(|it| it.position);
        if position.and_then(Report::of_damage).is_none() {
            return;
        }
        let is_blocked = |(shard, state): (u32, &Shard)| {
            if !self.map.needs_recovery(state) || !state.holders().contains(name) {
                return false;
            }
            let holders = self.holders(shard, state, now);
            holders.iter().all(|it| it.report != Report::NoAnswer) && choose(&holders).is_none()
        };
        let shards = &self.map.shards;
        let is_needed = shards.is_empty() || (0..).zip(shards).any(is_blocked);
        send_response(name, ControllerResponse::NeedsRepair(is_needed), out);
    }

    fn holders<'a>(&self, shard: u32, state: &'a Shard, now: Duration) -> Vec<Holder<'a>> {
        let final_position = |name: &Name| match self.report(name, shard, now) {
            Report::Damaged(end) => end,
            Report::NoAnswer | Report::Empty | Report::Copy(_) => None,
        };
        let ends: Vec<_> = state.in_sync.keys().filter_map(final_position).collect();
        let holder = |name: &'a Name| {
            let report = self.report(name, shard, now);
            Holder {
                name,
                was_in_sync: state.in_sync.contains_key(name),
                replaces_damaged_copy: ends.iter().any(|end| report.has_reached(*end)),
                report,
            }
        };
        state.holders().into_iter().map(holder).collect()
    }

    fn report(&self, name: &Name, shard: u32, now: Duration) -> Report {
        let id = self.map.process(name);
        let heartbeat = id.and_then(|id| self.recent_heartbeat(&id, now));
        if let Some(damaged) = heartbeat.and_then(|it| Report::of_damage(it.position?)) {
            return damaged;
        }
        // With an older map a node may still be loading, have the keys of another shard, or be
        // about to discard its own for the former primary.
        let heartbeat = heartbeat.filter(|it| it.map_version >= self.failover.changed_at(shard));
        heartbeat.map_or(Report::NoAnswer, |it| {
            it.position.map_or(Report::Empty, Report::Copy)
        })
    }
}

/// The node with the most complete copy, once every node that could have a better one has answered.
fn choose<'a, 'n>(holders: &'a [Holder<'n>]) -> Option<&'a Holder<'n>> {
    let in_sync = most_complete(holders.iter().filter(|it| it.has_in_sync_copy()));
    let is_awaited = |it: &Holder<'_>| {
        if planted!(RecoversWithoutSilentMembers) {
            return false;
        }
        match it.report {
            Report::NoAnswer => it.was_in_sync || in_sync.is_none(),
            Report::Damaged(_) => in_sync.is_none(),
            Report::Empty | Report::Copy(_) => false,
        }
    };
    if holders.iter().any(is_awaited) {
        return None;
    }
    let mut answered = holders
        .iter()
        .filter(|it| matches!(it.report, Report::Empty | Report::Copy(_)));
    if planted!(RecoversFromAnyDisk) {
        return answered.next_back();
    }
    // A node that evicted keys while it loaded reports epoch 0, which would rank it below copies
    // that are far older.
    let has_evicted = |it: &&Holder<'_>| it.position().is_some_and(|position| position.epoch == 0);
    in_sync
        .filter(|it| has_evicted(it) || it.replaces_damaged_copy)
        .or_else(|| most_complete(answered))
}

/// The highest position. Ties go to a node that was in sync, then to the first.
fn most_complete<'a, 'n>(holders: impl Iterator<Item = &'a Holder<'n>>) -> Option<&'a Holder<'n>> {
    holders.min_by_key(|it| Reverse((it.position(), it.was_in_sync)))
}

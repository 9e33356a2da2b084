//! Failover: once the old primary's lease has certainly expired, promotes the in-sync replica with the highest position. The
//! candidates are polled first, so that the choice uses current positions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Controller, Effect, Heard, Reign, tell};
use crate::cluster::bus::{Position, Tell};
use crate::cluster::map::{Command, Id, Map, Shard, ordinal};
use crate::planted::planted;

/// Lease and failover state in the current controller epoch.
#[derive(Debug, Default)]
pub(super) struct Succession {
    /// Per shard: the epoch, and when the latest granted renewal was received.
    leases: BTreeMap<u32, (u64, Duration)>,
    resigned: BTreeSet<(u32, u64)>,
    /// Shards with a promotion in flight.
    promoting: BTreeSet<u32>,
    /// When the candidates of a shard were asked for their positions.
    seeking: BTreeMap<u32, Duration>,
}

impl Succession {
    /// Adopts a newer map. A new primary gets one lease period to request its lease. So does every primary in a new controller
    /// epoch, because the leases that the previous controller granted are unknown.
    pub fn learn(&mut self, map: &Map, now: Duration) {
        for (number, place) in (0..).zip(&map.shards) {
            let lease = self.leases.get(&number);
            if lease.is_none_or(|(epoch, _)| *epoch != place.epoch) {
                let since = match planted!(RulerDoesNotWait) && lease.is_none() {
                    true => Duration::ZERO,
                    false => now,
                };
                self.leases.insert(number, (place.epoch, since));
                self.seeking.remove(&number);
            }
        }
        let ended =
            |(shard, epoch): &(u32, u64)| map.shard(*shard).map(|it| it.epoch) == Some(*epoch);
        self.resigned.retain(ended);
    }

    /// Records a lease. Returns false if the primary of that epoch must not get one.
    pub fn grant(&mut self, shard: u32, epoch: u64, asked: Duration) -> bool {
        if self.promoting.contains(&shard) || self.resigned.contains(&(shard, epoch)) {
            return false;
        }
        self.seeking.remove(&shard);
        let lease = self.leases.entry(shard).or_insert((epoch, asked));
        lease.1 = lease.1.max(asked);
        true
    }

    /// Records that a primary has stopped serving.
    pub fn resigned(&mut self, shard: u32, epoch: u64) {
        self.resigned.insert((shard, epoch));
    }

    /// The proposal has completed.
    pub fn decided(&mut self) {
        self.promoting.clear();
    }
}

impl Controller {
    pub(super) fn succeed(
        &mut self,
        reign: Reign,
        now: Duration,
        commands: &mut Vec<Command>,
        out: &mut Vec<Effect>,
    ) {
        let map = self.map.clone();
        for (number, place) in (0..).zip(&map.shards) {
            if !self.is_vacant(number, place, now) {
                self.succession.seeking.remove(&number);
                continue;
            }
            let known = self.succession.seeking.get(&number).copied();
            let since = known.unwrap_or(now);
            if known.is_none() {
                self.succession.seeking.insert(number, now);
                for heir in map.heirs(place) {
                    tell(&heir.name, Tell::Report, out);
                }
            }
            if let Some(to) = self.successor(number, since, now) {
                self.succession.promoting.insert(number);
                commands.push(Command::Promote {
                    reign: reign.number,
                    shard: number,
                    epoch: place.epoch,
                    to,
                });
            }
        }
    }

    /// Whether it is certain that no process holds the shard's lease.
    fn is_vacant(&self, number: u32, place: &Shard, now: Duration) -> bool {
        let lapse = match planted!(DriftForgotten) {
            true => self.settings.lease,
            false => self.settings.lapse(),
        };
        let lease = self.succession.leases.get(&number);
        place.primary.is_none()
            || self.succession.resigned.contains(&(number, place.epoch))
            || lease.is_some_and(|(_, asked)| now >= *asked + lapse)
    }

    /// The candidate with the highest position, once all have reported or timed out.
    fn successor(&self, number: u32, since: Duration, now: Duration) -> Option<Id> {
        let map = &self.map;
        let place = map.shard(number)?;
        let members = place.members.iter();
        let members = members.filter_map(|name| map.nodes.get_key_value(name));
        let members = members.map(|(name, member)| Id::of((name, &member.incarnation)));
        if map.is_lost(place) {
            let mut alive =
                members.filter(|id| self.heard_since(id, reachable(now, self)).is_some());
            return alive.next();
        }
        let heirs: Vec<Id> = match planted!(PromotesAnybody) {
            true => members.collect(),
            false => map.heirs(place).collect(),
        };
        let others = heirs
            .iter()
            .filter(|id| place.primary.as_ref() != Some(*id));
        let told: Vec<(Option<Position>, &Id)> = others
            .clone()
            .filter_map(|id| Some((self.heard_since(id, since)?.position, id)))
            .filter(|(position, _)| position.is_some() || planted!(PromotesAnybody))
            .collect();
        let complete = told.len() == others.count() || now >= since + self.settings.renew_every;
        // Ties go to a node that the layout keeps, then to the highest ordinal, which upgrades reach first.
        let best = told.into_iter().max_by_key(|(position, id)| {
            (*position, map.layout.keeps(&id.name), ordinal(&id.name))
        });
        let best = best.map(|(_, id)| id.clone());
        // A primary that resigned is promoted again if there is no other candidate.
        let gave_up = place.primary.clone().filter(|id| {
            let resigned = &self.succession.resigned;
            resigned.contains(&(number, place.epoch)) && self.heard_since(id, since).is_some()
        });
        best.or(gave_up).filter(|_| complete)
    }

    fn heard_since(&self, id: &Id, since: Duration) -> Option<&Heard> {
        let heard = self.heard.get(&id.name);
        heard.filter(|heard| heard.incarnation == id.incarnation && heard.at >= since)
    }
}

/// A node with a heartbeat since this time counts as alive.
fn reachable(now: Duration, controller: &Controller) -> Duration {
    now.saturating_sub(controller.settings.silence)
}

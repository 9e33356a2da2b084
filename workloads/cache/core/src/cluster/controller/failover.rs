//! Cache failover: once the old primary's lease has certainly expired, the controller promotes the in-sync replica with the
//! highest replication offset. The candidates are polled first, so that the choice uses current offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{ActiveEpoch, Controller, Effect, LossyFailover, send_response};
use crate::cluster::bus::{ControllerResponse, Position};
use crate::cluster::map::{ClusterMap, Command, ProcessId, Shard, ordinal};
use crate::cluster::settings::Acknowledge;
use crate::planted::planted;

/// Lease and failover state in the current controller epoch.
#[derive(Debug, Default)]
pub(super) struct Failover {
    /// Per shard: the epoch, and when the latest granted lease renewal was received.
    leases: BTreeMap<u32, (u64, Duration)>,
    resigned: BTreeSet<(u32, u64)>,
    /// Shards with a promotion in flight.
    promoting: BTreeSet<u32>,
    /// When the candidates of a shard were asked for their positions.
    polling_since: BTreeMap<u32, Duration>,
    /// Per shard: the map version since which it and the processes of its nodes are unchanged.
    changed_at: BTreeMap<u32, u64>,
}

impl Failover {
    /// Adopts a newer map. A new primary gets one lease period to request its lease. So does every primary in a new controller
    /// epoch, because the leases that the previous controller granted are unknown.
    pub fn update_map(&mut self, before: &ClusterMap, map: &ClusterMap, now: Duration) {
        for (number, state) in (0..).zip(&map.shards) {
            let is_same = |name| before.process(name) == map.process(name);
            let changed_at = self.changed_at.entry(number).or_insert(map.version);
            if before.shard(number) != Some(state) || !state.holders().into_iter().all(is_same) {
                *changed_at = map.version;
            }
            let lease = self.leases.get(&number);
            if lease.is_none_or(|(epoch, _)| *epoch != state.epoch) {
                let mut since = now;
                if planted!(NewControllerSkipsLeaseWait) && lease.is_none() {
                    since = Duration::ZERO;
                }
                self.leases.insert(number, (state.epoch, since));
                self.polling_since.remove(&number);
            }
        }
        let is_current =
            |(shard, epoch): &(u32, u64)| map.shard(*shard).map(|it| it.epoch) == Some(*epoch);
        self.resigned.retain(is_current);
    }

    /// The oldest map version that shows a shard as it is now. Changes of other shards do not
    /// count, or many shards that recover at once would void each other's reports.
    pub fn changed_at(&self, shard: u32) -> u64 {
        self.changed_at[&shard]
    }

    /// Records a lease. Returns false if the primary of that epoch must not get one.
    pub fn grant(&mut self, shard: u32, epoch: u64, received: Duration) -> bool {
        if self.promoting.contains(&shard) || self.resigned.contains(&(shard, epoch)) {
            return false;
        }
        self.polling_since.remove(&shard);
        let lease = self.leases.entry(shard).or_insert((epoch, received));
        assert_eq!(lease.0, epoch, "a lease is granted in its shard's epoch");
        lease.1 = lease.1.max(received);
        true
    }

    /// Records that a primary has stopped serving.
    pub fn on_resigned(&mut self, shard: u32, epoch: u64) {
        self.resigned.insert((shard, epoch));
    }

    /// The proposal has completed.
    pub fn on_proposal_done(&mut self) {
        self.promoting.clear();
    }
}

impl Controller {
    pub(super) fn fail_over(
        &mut self,
        active_epoch: ActiveEpoch,
        now: Duration,
        commands: &mut Vec<Command>,
        out: &mut Vec<Effect>,
    ) {
        let map = self.map.clone();
        for (number, state) in (0..).zip(&map.shards) {
            if !self.is_lease_expired(number, state, now) {
                self.failover.polling_since.remove(&number);
                continue;
            }
            let known = self.failover.polling_since.get(&number).copied();
            let since = known.unwrap_or(now);
            if known.is_none() {
                self.failover.polling_since.insert(number, now);
                for candidate in map.failover_candidates(state) {
                    send_response(&candidate.name, ControllerResponse::ReportPosition, out);
                }
            }
            if map.needs_recovery(state) {
                let recovery = self.recover(active_epoch, number, state, now);
                if !recovery.is_empty() {
                    self.failover.promoting.insert(number);
                }
                commands.extend(recovery);
            } else if let Some(to) = self.best_candidate(number, since, now) {
                self.failover.promoting.insert(number);
                self.record_if_lossy(number, state, &to);
                commands.push(Command::Promote {
                    controller_epoch: active_epoch.epoch,
                    shard: number,
                    epoch: state.epoch,
                    to,
                });
            } else {
                commands.extend(self.remove_empty_candidates(number, state, since));
            }
        }
    }

    /// A primary resigns only once its replicas have every write.
    fn record_if_lossy(&mut self, number: u32, state: &Shard, to: &ProcessId) {
        let is_lossy = self.settings.acknowledge == Acknowledge::Primary
            && !self.failover.resigned.contains(&(number, state.epoch));
        let proposed = &mut self.lossy_failovers.proposed;
        match state.primary.as_ref().filter(|_| is_lossy) {
            Some(from) => {
                let failover = LossyFailover {
                    epoch: state.epoch + 1,
                    from: from.name.clone(),
                    to: to.clone(),
                };
                proposed.insert(number, failover)
            }
            None => proposed.remove(&number),
        };
    }

    /// Removes the candidates from the in-sync set if none has data and the primary has restarted, so that the shard can recover.
    /// A replica that was unassigned and reassigned can be listed by a proposal from before it discarded its data.
    fn remove_empty_candidates(
        &self,
        number: u32,
        state: &Shard,
        since: Duration,
    ) -> Option<Command> {
        let map = &self.map;
        state.primary.as_ref().filter(|id| !map.is_registered(id))?;
        // A heartbeat with an older map may have been sent before the replica finished its resync.
        let is_empty = |id: ProcessId| {
            self.heartbeat_since(&id, since).is_some_and(|heartbeat| {
                heartbeat.position.is_none() && heartbeat.map_version == map.version
            })
        };
        let all_empty = map.failover_candidates(state).all(is_empty);
        all_empty.then(|| {
            // The nodes that have restarted stay listed, because their disks are in sync.
            let mut in_sync = state.in_sync.clone();
            in_sync.retain(|name, at| !map.is_registered(&ProcessId::of((name, &*at))));
            Command::UpdateInSync {
                shard: number,
                epoch: state.epoch,
                revision: state.revision,
                in_sync,
            }
        })
    }

    /// Whether it is certain that no process holds the shard's lease.
    fn is_lease_expired(&self, number: u32, state: &Shard, now: Duration) -> bool {
        let lease_wait = match planted!(IgnoresClockDrift) {
            true => self.settings.lease,
            false => self.settings.lease_wait(),
        };
        let lease = self.failover.leases.get(&number);
        state.primary.is_none()
            || self.failover.resigned.contains(&(number, state.epoch))
            || lease.is_some_and(|(_, received)| now >= *received + lease_wait)
    }

    /// The candidate with the highest position, once all have reported or timed out.
    fn best_candidate(&self, number: u32, since: Duration, now: Duration) -> Option<ProcessId> {
        let map = &self.map;
        let state = map.shard(number)?;
        let members = state.members.iter().filter_map(|name| map.process(name));
        let candidates: Vec<ProcessId> = match planted!(PromotesOutOfSyncReplica) {
            true => members.collect(),
            false => map.failover_candidates(state).collect(),
        };
        let others = candidates
            .iter()
            .filter(|id| state.primary.as_ref() != Some(*id));
        let reported: Vec<(Option<Position>, &ProcessId)> = others
            .clone()
            .filter_map(|id| Some((self.heartbeat_since(id, since)?.position, id)))
            .filter(|(position, _)| {
                if planted!(PromotesOutOfSyncReplica) {
                    return true;
                }
                position.is_some()
            })
            .collect();
        let complete =
            reported.len() == others.count() || now >= since + self.settings.renew_interval;
        // Ties go to a node that the layout keeps, then to the highest ordinal, which upgrades reach first.
        let best = reported.into_iter().max_by_key(|(position, id)| {
            (*position, map.layout.keeps(&id.name), ordinal(&id.name))
        });
        let best = best.map(|(_, id)| id.clone());
        // A primary that resigned is promoted again if there is no other candidate.
        let gave_up = state.primary.clone().filter(|id| {
            let resigned = &self.failover.resigned;
            resigned.contains(&(number, state.epoch)) && self.heartbeat_since(id, since).is_some()
        });
        best.or(gave_up).filter(|_| complete)
    }
}

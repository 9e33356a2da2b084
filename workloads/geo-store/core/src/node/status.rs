//! A GeoStore member's status, including divergence: the age of the oldest update that another region has not confirmed.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_replication::majority;
use quorate_store::Read;
use quorate_wire::geo_store::RegionDivergence;

use super::io::{Now, Status};
use super::partition::Recovery;
use super::peer::Peer;
use super::state::{CONTACT_TIMEOUT, Node};
use crate::causal::{Dot, Partition};

/// An update counts as unreplicated once it is this old.
const UNREPLICATED_AFTER_MS: i64 = 1000;

impl<S: Read> Node<S> {
    /// The age in milliseconds of the oldest update that is neither stable nor confirmed.
    pub(super) fn oldest_age(&self, is_confirmed: impl Fn(Partition, Dot) -> bool) -> Option<u64> {
        let oldest = |partition| {
            self.state(partition)
                .history
                .oldest(|dot| is_confirmed(partition, dot))
        };
        let at_ms = self.all_partitions().filter_map(oldest).min()?;
        Some((self.now_ms() - at_ms).max(0).unsigned_abs())
    }

    /// How far each other region is behind. A region confirms an update when a majority of its replicas have it.
    pub(super) fn measure_divergence(&self) -> BTreeMap<String, u64> {
        let is_starting = self.now.monotonic < self.started_at + CONTACT_TIMEOUT;
        let others = self
            .topology
            .regions
            .iter()
            .filter(|it| it.members > 0 && it.name != *self.config.me.region);
        let measure = |region: &str| {
            let members: Vec<_> = self
                .peers
                .iter()
                .filter(|peer| peer.is_on_ring && *peer.id.region == *region)
                .collect();
            if is_starting && members.iter().any(|peer| peer.reporter.is_none()) {
                return None;
            }
            self.oldest_age(|partition, dot| {
                let replicas = || members.iter().filter(|peer| peer.replicates(partition));
                let confirmed = replicas().filter(|peer| peer.version(partition).covers(dot));
                confirmed.count() >= majority(replicas().count())
            })
        };
        others
            .map(|region| (region.name.clone(), measure(&region.name).unwrap_or(0)))
            .collect()
    }

    /// The member's status as of its last report round.
    pub fn status(&self, now: Now) -> Status {
        let count = |counts: &dyn Fn(Partition) -> bool| {
            self.all_partitions().filter(|it| counts(*it)).count() as u32
        };
        let is_owned = |partition| self.owned.contains(partition);
        let is_unreplicated = |partition| {
            let is_copied = |dot| {
                self.peers
                    .iter()
                    .any(|peer| peer.version(partition).covers(dot))
            };
            let oldest = self.state(partition).history.oldest(is_copied);
            oldest.is_some_and(|at_ms| self.now_ms() - at_ms > UNREPLICATED_AFTER_MS)
        };
        let is_unreachable = |peer: &&Peer| match self.is_local(peer) {
            true => !self.detector.is_alive(peer.id.ordinal),
            false => !peer.is_reachable(now.monotonic),
        };
        let members = self
            .peers
            .iter()
            .filter(|peer| peer.is_on_ring && !self.is_contacting_peers());
        let own = [(&*self.config.me.region, &self.divergence)];
        let reported = self
            .reachable_peers()
            .map(|peer| (&*peer.id.region, &peer.report.divergence));
        Status {
            replica: self.replica.stats(),
            key_counts: self.replica.key_counts(),
            owned_partitions: count(&is_owned),
            recovered: self
                .all_partitions()
                .filter(|it| is_owned(*it) && self.state(*it).region_recovery == Recovery::Done)
                .collect(),
            recovering_partitions: count(&|it| {
                is_owned(it) && self.state(it).global_recovery != Recovery::Done
            }),
            loading_partitions: count(&|it| is_owned(it) && !self.has_copy(it)),
            handoff_partitions: count(&|it| !is_owned(it) && (self.holds(it) || self.serves(it))),
            unindexed_partitions: self.replica.unindexed_partitions(),
            unlisted_conflicts: self.replica.unlisted_conflicts(),
            unmigrated_partitions: self.unmigrated().count(),
            allows_migration: self.allows_migration(),
            unreplicated_partitions: count(&is_unreplicated),
            unreachable: members
                .filter(is_unreachable)
                .map(|peer| peer.id.clone())
                .collect(),
            divergence: highest_per_pair(reported.chain(own)),
            own_divergence: highest_per_pair(own.into_iter()),
            stability_lag: Duration::from_millis(self.oldest_age(|_, _| false).unwrap_or(0)),
            hint_bytes: self.peers.iter().map(|peer| peer.hints.bytes()).sum(),
            repair: self.repair,
            counters: self.counters,
            is_fully_replicated: self.placement.replication_factor >= self.placement.members,
            pending_requests: self.pending.count(),
        }
    }
}

/// Combines members' measurements, each given with the member's region.
fn highest_per_pair<'a>(
    members: impl Iterator<Item = (&'a str, &'a BTreeMap<String, u64>)>,
) -> Vec<RegionDivergence> {
    let mut pairs = BTreeMap::new();
    for (from, ages) in members {
        for (to, age_ms) in ages {
            let highest = pairs.entry((from, to)).or_default();
            *highest = *age_ms.max(highest);
        }
    }
    let pair = |((from, to), age_ms): ((&str, &String), u64)| RegionDivergence {
        from: from.into(),
        to: to.clone(),
        age_ms,
    };
    pairs.into_iter().map(pair).collect()
}

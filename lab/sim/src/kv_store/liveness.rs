//! What must hold once the faults have ended.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kv_store_core::{changelog, keys};
use quorate_multi_raft_core::GroupId;

use super::state::World;
use crate::harness::GROUP;

/// How many requests in a row must succeed before the clients stop.
const MIN_SERVED: usize = 12;

impl World {
    /// Describes a missing or surplus member, or a range that lacks a voter.
    pub(super) fn not_replicated(&self) -> Option<String> {
        let (size, log) = (self.kind.size.replicas as usize, &self.kind.log);
        if let Some(at) = (0..size).find(|at| !self.is_ready(*at)) {
            return Some(format!("n-{at} is not ready"));
        }
        if let Some(node) = self.nodes[size..]
            .iter()
            .find(|it| it.is_wanted || it.process.is_some())
        {
            return Some(format!(
                "{} is not drained: {:?}",
                node.name,
                self.placement()
            ));
        }
        let members: BTreeSet<_> = self.nodes[..size]
            .iter()
            .filter_map(|it| it.disk.raft.identity)
            .collect();
        let mut ranges = log
            .voters
            .iter()
            .filter(|(group, _)| !log.merged.contains(group));
        let factor = self.kind.parameters.replication_factor;
        let (group, (_, voters)) =
            ranges.find(|(_, (_, voters))| voters.intersection(&members).count() < factor)?;
        Some(format!(
            "g{group} is under-replicated: {voters:?} of {members:?}"
        ))
    }

    /// Describes a voter that has not applied what its range had applied when the faults ended.
    pub(super) fn lagging_voter(&self) -> Option<String> {
        let log = &self.kind.log;
        for (group, index) in &log.applied_before_healing {
            let Some((_, voters)) = log
                .voters
                .get(group)
                .filter(|_| !log.merged.contains(group))
            else {
                continue;
            };
            for node in &self.nodes {
                if let Some(member) = &node.member
                    && node
                        .disk
                        .raft
                        .identity
                        .is_some_and(|id| voters.contains(&id))
                    && member
                        .groups
                        .raft(*group)
                        .is_none_or(|it| it.applied() < *index)
                {
                    return Some(format!("{} has not applied {index} of g{group}", node.name));
                }
            }
        }
        None
    }

    pub(super) fn not_serving(&self) -> Option<String> {
        (self.kind.served_in_a_row < MIN_SERVED).then(|| "requests keep failing".into())
    }

    pub(super) fn not_answered(&self) -> Option<String> {
        if let Some((token, open)) = self.kind.requests.first_key_value() {
            return Some(format!("n-{} does not answer request {token}", open.at));
        }
        if self.kind.backup.is_some() {
            return Some("a backup does not end".into());
        }
        self.dynamodb_not_settled()
    }

    pub(super) fn not_converged(&self) -> Option<String> {
        let mut members = 0..self.kind.size.replicas as usize;
        self.not_replicated()
            .or_else(|| members.find_map(|at| self.member_not_settled(at)))
            .or_else(|| self.directory_not_settled())
            .or_else(|| self.not_balanced())
    }

    fn member_not_settled(&self, at: usize) -> Option<String> {
        let node = &self.nodes[at].process.as_ref()?.node;
        self.range_ids(at)
            .find_map(|group| self.replica_not_settled(at, group))
            .or_else(|| {
                let status = node.status();
                let is_idle = node.is_idle()
                    && status.eventual.index_bytes == 0
                    && status.queued_requests == 0;
                (!is_idle)
                    .then(|| format!("n-{at} keeps pending writes, hints or requests: {status:?}"))
            })
    }

    fn replica_not_settled(&self, at: usize, group: GroupId) -> Option<String> {
        let groups = &self.nodes[at].member.as_ref()?.groups;
        // A late message can leave an uninitialized replica, which has no state and no timers.
        let (state, replica) = (self.range_state(at, group)?, groups.replica(group)?);
        let voters = &replica.configuration.voters;
        let peers = self
            .nodes
            .iter()
            .filter_map(|it| it.member.as_ref()?.groups.raft(group));
        let current: BTreeSet<_> = peers
            .filter(|it| it.applied() == replica.applied)
            .map(|it| it.id())
            .collect();
        // No wall clock of a random seed is behind this one.
        let wall_ms = self.nodes[at].clock.wall(self.now()).as_millis() as u64;
        let problems = [
            (
                state.is_frozen || self.kind.log.merged.contains(&group),
                "is not merged and destroyed",
            ),
            (
                voters.len() != self.kind.parameters.replication_factor
                    || !replica.configuration.learners.is_empty(),
                "is still moving",
            ),
            (
                *voters != current,
                "is not at the same index on exactly its voters",
            ),
            (
                state.intents > 0 || state.transactions > 0,
                "keeps a transaction",
            ),
            (
                state.next_expiry_ms.is_some_and(|time| time < wall_ms),
                "keeps an expired value",
            ),
            (
                state.bytes >= self.kind.parameters.placement.split_bytes
                    && self
                        .records(at, group)
                        .keys()
                        .skip(1)
                        .any(|key| !changelog::is_in_tail(key)),
                "is not split",
            ),
            (!groups.is_quiescent(group), "still sends heartbeats"),
        ];
        let (_, problem) = problems.into_iter().find(|(applies, _)| *applies)?;
        Some(format!(
            "g{group} on n-{at} {problem}: {state:?} {replica:?}"
        ))
    }

    /// Each range must span as many zones as it can. No move within a zone, and no transfer of
    /// leadership, may be left that would even out two members.
    fn not_balanced(&self) -> Option<String> {
        let (parameters, size) = (&self.kind.parameters, self.kind.size.replicas as usize);
        let (mut replicas, mut led) = (vec![0; size], vec![Vec::new(); size]);
        let mut hosts = BTreeMap::<GroupId, Vec<usize>>::new();
        for (at, node) in self.nodes[..size].iter().enumerate() {
            let member = node.member.as_ref().expect("the member is ready");
            led[at].extend(member.groups.led_ids().filter(|group| *group != GROUP));
            for group in self
                .range_ids(at)
                .filter(|group| self.range_state(at, *group).is_some())
            {
                hosts.entry(group).or_default().push(at);
                replicas[at] += 1;
            }
        }
        for (group, hosts) in &hosts {
            let zones: BTreeSet<_> = hosts.iter().map(|at| parameters.zone(*at)).collect();
            if zones.len() < parameters.zones.min(parameters.replication_factor) {
                return Some(format!("g{group} is only in the zones {zones:?}"));
            }
        }
        for at in 0..size {
            let mut zone = (0..size).filter(|other| parameters.zone(*other) == parameters.zone(at));
            if zone.any(|other| replicas[at] > replicas[other] + 1) {
                return Some(format!("n-{at} has too many replicas: {replicas:?}"));
            }
            let mut followers = led[at]
                .iter()
                .filter_map(|group| hosts.get(group))
                .flatten();
            if followers.any(|other| led[at].len() > led[*other].len() + 1) {
                return Some(format!("n-{at} leads too many ranges: {led:?}"));
            }
        }
        None
    }

    /// The ranges must cover the keyspace once, and all members must know them.
    fn directory_not_settled(&self) -> Option<String> {
        let replicas = (0..self.nodes.len()).flat_map(|at| {
            self.range_ids(at)
                .filter_map(move |group| self.range_state(at, group))
        });
        let ranges: BTreeSet<_> = replicas
            .map(|it| (it.descriptor.start, it.descriptor.end, it.descriptor.id))
            .collect();
        let end = ranges.iter().try_fold(keys::MIN, |next, (start, end, _)| {
            (next == *start).then(|| end.clone())
        });
        if end != Some(keys::MAX) {
            return Some(format!("the ranges have a gap or an overlap: {ranges:?}"));
        }
        for (node, process) in self
            .nodes
            .iter()
            .filter_map(|it| Some((it, it.process.as_ref()?)))
        {
            let known: Vec<_> = process
                .node
                .context()
                .routes
                .iter()
                .map(|it| it.descriptor.id)
                .collect();
            if !known.iter().eq(ranges.iter().map(|(.., id)| id)) {
                return Some(format!(
                    "{} has the routes {known:?} for {ranges:?}",
                    node.name
                ));
            }
        }
        let placement = self.placement();
        let is_healthy = placement.is_some_and(|it| {
            it.ranges == ranges.len() as u64
                && it.under_replicated_ranges + it.unavailable_ranges + it.moving_ranges == 0
        });
        (!is_healthy).then(|| {
            format!(
                "the controller reports {placement:?} for {} ranges",
                ranges.len()
            )
        })
    }
}

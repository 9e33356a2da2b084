//! Publishes the Raft groups' status to watchers, logs and metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_multi_raft_core::{Degradation, GroupId, Groups};
use quorate_raft::{MemberAddress, MemberId, Now};
use quorate_wire::{GroupStatus, MemberState, RecoveryProgress, RestartBlocker};
use tokio::sync::watch;

use crate::degradation::{DEGRADATIONS, describe, label};
use crate::metrics::Metrics;

/// Publish interval while indexes advance.
const INTERVAL: Duration = Duration::from_millis(100);
/// Publish interval of an idle leader. A follower that goes silent changes the leader's status without causing an event.
const REFRESH: Duration = Duration::from_millis(500);

/// A recent status of the groups. Changes of role, term, leader or configuration appear at once, indexes within about
/// 100 ms, and silent followers within about 500 ms.
#[derive(Clone, Debug)]
pub struct GroupsStatus {
    /// The identity on this member's disk.
    pub id: MemberId,
    /// The member's lifecycle state.
    pub state: MemberState,
    /// Why the member is not running, and the next step.
    pub reason: Option<String>,
    /// Whether damaged data can be quarantined to make room for a new identity on the same disk.
    pub can_quarantine: bool,
    /// Whether its damage is in the log. `None` unless it is damaged.
    pub is_log_damaged: Option<bool>,
    /// The member's degradation, if any.
    pub degradation: Option<Degradation>,
    /// Whether this member, or too many for a quorum, are below the free-space reserve.
    pub lacks_space: bool,
    /// Whether the disk is stalled while a group advances without it.
    pub left_behind: bool,
    /// Whether every group here is served within the lag bound.
    pub ready: bool,
    /// What a restart would interrupt now.
    pub restart_blockers: Vec<RestartBlocker>,
    /// The work on snapshots and catch-up in all groups.
    pub recovery: Vec<RecoveryProgress>,
    /// The groups except data groups, ordered by id.
    pub groups: Vec<GroupStatus>,
    /// The addresses of all group members.
    pub addresses: BTreeMap<MemberId, MemberAddress>,
}

impl GroupsStatus {
    /// The status of one group.
    pub fn group(&self, group: GroupId) -> Option<&GroupStatus> {
        self.groups.iter().find(|status| status.group == group)
    }

    pub(crate) fn of(groups: &Groups) -> Self {
        let statuses: Vec<_> = groups
            .listed_ids()
            .filter_map(|group| groups.status(group))
            .collect();
        let members: BTreeSet<MemberId> = statuses
            .iter()
            .flat_map(|group| &group.configuration.members)
            .filter_map(|member| parse_id(&member.id))
            .collect();
        let addresses = members
            .into_iter()
            .filter_map(|id| Some((id, groups.member_address(id)?.clone())))
            .collect();
        Self {
            id: groups.id(),
            state: groups.state(),
            reason: groups.reason(),
            can_quarantine: groups.can_quarantine(),
            is_log_damaged: groups.is_log_damaged(),
            degradation: groups.degradation(),
            lacks_space: groups.listed_ids().any(|group| groups.lacks_space(group)),
            left_behind: groups.is_left_behind(),
            ready: groups.ready(),
            restart_blockers: groups.restart_blockers(),
            recovery: groups.recovery(),
            groups: statuses,
            addresses,
        }
    }
}

/// Parses a member id in its API form: 16 hexadecimal digits, not zero.
pub fn parse_id(text: &str) -> Option<MemberId> {
    let digits = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    u64::from_str_radix(text, 16)
        .ok()
        .filter(|id| digits && *id != 0)
        .map(MemberId)
}

/// Publishes the status and updates the metrics derived from it.
pub(crate) struct Publisher {
    sender: watch::Sender<Arc<GroupsStatus>>,
    metrics: Arc<Metrics>,
    latest: Now,
    dirty: bool,
    is_leader: bool,
    /// The published status shows recovery work.
    is_recovering: bool,
    leaders: BTreeMap<GroupId, String>,
}

impl Publisher {
    pub(crate) fn new(
        groups: &Groups,
        metrics: Arc<Metrics>,
    ) -> (Self, watch::Receiver<Arc<GroupsStatus>>) {
        let status = GroupsStatus::of(groups);
        // Log the cause now, because replacing the disk destroys the evidence.
        if status.state == MemberState::Damaged {
            let reason = status.reason.as_deref().unwrap_or("");
            tracing::error!(member = %status.id, reason, "the member's disk is damaged: it neither votes nor serves");
        }
        let (sender, receiver) = watch::channel(Arc::new(status));
        let publisher = Self {
            sender,
            metrics,
            latest: Now::ZERO,
            dirty: false,
            is_leader: false,
            is_recovering: false,
            leaders: BTreeMap::new(),
        };
        (publisher, receiver)
    }

    /// Schedules a publish because indexes advanced.
    pub(crate) fn mark_dirty(&mut self) {
        self.dirty = true;
    }

    /// What was published last.
    pub(crate) fn latest(&self) -> Arc<GroupsStatus> {
        self.sender.borrow().clone()
    }

    /// When [`Publisher::publish`] should be called at the latest.
    pub(crate) fn deadline(&self) -> Option<Now> {
        let interval = match (self.dirty, self.is_leader) {
            (true, _) => INTERVAL,
            (false, true) => REFRESH,
            (false, false) => return None,
        };
        Some(self.latest + interval)
    }

    /// Publishes if something `changed`, or if it is time; true if it did.
    pub(crate) fn publish(&mut self, groups: &Groups, now: Now, changed: bool) -> bool {
        self.dirty |= self.is_recovering || groups.is_recovering();
        if !changed && self.deadline().is_none_or(|deadline| now < deadline) {
            return false;
        }
        (self.latest, self.dirty) = (now, false);
        let status = GroupsStatus::of(groups);
        self.is_leader = status
            .groups
            .iter()
            .any(|group| group.role == quorate_wire::Role::Leader);
        self.is_recovering = !status.recovery.is_empty();
        self.metrics.catch_up.update(groups);
        self.log_changes(&status);
        self.update_metrics(&status);
        self.metrics.groups.set(groups.ids().len() as i64);
        self.metrics.groups_led.set(groups.led_ids().len() as i64);
        self.sender.send_replace(Arc::new(status));
        true
    }

    /// Logs changes of leader, member state and degradation.
    fn log_changes(&mut self, status: &GroupsStatus) {
        let (state, degradation) = {
            let latest = self.sender.borrow();
            (latest.state, latest.degradation)
        };
        match status.degradation {
            Some(now) if Some(now) != degradation => {
                tracing::warn!(
                    why = describe(now),
                    "this member is degraded and avoids leadership"
                )
            }
            None if degradation.is_some() => tracing::info!("this member is no longer degraded"),
            _ => {}
        }
        if status.state != state {
            let reason = status.reason.as_deref().unwrap_or("");
            tracing::info!(member = %status.id, from = ?state, to = ?status.state, reason, "the member's state changed");
        }
        for group in &status.groups {
            let Some(leader) = &group.leader else {
                continue;
            };
            if self.leaders.get(&group.group) == Some(leader) {
                continue;
            }
            let name = parse_id(leader)
                .and_then(|id| status.addresses.get(&id))
                .map_or("?", |address| &address.name);
            tracing::info!(group = group.group, term = group.term, leader, name, role = ?group.role, "a leader was elected");
            self.metrics.leader_changes.inc();
            self.leaders.insert(group.group, leader.clone());
        }
    }

    fn update_metrics(&self, status: &GroupsStatus) {
        let led = status
            .groups
            .iter()
            .filter(|group| group.role == quorate_wire::Role::Leader);
        for degradation in DEGRADATIONS {
            let has_it = i64::from(status.degradation == Some(degradation));
            let degraded = self
                .metrics
                .degraded
                .with_label_values(&[label(degradation)]);
            degraded.set(has_it);
        }
        let highest = |value: fn(&GroupStatus) -> u64| {
            let highest = status.groups.iter().map(value).max().unwrap_or(0);
            i64::try_from(highest).unwrap_or(i64::MAX)
        };
        self.metrics.term.set(highest(|group| group.term));
        let uncommitted = highest(|group| group.last.saturating_sub(group.commit));
        self.metrics.commit_lag.set(uncommitted);
        let unapplied = highest(|group| group.commit.saturating_sub(group.applied));
        self.metrics.apply_lag.set(unapplied);
        let mut lags: BTreeMap<&str, u64> = BTreeMap::new();
        for group in led {
            for member in &group.configuration.members {
                let lag = member
                    .match_index
                    .map_or(0, |matched| group.last.saturating_sub(matched));
                let worst = lags.entry(&member.name).or_default();
                *worst = lag.max(*worst);
            }
        }
        self.metrics.lag.reset();
        for (name, lag) in lags {
            self.metrics
                .lag
                .with_label_values(&[name])
                .set(i64::try_from(lag).unwrap_or(i64::MAX));
        }
    }
}

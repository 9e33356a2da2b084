//! The membership loop of a voter. It renews the ownership lease by reading the ring, proposes this member's join and leave,
//! and keeps the rules in sync. On the Raft leader it also evicts dead members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use quorate_group::{GroupAccess, GroupHandle};
use quorate_group_core::{FIRST_LEVEL, Reply, Request, Write};
use quorate_rate_limiter_core::ring::{
    Command, Machine, ProcessId, Ring, TAKEOVER_DELAY, read_ring, read_rules,
};
use quorate_wire::{GroupStatus, Role};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::voters::is_voter;
use super::{Peers, lock};
use crate::rule_store::RuleStore;

/// How often the ring is read.
pub(super) const RENEW_INTERVAL: Duration = Duration::from_millis(300);
/// The delay after a failed read. It is short because a new leader may be ready and the lease is running out.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The delay before reading back this member's own proposal.
const REREAD_DELAY: Duration = Duration::from_millis(5);
/// A stopping member that cannot read the ring for this long stops waiting to leave it.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// A non-voter that sent no request for this long counts as missing.
const NON_VOTER_TIMEOUT: Duration = Duration::from_millis(700);
/// A member that is missing for this long is evicted. If it returns sooner, it keeps its counters.
const EVICTION_DELAY: Duration = Duration::from_secs(3);

/// Since when each ring member has been missing, as the Raft leader sees it.
type Missing = BTreeMap<ProcessId, Duration>;

/// Runs the loop forever.
pub async fn run_voter(peers: Arc<Peers>, rule_store: Arc<RuleStore>, group: GroupHandle) {
    let (mut missing, mut last_read) = (Missing::new(), peers.now());
    loop {
        if !peers.has_joined()
            && let Some(status) = group.status()
        {
            // The stored Raft configuration gives the member count even when the ring cannot be read.
            peers.count_members(status.configuration.members.len());
        }
        let read_started = peers.now();
        let mut delay = RETRY_INTERVAL;
        if let Some((ring, rules)) = read(&group).await {
            let rules = rules.as_ref().map(|(version, text)| (*version, &text[..]));
            let level = group.status().map_or(FIRST_LEVEL, |status| status.level);
            let rules = block_in_place(|| rule_store.sync_with_group(rules, level));
            (delay, last_read) = (RENEW_INTERVAL, read_started);
            peers.on_ring(ring.clone(), Some(read_started));
            let own = peers.own_command(&ring);
            let status = group.status();
            let out = status.as_ref().filter(|_| peers.is_stable());
            let out = out.and_then(|status| removed_voter(&ring, status));
            let last_contact = lock(&peers.last_contact).clone();
            let gone = status
                .map(|it| expired_members(&ring, (&it, &last_contact), &mut missing, peers.now()));
            let gone = gone.into_iter().flatten();
            for command in own.into_iter().chain(rules).chain(gone).chain(out) {
                propose(&group, &command).await;
                delay = REREAD_DELAY;
            }
        } else {
            peers.check_leave_timeout(last_read);
        }
        tokio::select! {
            () = sleep(delay) => {}
            () = peers.must_read.notified() => {}
        }
    }
}

/// A linearizable read of the ring and the rules.
pub(super) async fn read(group: &GroupHandle) -> Option<(Ring, Option<(u64, Bytes)>)> {
    let Ok(Reply::Ready) = timeout(RENEW_INTERVAL, group.request(Request::Read)).await else {
        return None;
    };
    // A stalled disk must not block other tasks.
    block_in_place(|| {
        let view = group.view().ok()??;
        let ring = read_ring(&*view, group.id());
        let both = ring.and_then(|ring| Ok((ring, read_rules(&*view, group.id())?)));
        both.map_err(|error| group.read_failed(&error)).ok()
    })
}

/// Proposes a command and ignores the result. The next read shows the outcome.
pub(super) async fn propose(group: &GroupHandle, command: &Command) {
    let write = Write {
        session: None,
        command: Machine::encode(command),
    };
    let _ = timeout(RENEW_INTERVAL, group.request(Request::Write(write))).await;
}

impl Peers {
    /// Ends the wait to leave if the ring is unreadable: the other members are gone too, or this one was removed from the group.
    pub(super) fn check_leave_timeout(&self, last_read: Duration) {
        let is_late = self.leaving.is_cancelled() && last_read + LEAVE_TIMEOUT < self.now();
        if is_late && self.is_handover_done() && !self.may_be_next() {
            self.has_left.cancel();
        }
    }

    /// Whether the last change's handover has arrived. A member that left earlier would lose those counters.
    pub(super) fn is_stable(&self) -> bool {
        let (ownership, now) = (lock(&self.ownership), self.now());
        ownership.is_settled(now) && !ownership.changed_within(now, RETRY_INTERVAL)
    }

    /// Whether this member is still in a ring that others are leaving one by one.
    fn may_be_next(&self) -> bool {
        let ownership = lock(&self.ownership);
        let takes_part = ownership
            .ring()
            .is_some_and(|ring| ring.has(ownership.id()));
        takes_part && ownership.changed_within(self.now(), TAKEOVER_DELAY + 2 * RENEW_INTERVAL)
    }

    /// Whether the handover for the current ring is complete.
    fn is_handover_done(&self) -> bool {
        self.handed_over_version.load(Ordering::Relaxed) == self.ring().version
    }

    /// The command that this member needs: `Join` while it runs outside the ring, or `Leave` when it is stopping.
    pub(super) fn own_command(&self, ring: &Ring) -> Option<Command> {
        let id = self.id();
        if self.leaving.is_cancelled() {
            let is_last = ring.members.keys().all(|name| *name == id.name);
            if is_last || !ring.has(&id) && self.is_handover_done() {
                self.has_left.cancel();
            }
            let leaves = ring.has(&id) && !is_last;
            return leaves.then_some(Command::Leave(id));
        }
        // An evicted member gets its counters back when it rejoins, so its handover must finish first.
        let is_due = !self.has_joined() || self.is_handover_done();
        let joins = is_due && !ring.has(&id) && lock(&self.ownership).may_join(self.now());
        joins.then(|| Command::Join {
            replaces: ring.members.get(&id.name).copied(),
            id,
        })
    }
}

/// On the leader, `Leave` for a voter that was removed from the Raft group. Its pod is about to stop, so it must hand over now.
fn removed_voter(ring: &Ring, group: &GroupStatus) -> Option<Command> {
    let members = &group.configuration.members;
    let is_out = |id: &ProcessId| is_voter(&id.name) && members.iter().all(|it| it.name != id.name);
    let out = ring.ids().find(is_out);
    out.filter(|_| group.role == Role::Leader)
        .map(Command::Leave)
}

/// On the leader, `Leave` for each member that has been missing for `EVICTION_DELAY`.
fn expired_members(
    ring: &Ring,
    (group, last_contact): (&GroupStatus, &BTreeMap<ProcessId, Duration>),
    missing: &mut Missing,
    now: Duration,
) -> Vec<Command> {
    let is_there = |id: &ProcessId| {
        let mut members = group.configuration.members.iter();
        members.any(|member| member.name == id.name && member.caught_up != Some(false))
            || last_contact
                .get(id)
                .is_some_and(|then| now < *then + NON_VOTER_TIMEOUT)
    };
    let away = ring.ids().filter(|id| !is_there(id));
    let away = away.filter(|_| group.role == Role::Leader);
    *missing = away
        .map(|id| {
            let since = missing.get(&id).copied().unwrap_or(now);
            (id, since)
        })
        .collect();
    let late = missing
        .iter()
        .filter(|(_, since)| **since + EVICTION_DELAY <= now);
    late.map(|(id, _)| Command::Leave(id.clone())).collect()
}

#[cfg(test)]
mod tests {
    use quorate_wire::{ConfigurationStatus, ConfiguredMember, Suffrage};

    use super::*;

    fn member(name: &str, caught_up: bool) -> ConfiguredMember {
        ConfiguredMember {
            id: "0000000000000001".into(),
            name: name.into(),
            address: String::new(),
            suffrage: Suffrage::Voter,
            match_index: None,
            caught_up: Some(caught_up),
        }
    }

    #[test]
    fn only_the_leader_evicts_silent_members() {
        let members = [("a-0", 1), ("a-1", 2), ("a-2", 3)];
        let ring = Ring {
            version: 3,
            members: members.map(|(name, it)| (name.to_owned(), it)).into(),
        };
        let mut group = GroupStatus {
            group: 1,
            role: Role::Leader,
            term: 1,
            leader: None,
            last: 1,
            commit: 1,
            applied: 1,
            caught_up: true,
            level: 1,
            configuration: ConfigurationStatus {
                members: vec![
                    member("a-0", true),
                    member("a-1", false),
                    member("a-2", false),
                ],
                ..ConfigurationStatus::default()
            },
        };
        let mut missing = Missing::new();
        let (second, mut last_contact) = (Duration::from_secs(1), BTreeMap::new());
        assert_eq!(
            expired_members(&ring, (&group, &last_contact), &mut missing, second),
            []
        );
        // One is back in time.
        group.configuration.members[1].caught_up = Some(true);
        assert_eq!(
            expired_members(&ring, (&group, &last_contact), &mut missing, second * 2),
            []
        );
        group.configuration.members[1].caught_up = Some(false);
        let id = ProcessId {
            name: "a-2".into(),
            incarnation: 3,
        };
        let left = expired_members(
            &ring,
            (&group, &last_contact),
            &mut missing,
            second + EVICTION_DELAY,
        );
        assert_eq!(left, [Command::Leave(id)]);
        // A member that was removed from the Raft group leaves at once.
        assert_eq!(removed_voter(&ring, &group), None);
        group.configuration.members.pop();
        assert_eq!(removed_voter(&ring, &group).as_slice(), left);
        // A non-voter is present as long as it sends requests.
        let ring = Ring {
            version: 1,
            members: [("a-5".to_owned(), 1)].into(),
        };
        let id = ring.id("a-5").unwrap();
        assert_eq!(removed_voter(&ring, &group), None);
        last_contact.insert(id.clone(), second * 10);
        for (seconds, left) in [(10, vec![]), (13, vec![]), (16, vec![Command::Leave(id)])] {
            let now = second * seconds;
            assert_eq!(
                expired_members(&ring, (&group, &last_contact), &mut missing, now),
                left
            );
        }
        group.role = Role::Follower;
        assert_eq!(
            expired_members(&ring, (&group, &last_contact), &mut missing, second * 60),
            []
        );
    }
}

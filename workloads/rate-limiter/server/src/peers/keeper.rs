//! Keeps the ring: a member's right to decide rests on how late it read it. Sees to it that the member is in the ring, and,
//! beside the group's leader, that those who are gone are not. The same reads show the rules that all members go by.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_group::{GroupAccess, GroupHandle};
use quorate_group_core::{Reply, Request, Write};
use quorate_rate_limiter_core::ring::{Command, Id, LAPSE, Machine, Ring, read_ring, read_rules};
use quorate_wire::{GroupStatus, Role};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::{Peers, lock};
use crate::rulebook::Rulebook;

/// How often the ring is read.
const RENEW: Duration = Duration::from_millis(300);
/// And after a read that failed: another leader may be there, and leases run out.
const RETRY: Duration = Duration::from_millis(50);
/// After a change that this member proposed, which is to be seen.
const AT_ONCE: Duration = Duration::from_millis(5);
/// A member that is to stop and cannot read the ring for so long waits for no other one.
const GIVEN_UP: Duration = Duration::from_secs(1);
/// Whoever is back sooner keeps what is its own.
const AWAY: Duration = Duration::from_secs(3);

/// Since when members of the ring are not there, as the group's leader sees it.
type Missing = BTreeMap<Id, Duration>;

/// Goes on for ever.
pub async fn keep(peers: Arc<Peers>, rulebook: Arc<Rulebook>, group: GroupHandle) {
    let (mut missing, mut last_read) = (Missing::new(), peers.now());
    loop {
        if !peers.has_begun()
            && let Some(status) = group.status()
        {
            // Its disk tells that, also where no ring can be read.
            peers.count_members(status.configuration.members.len());
        }
        let asked = peers.now();
        let read = timeout(RENEW, group.request(Request::Read)).await;
        let ring = match read {
            // A disk that stands still holds up nobody's requests.
            Ok(Reply::Ready) => block_in_place(|| latest(&group, &rulebook)),
            _ => None,
        };
        let mut rest = RETRY;
        if let Some((ring, rules)) = ring {
            (rest, last_read) = (RENEW, asked);
            peers.learn(ring.clone(), Some(asked));
            let own = peers.wants(&ring);
            let status = group.status();
            let out = status.as_ref().filter(|_| peers.is_at_rest());
            let out = out.and_then(|status| taken_out(&ring, status));
            let gone = status.map(|status| gone(&ring, &status, &mut missing, peers.now()));
            let gone = gone.into_iter().flatten();
            for command in own.into_iter().chain(rules).chain(gone).chain(out) {
                let write = Write {
                    session: None,
                    command: Machine::encode(&command),
                };
                // What becomes of it is seen in the ring.
                let _ = timeout(RENEW, group.request(Request::Write(write))).await;
                rest = AT_ONCE;
            }
        } else if peers.leaves.is_cancelled()
            && last_read + GIVEN_UP < peers.now()
            && peers.has_followed()
            && !peers.may_be_next()
        {
            // The others are gone too, or this member is none of the group any more.
            peers.has_left.cancel();
        }
        tokio::select! {
            () = sleep(rest) => {}
            () = peers.must_read.notified() => {}
        }
    }
}

/// The ring; and the rules that the others should have, where these are not theirs yet.
fn latest(group: &GroupHandle, rulebook: &Rulebook) -> Option<(Ring, Option<Command>)> {
    let view = group.view().ok()??;
    let rules = read_rules(&*view, group.id()).map(|rules| {
        let rules = rules.as_ref().map(|(version, text)| (*version, &text[..]));
        rulebook.agree(rules).map(|set| Command::Rules {
            version: set.version,
            text: serde_json::to_string(&set).unwrap_or_default(),
        })
    });
    match rules.and_then(|rules| Ok((read_ring(&*view, group.id())?, rules))) {
        Ok(found) => Some(found),
        Err(error) => {
            group.damaged(error.to_string());
            None
        }
    }
}

impl Peers {
    /// Whether what was handed over at the last change has arrived: it would be lost with one who leaves before.
    fn is_at_rest(&self) -> bool {
        let (seat, now) = (lock(&self.seat), self.now());
        seat.is_settled(now) && !seat.changed_within(now, RETRY)
    }

    /// Whether it is still in a ring that others are leaving in turn.
    fn may_be_next(&self) -> bool {
        let seat = lock(&self.seat);
        let takes_part = seat.ring().is_some_and(|ring| ring.has(seat.id()));
        takes_part && seat.changed_within(self.now(), LAPSE + 2 * RENEW)
    }

    /// Whether all is handed over that is another's by the ring that it knows.
    fn has_followed(&self) -> bool {
        self.followed.load(Ordering::Relaxed) == self.ring().version
    }

    /// What this member would change of the ring: it takes part until it is told to stop.
    fn wants(&self, ring: &Ring) -> Option<Command> {
        let id = self.id();
        if self.leaves.is_cancelled() {
            let is_last = ring.members.keys().all(|name| *name == id.name);
            if is_last || !ring.has(&id) && self.has_followed() {
                self.has_left.cancel();
            }
            let leaves = ring.has(&id) && !is_last;
            return leaves.then_some(Command::Leave(id));
        }
        // Who was thrown out gets back what he hands over, so that must be there first.
        let is_due = !self.has_begun() || self.has_followed();
        let joins = is_due && !ring.has(&id) && lock(&self.seat).may_join(self.now());
        joins.then(|| Command::Join {
            replaces: ring.members.get(&id.name).copied(),
            id,
        })
    }
}

/// One who is none of the group any more, as its leader knows. His pod is about to end: he hands over now or never.
fn taken_out(ring: &Ring, group: &GroupStatus) -> Option<Command> {
    let members = &group.configuration.members;
    let is_out = |id: &Id| members.iter().all(|it| it.name != id.name);
    let out = ring.ids().find(is_out);
    out.filter(|_| group.role == Role::Leader)
        .map(Command::Leave)
}

/// Those who have been away for too long; only the leader knows of any.
fn gone(ring: &Ring, group: &GroupStatus, missing: &mut Missing, now: Duration) -> Vec<Command> {
    let is_there = |name: &str| {
        let mut members = group.configuration.members.iter();
        members.any(|member| member.name == name && member.caught_up != Some(false))
    };
    let away = ring.ids().filter(|id| !is_there(&id.name));
    let away = away.filter(|_| group.role == Role::Leader);
    *missing = away
        .map(|id| {
            let since = missing.get(&id).copied().unwrap_or(now);
            (id, since)
        })
        .collect();
    let late = missing.iter().filter(|(_, since)| **since + AWAY <= now);
    late.map(|(id, _)| Command::Leave(id.clone())).collect()
}

#[cfg(test)]
mod tests {
    use quorate_wire::{ConfigurationStatus, ConfiguredMember, Part};

    use super::*;

    fn member(name: &str, caught_up: bool) -> ConfiguredMember {
        ConfiguredMember {
            id: "0000000000000001".into(),
            name: name.into(),
            address: String::new(),
            part: Part::Voter,
            match_index: None,
            caught_up: Some(caught_up),
        }
    }

    #[test]
    fn who_is_silent_for_long_leaves_and_nobody_is_judged_by_a_follower() {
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
        let second = Duration::from_secs(1);
        assert_eq!(gone(&ring, &group, &mut missing, second), []);
        // One is back in time.
        group.configuration.members[1].caught_up = Some(true);
        assert_eq!(gone(&ring, &group, &mut missing, second * 2), []);
        group.configuration.members[1].caught_up = Some(false);
        let id = Id {
            name: "a-2".into(),
            incarnation: 3,
        };
        let left = gone(&ring, &group, &mut missing, second + AWAY);
        assert_eq!(left, [Command::Leave(id)]);
        // Who is none of the group any more is not waited for.
        assert_eq!(taken_out(&ring, &group), None);
        group.configuration.members.pop();
        assert_eq!(taken_out(&ring, &group).as_slice(), left);
        group.role = Role::Follower;
        assert_eq!(gone(&ring, &group, &mut missing, second * 60), []);
    }
}

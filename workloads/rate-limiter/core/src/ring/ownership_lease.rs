//! The ownership lease: a RateLimiter member may decide on its counters only for a short time after it last read the hash ring
//! (the member list) from Raft. [`crate::ring`] explains why owners never overlap.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::{ProcessId, Ring};
use crate::planted::planted;

/// How long a member may decide after it starts a read of the ring.
pub const OWNERSHIP_LEASE: Duration = Duration::from_millis(1500);
/// How long a new owner waits for the old one. It covers the lease on a clock that runs up to 5 % faster.
pub const TAKEOVER_DELAY: Duration = Duration::from_millis(1580);
const _: () = assert!(TAKEOVER_DELAY.as_millis() > OWNERSHIP_LEASE.as_millis() * 105 / 100);

/// A member's ownership lease and the rings that it saw recently. Times are on its own monotonic clock.
#[derive(Clone, Debug)]
pub struct OwnershipLease {
    id: ProcessId,
    takeover_delay: Duration,
    /// Consecutive ring versions, newest last, each with the time it was first seen.
    rings: VecDeque<(Arc<Ring>, Duration)>,
    /// When the latest successful read of the ring started.
    renewed_at: Duration,
    /// The ring version that each peer has acknowledged. It no longer decides by an earlier one.
    acked_versions: BTreeMap<ProcessId, u64>,
}

impl OwnershipLease {
    /// Creates the state of a member that has seen no ring.
    #[must_use]
    pub fn new(id: ProcessId) -> Self {
        Self {
            id,
            takeover_delay: if planted!(ShortTakeoverDelay) {
                OWNERSHIP_LEASE / 2
            } else {
                TAKEOVER_DELAY
            },
            rings: VecDeque::new(),
            renewed_at: Duration::ZERO,
            acked_versions: BTreeMap::new(),
        }
    }

    /// This member's id.
    #[must_use]
    pub fn id(&self) -> &ProcessId {
        &self.id
    }

    /// The newest ring that it has seen.
    #[must_use]
    pub fn ring(&self) -> Option<&Arc<Ring>> {
        self.rings.back().map(|(ring, _)| ring)
    }

    /// Whether the newest ring was first seen less than `time` ago.
    #[must_use]
    pub fn changed_within(&self, now: Duration, time: Duration) -> bool {
        let newest = self.rings.back();
        newest.is_some_and(|(_, since)| now < *since + time)
    }

    /// Whether `on_ring` would use this ring. A first or unchanged ring counts only if it was read from the Raft group.
    #[must_use]
    pub fn is_update(&self, ring: &Ring, is_of_group: bool) -> bool {
        match self.ring().map(|own| own.version.cmp(&ring.version)) {
            Some(Ordering::Greater) => false,
            Some(Ordering::Less) => true,
            Some(Ordering::Equal) | None => is_of_group,
        }
    }

    /// Applies a ring. A linearizable read that began at `read_started` renews the lease; a ring from a peer (`None`) does not.
    pub fn on_ring(&mut self, ring: Ring, read_started: Option<Duration>, now: Duration) {
        if !self.is_update(&ring, read_started.is_some()) {
            return;
        }
        let known = self.ring().map(|ring| ring.version);
        let from = match read_started {
            Some(_) if planted!(LeaseStartsAtResponse) => now,
            Some(read_started) => read_started,
            None => self.renewed_at,
        };
        self.renewed_at = self.renewed_at.max(from);
        if known != Some(ring.version) {
            // Under a missed version, any counter may have had another owner.
            if known != ring.version.checked_sub(1) {
                self.rings.clear();
            }
            self.rings.push_back((Arc::new(ring), now));
        }
        while let Some((_, since)) = self.rings.get(1)
            && *since + self.takeover_delay <= now
        {
            self.rings.pop_front();
        }
        assert!(
            self.rings
                .iter()
                .is_sorted_by(|(old, _), (new, _)| old.version + 1 == new.version),
            "the rings that name the previous owners have no gap"
        );
        let (rings, newest) = (&self.rings, self.ring().map(|ring| ring.version));
        let is_known = |id: &ProcessId| rings.iter().any(|(ring, _)| ring.has(id));
        let others = std::mem::take(&mut self.acked_versions).into_iter();
        let others = others.filter(|(id, version)| Some(*version) > newest || is_known(id));
        self.acked_versions = others.collect();
    }

    /// Records that a peer now decides by `version` or later. The counters that it handed over have already arrived.
    pub fn on_ring_ack(&mut self, id: ProcessId, version: u64) {
        let known = self.acked_versions.entry(id).or_default();
        *known = version.max(*known);
    }

    /// Whether this member serves requests for this ring version. On a mismatch, both sides first move to the newer ring.
    #[must_use]
    pub fn is_at_version(&self, version: u64) -> bool {
        let own = self.ring().map(|ring| ring.version);
        if planted!(IgnoresRingVersion) {
            return own.is_some();
        }
        own == Some(version)
    }

    /// Whether this member may now decide on the counters of a shard key.
    #[must_use]
    pub fn may_decide(&self, shard_key: u64, now: Duration) -> bool {
        let Some(ring) = self.ring() else {
            return false;
        };
        let is_owner = ring.has(&self.id) && ring.owner(shard_key) == Some(&self.id.name);
        let has_stopped = |ring: &Ring, version| {
            let owner = ring.owner(shard_key).and_then(|name| ring.id(name));
            owner.is_none_or(|id| self.has_acked(&id, version))
        };
        is_owner
            && now < self.renewed_at + OWNERSHIP_LEASE
            && self.old_owners_stopped(now, has_stopped)
    }

    /// Like `may_decide`, but the lease must also last until `until`.
    #[must_use]
    pub fn may_decide_until(&self, shard_key: u64, now: Duration, until: Duration) -> bool {
        self.may_decide(shard_key, now) && until < self.renewed_at + OWNERSHIP_LEASE
    }

    /// Whether this member is in the ring, holds the lease, and has no takeover in progress.
    #[must_use]
    pub fn is_settled(&self, now: Duration) -> bool {
        let takes_part = self.ring().is_some_and(|ring| ring.has(&self.id));
        let have_stopped = |ring: &Ring, version| self.all_acked(ring, version);
        takes_part
            && now < self.renewed_at + OWNERSHIP_LEASE
            && self.old_owners_stopped(now, have_stopped)
    }

    /// Whether to propose a join now. A new member of a running cluster first observes the ring until it knows every possible
    /// old owner, so that its join causes no pause. A restarted member joins at once, since its predecessor has stopped.
    #[must_use]
    pub fn may_join(&self, now: Duration) -> bool {
        let knows_all = |(ring, since): &(Arc<Ring>, Duration)| {
            let is_back = ring.members.contains_key(&self.id.name);
            is_back || ring.has_only_grown() || *since + self.takeover_delay <= now
        };
        self.rings.front().is_some_and(knows_all)
    }

    /// Whether a member has acknowledged `version` and handed its counters over. An acknowledgement of a ring newer than ours
    /// does not count: those counters went to that ring's owners.
    fn has_acked(&self, id: &ProcessId, version: u64) -> bool {
        let newest = self.ring().map_or(0, |ring| ring.version);
        let acked = self.acked_versions.get(id);
        *id == self.id || acked.is_some_and(|acked| (version..=newest).contains(acked))
    }

    fn all_acked(&self, ring: &Ring, version: u64) -> bool {
        let mut ids = ring.ids();
        ids.all(|id| self.has_acked(&id, version))
    }

    /// Whether no member still decides by an older ring: for each, the takeover delay has passed or `have_stopped` holds.
    fn old_owners_stopped(&self, now: Duration, have_stopped: impl Fn(&Ring, u64) -> bool) -> bool {
        if planted!(NoTakeoverDelay) {
            return true;
        }
        let mut next: Option<Duration> = None;
        for (ring, since) in self.rings.iter().rev() {
            match next {
                Some(next) if next + self.takeover_delay <= now => return true,
                Some(_) if !have_stopped(ring, ring.version + 1) => return false,
                _ => next = Some(*since),
            }
        }
        // Rings before the first one seen are unknown. But if no member ever left, they had no other members.
        self.rings.front().is_some_and(|(first, since)| {
            let all_follow = || first.has_only_grown() && self.all_acked(first, first.version);
            *since + self.takeover_delay <= now || all_follow()
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::strategy::ValueTree;

    use super::super::Command;
    use super::*;

    const MEMBERS: usize = 3;
    const ROOTS: u64 = 8;

    #[derive(Clone, Debug)]
    enum Event {
        /// Milliseconds pass.
        Pass(u64),
        /// A member starts a read of the ring, or completes it with the current ring or the one at the start.
        Read(usize, bool),
        /// A join or leave is committed.
        Join(usize),
        Leave(usize),
        /// The member restarts as a new incarnation.
        Restart(usize),
        /// One member acknowledges its ring version to another, or sends it the ring.
        Exchange(usize, usize),
        Show(usize, usize),
    }

    /// A member in a model with one true time, in microseconds.
    struct Member {
        lease: OwnershipLease,
        /// How fast its clock runs ahead, in percent.
        fast: u64,
        /// The true time of its start.
        began: u64,
        /// The start time of a read in progress, and the ring at that time.
        reading: Option<(Duration, Ring)>,
    }

    impl Member {
        fn now(&self, time: u64) -> Duration {
            Duration::from_micros((time - self.began) * (100 + self.fast) / 100)
        }
    }

    fn member(number: usize, incarnation: u64, began: u64, takeover_delay: Duration) -> Member {
        let name = format!("a-{number}");
        let mut lease = OwnershipLease::new(ProcessId { name, incarnation });
        lease.takeover_delay = takeover_delay;
        Member {
            lease,
            fast: [0, 5, 2][number],
            began,
            reading: None,
        }
    }

    fn events() -> impl Strategy<Value = Vec<Event>> {
        let event = prop_oneof![
            6 => (1_u64..250).prop_map(Event::Pass),
            9 => (0..MEMBERS, any::<bool>()).prop_map(|(it, late)| Event::Read(it, late)),
            3 => (0..MEMBERS).prop_map(Event::Join),
            1 => (0..MEMBERS).prop_map(Event::Leave),
            1 => (0..MEMBERS).prop_map(Event::Restart),
            9 => (0..MEMBERS, 0..MEMBERS).prop_map(|(from, to)| Event::Exchange(from, to)),
            3 => (0..MEMBERS, 0..MEMBERS).prop_map(|(from, to)| Event::Show(from, to)),
        ];
        prop::collection::vec(event, 1..600)
    }

    /// Returns whether two members ever own one shard key at once, and how often exactly one did.
    fn run(events: &[Event], takeover_delay: Duration) -> (bool, usize) {
        let (mut time, mut ring) = (0, Ring::default());
        let mut members: Vec<_> = (0..MEMBERS)
            .map(|it| member(it, 1, 0, takeover_delay))
            .collect();
        let (mut incarnations, mut decided) = (1, 0);
        for event in events {
            match event {
                Event::Pass(milliseconds) => time += milliseconds * 1000,
                Event::Read(number, is_late) => {
                    let member = &mut members[*number];
                    let now = member.now(time);
                    match member.reading.take() {
                        Some((read_started, _)) if *is_late => {
                            member.lease.on_ring(ring.clone(), Some(read_started), now);
                        }
                        Some((read_started, then)) => {
                            member.lease.on_ring(then, Some(read_started), now)
                        }
                        None => member.reading = Some((now, ring.clone())),
                    }
                }
                Event::Join(number) => {
                    let id = members[*number].lease.id().clone();
                    let replaces = ring.members.get(&id.name).copied();
                    ring.apply(Command::Join { id, replaces });
                }
                Event::Leave(number) => {
                    let id = members[*number].lease.id().clone();
                    ring.apply(Command::Leave(id));
                }
                Event::Restart(number) => {
                    incarnations += 1;
                    members[*number] = member(*number, incarnations, time, takeover_delay);
                }
                Event::Exchange(from, to) => {
                    let lease = &members[*from].lease;
                    if let Some(version) = lease.ring().map(|ring| ring.version) {
                        let id = lease.id().clone();
                        members[*to].lease.on_ring_ack(id, version);
                    }
                }
                Event::Show(from, to) => {
                    let (shown, to) = (members[*from].lease.ring().cloned(), &mut members[*to]);
                    if let Some(ring) = shown {
                        let now = to.now(time);
                        to.lease.on_ring((*ring).clone(), None, now);
                    }
                }
            }
            for shard_key in 0..ROOTS {
                let deciding = members
                    .iter()
                    .filter(|it| it.lease.may_decide(shard_key, it.now(time)));
                match deciding.count() {
                    0 => {}
                    1 => decided += 1,
                    _ => return (true, decided),
                }
            }
        }
        (false, decided)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn no_two_members_decide_on_one_counter(events in events()) {
            prop_assert!(!run(&events, TAKEOVER_DELAY).0);
        }
    }

    /// Checks that the model catches the bug it is meant to catch, and that members do decide in it.
    #[test]
    fn test_detects_a_short_takeover_delay() {
        let mut runner = proptest::test_runner::TestRunner::deterministic();
        let (mut found, mut decided) = (0, 0);
        for _ in 0..2000 {
            let events = events().new_tree(&mut runner).unwrap().current();
            found += usize::from(run(&events, OWNERSHIP_LEASE / 2).0);
            decided += run(&events, TAKEOVER_DELAY).1;
            if found > 0 && decided > 10_000 {
                return;
            }
        }
        panic!("{found}, {decided}");
    }
}

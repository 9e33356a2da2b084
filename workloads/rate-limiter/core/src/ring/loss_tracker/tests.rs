//! Tests of how the RateLimiter tracks counters that may have lost usage ("in doubt"). All members see each membership change at
//! the same time.

use super::*;
use crate::ring::Command;
use crate::test_network::op;
use crate::{Algorithm, Counters, DecisionMode, Unit};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct World {
    ring: Ring,
    members: BTreeMap<String, LossTracker>,
    now: Duration,
}

/// Completion notices in flight, with recipient and ring version.
type Sent = Vec<(String, u64, HandoverComplete)>;

impl World {
    fn of_three() -> Self {
        let mut world = Self::default();
        for name in ["a", "b", "c"] {
            // The first ring has no earlier owner, so its notices are not delivered.
            world.start(name);
            world.acknowledge_to(name);
        }
        world
    }

    fn change(&mut self, commands: Vec<Command>) -> Sent {
        let (before, mut sent) = (self.ring.clone(), Sent::new());
        assert!(commands.into_iter().all(|it| self.ring.apply(it)));
        for tracker in self.members.values_mut() {
            tracker.on_ring(&before, &self.ring, self.now);
            let change = RingChange::new(&tracker.id, &before, &self.ring);
            let given = tracker.completion_notices(&change, self.now).into_iter();
            sent.extend(given.map(|(recipient, it)| (recipient, self.ring.version, it)));
        }
        sent
    }

    fn start(&mut self, name: &str) -> Sent {
        let id = ProcessId {
            name: name.into(),
            incarnation: self.ring.version + 1,
        };
        self.members
            .insert(name.into(), LossTracker::new(id.clone()));
        let replaces = self.ring.members.get(name).copied();
        self.change(vec![Command::Join { id, replaces }])
    }

    fn leave(&mut self, name: &str) -> Sent {
        let sent = self.change(vec![Command::Leave(self.ring.id(name).unwrap())]);
        self.members.remove(name);
        sent
    }

    fn arrive(&mut self, sent: Sent) {
        for (recipient, version, completion) in sent {
            if let Some(tracker) = self.members.get_mut(&recipient) {
                tracker.on_completion_notice(version, &completion, self.now);
            }
        }
    }

    fn acknowledge_to(&mut self, name: &str) {
        let tracker = self.members.get_mut(name).unwrap();
        for peer in self.ring.ids() {
            tracker.on_ring_ack(&peer);
        }
    }

    fn restart(&mut self, name: &str) {
        let sent = self.leave(name);
        self.arrive(sent);
        let sent = self.start(name);
        self.arrive(sent);
    }

    fn own(&self, name: &str) -> Vec<u64> {
        let roots = 0..100;
        roots.filter(|it| self.ring.owns(name, *it)).collect()
    }

    fn doubted(&self, unit: Unit) -> Vec<u64> {
        let quota = Quota::new(Algorithm::SlidingLog, 1, unit);
        let doubts = |shard_key: &u64| {
            let tracker = &self.members[self.ring.owner(*shard_key).unwrap()];
            tracker
                .in_doubt_for((0, *shard_key), &quota, self.now)
                .is_some()
        };
        (0..100).filter(doubts).collect()
    }

    /// The number of members whose gossip counters are in doubt.
    fn gossip_in_doubt(&self) -> usize {
        let quota = Quota::new(Algorithm::SlidingLog, 1, Unit::Hour);
        let doubts =
            |tracker: &&LossTracker| tracker.in_doubt_for((1, 0), &quota, self.now).is_some();
        self.members.values().filter(doubts).count()
    }
}

#[test]
fn first_start_and_graceful_restart_lose_nothing() {
    let mut world = World::of_three();
    for name in ["a", "b", "c", "a"] {
        assert!(world.doubted(Unit::Hour).is_empty());
        assert_eq!(world.gossip_in_doubt(), 0);
        world.restart(name);
    }
}

#[test]
fn first_scale_out_doubts_counters_while_their_handover_may_arrive() {
    for arrives in [true, false] {
        let mut world = World::of_three();
        world.start("d");
        assert!(!world.own("d").is_empty());
        world.now += TAKEOVER_DELAY;
        assert_eq!(world.doubted(Unit::Second), world.own("d"));
        assert_eq!(world.doubted(Unit::Day), world.own("d"));
        if arrives {
            world.acknowledge_to("d");
        } else {
            world.now += HANDOVER_CONNECT_TIMEOUT;
        }
        assert!(world.doubted(Unit::Hour).is_empty());
    }
}

#[test]
fn crashed_owners_counters_are_in_doubt_for_one_window() {
    let mut world = World::of_three();
    let own = world.own("b");
    let sent = world.start("b");
    world.arrive(sent);
    assert_eq!(world.doubted(Unit::Second), own);
    assert_eq!(world.gossip_in_doubt(), 0);
    world.now += MINUTE;
    world.restart("b");
    world.restart("c");
    assert_eq!(world.doubted(Unit::Minute), own);
    world.now += TAKEOVER_DELAY;
    assert!(world.doubted(Unit::Minute).is_empty() && world.doubted(Unit::Day).is_empty());
    assert_eq!(world.doubted(Unit::Hour), own);
    world.now += 59 * MINUTE;
    assert!(world.doubted(Unit::Hour).is_empty());
}

#[test]
fn late_completion_notice_ends_doubt_unless_the_ring_changed() {
    for changes in [false, true] {
        let mut world = World::of_three();
        let (own, late) = (world.own("b"), world.leave("b"));
        assert_eq!(world.doubted(Unit::Hour), own);
        if changes {
            let sent = world.start("b");
            world.arrive(sent);
        }
        world.arrive(late);
        assert_eq!(world.doubted(Unit::Hour).is_empty(), !changes);
    }
}

#[test]
fn missed_ring_version_keeps_slots_that_cannot_have_moved() {
    let mut world = World::of_three();
    let kept = world.own("a");
    let leave = |name| Command::Leave(world.ring.id(name).unwrap());
    let sent = world.change(vec![leave("b"), leave("c")]);
    world.arrive(sent);
    assert_eq!(world.doubted(Unit::Hour).len(), 100 - kept.len());
    let id = ProcessId {
        name: "d".into(),
        incarnation: 9,
    };
    let (leave, replaces) = (Command::Leave(id.clone()), None);
    world.change(vec![Command::Join { id, replaces }, leave]);
    assert_eq!(world.doubted(Unit::Hour).len(), 100);
}

#[test]
fn gossip_counters_are_in_doubt_after_all_members_crash() {
    let mut world = World::of_three();
    world.members.clear();
    for name in ["a", "b", "c"] {
        let sent = world.start(name);
        world.arrive(sent);
    }
    assert_eq!(world.gossip_in_doubt(), 3);
}

#[test]
fn on_partition_applies_while_in_doubt() {
    let mut world = World::of_three();
    let shard_key = world.own("b")[0];
    world.start("b");
    for (on_partition, algorithm, limit, expected) in [
        (OnPartition::Deny, Algorithm::SlidingLog, 10, [0, 0]),
        (OnPartition::Allow, Algorithm::SlidingLog, 10, [10, 0]),
        (OnPartition::Local, Algorithm::SlidingLog, 10, [4, 0]),
        (OnPartition::Local, Algorithm::SlidingLog, 2, [2, 0]),
        // The bucket refills at the full rate.
        (OnPartition::Local, Algorithm::TokenBucket, 10, [4, 3]),
    ] {
        let ops = [CounterOp {
            key: 4,
            shard_key,
            on_partition,
            ..op(algorithm, limit, 60, 1)
        }];
        let mut counters = Counters::new(99);
        let allowed = [1, 19].map(|seconds| {
            let mut decide = || {
                let (now, time) = (Duration::from_secs(seconds), seconds * 1_000_000);
                let decide = |it: &[CounterOp]| counters.decide(it, DecisionMode::Decide, time);
                world.members["b"].decide(&ops, 3, now, decide)
            };
            (0..20).filter(|_| decide().is_allowed).count()
        });
        assert_eq!(allowed, expected, "{on_partition:?}, {algorithm:?}");
    }
}

/// What a joining member hears from an earlier owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sender {
    Silent,
    /// It acknowledges the ring, but could not send all counters.
    Incomplete,
    /// Its notice is for an earlier ring.
    Stale,
    /// It has sent all that it has, but it has just restarted empty.
    Restarted,
    Complete,
}

#[test]
fn in_every_ring_of_up_to_five_a_counter_is_trusted_only_after_a_complete_handover() {
    use Sender::*;
    const STATES: [Sender; 5] = [Silent, Incomplete, Stale, Restarted, Complete];
    const USED_SLOTS: u16 = 32;
    let ring = |members: u32| Ring {
        version: 10 + u64::from(members),
        members: (0..members).map(|at| (at.to_string(), 1)).collect(),
    };
    let (now, quota) = (
        MINUTE * 120,
        Quota::new(Algorithm::SlidingLog, 1, Unit::Minute),
    );
    for size in 1..=4 {
        let (before, after) = (ring(size), ring(size + 1));
        let joining = after.id(&size.to_string()).unwrap();
        for number in 0..STATES.len().pow(size) {
            let state = |at| STATES[number / STATES.len().pow(at) % STATES.len()];
            let group: Vec<_> = (0..size).map(state).collect();
            let mut tracker = LossTracker::with_slots(joining.clone(), USED_SLOTS);
            tracker.on_ring(&before, &after, now);
            for (id, state) in before.ids().zip(&group) {
                let mut sender = LossTracker::with_slots(id.clone(), USED_SLOTS);
                let started = if *state == Restarted {
                    now
                } else {
                    Duration::ZERO
                };
                sender.on_ring(&Ring::default(), &before, started);
                sender.on_ring(&before, &after, now);
                let notices =
                    sender.completion_notices(&RingChange::new(&id, &before, &after), now);
                let (version, notice) = match state {
                    Silent => continue,
                    Incomplete => (after.version, &HandoverComplete::default()),
                    Stale => (before.version, &notices[&joining.name]),
                    Restarted | Complete => (after.version, &notices[&joining.name]),
                };
                tracker.on_completion_notice(version, notice, now);
                tracker.on_ring_ack(&id);
            }
            let is_trusted = |counter| tracker.in_doubt_for(counter, &quota, now).is_none();
            let moved = (0..USED_SLOTS.into()).filter(|it| after.owns(&joining.name, *it));
            assert!(moved.clone().count() > 0);
            for slot in moved {
                let sender: usize = before.owner(slot).unwrap().parse().unwrap();
                assert_eq!(
                    is_trusted((0, slot)),
                    group[sender] == Complete,
                    "{group:?}"
                );
            }
            let is_complete = group.iter().all(|it| *it == Complete);
            assert_eq!(is_trusted((1, 0)), is_complete, "gossip from {group:?}");
        }
    }
}

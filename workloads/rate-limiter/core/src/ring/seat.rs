//! One member's right to decide: see the ring's module for why no two have it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::{Id, Ring};
use crate::planted::planted;

/// For how long a member decides after it asked for the ring.
pub const LEASE: Duration = Duration::from_millis(1500);
/// How long who gets a counter leaves it to the one before, on a clock that runs up to 5 % faster than that one's.
pub const LAPSE: Duration = Duration::from_millis(1580);

/// The rings that a member has seen of late. Times are its own, since it began.
#[derive(Clone, Debug)]
pub struct Seat {
    id: Id,
    lapse: Duration,
    /// The newest last, each with when it was seen first; no version between them was missed.
    rings: VecDeque<(Arc<Ring>, Duration)>,
    /// When it asked for the newest, at the latest.
    asked: Duration,
    /// The versions that others have said they go by, and by no earlier one any more.
    others: BTreeMap<Id, u64>,
}

impl Seat {
    /// Of a process that has seen nothing.
    #[must_use]
    pub fn new(id: Id) -> Self {
        Self {
            id,
            lapse: if planted!(WaitsTooShort) {
                LEASE / 2
            } else {
                LAPSE
            },
            rings: VecDeque::new(),
            asked: Duration::ZERO,
            others: BTreeMap::new(),
        }
    }

    /// Who it is.
    #[must_use]
    pub fn id(&self) -> &Id {
        &self.id
    }

    /// The newest ring that it has seen.
    #[must_use]
    pub fn ring(&self) -> Option<&Arc<Ring>> {
        self.rings.back().map(|(ring, _)| ring)
    }

    /// Whether it saw another ring first so long ago at most.
    #[must_use]
    pub fn changed_within(&self, now: Duration, time: Duration) -> bool {
        let newest = self.rings.back();
        newest.is_some_and(|(_, since)| now < *since + time)
    }

    /// Whether a ring tells it anything new; that there is still no other one only the group does.
    #[must_use]
    pub fn can_learn(&self, ring: &Ring, is_of_group: bool) -> bool {
        match self.ring().map(|own| own.version.cmp(&ring.version)) {
            Some(Ordering::Greater) => false,
            Some(Ordering::Less) => true,
            Some(Ordering::Equal) | None => is_of_group,
        }
    }

    /// Takes in what a linearizable read of the group showed that began at `asked`; or, without that, what another member goes
    /// by, which makes the right to decide no longer.
    pub fn learn(&mut self, ring: Ring, asked: Option<Duration>, now: Duration) {
        if !self.can_learn(&ring, asked.is_some()) {
            return;
        }
        let known = self.ring().map(|ring| ring.version);
        let from = match asked {
            Some(_) if planted!(DecidesFromReceipt) => now,
            Some(asked) => asked,
            None => self.asked,
        };
        self.asked = self.asked.max(from);
        if known != Some(ring.version) {
            // Somebody else may have had anything under a version that was missed.
            if known != ring.version.checked_sub(1) {
                self.rings.clear();
            }
            self.rings.push_back((Arc::new(ring), now));
        }
        while let Some((_, since)) = self.rings.get(1)
            && *since + self.lapse <= now
        {
            self.rings.pop_front();
        }
        let (rings, newest) = (&self.rings, self.ring().map(|ring| ring.version));
        let is_known = |id: &Id| rings.iter().any(|(ring, _)| ring.has(id));
        let others = std::mem::take(&mut self.others).into_iter();
        let others = others.filter(|(id, version)| Some(*version) > newest || is_known(id));
        self.others = others.collect();
    }

    /// Another process decides by this version of the ring from now on, or by a later one. What it had by an earlier one has
    /// come before.
    pub fn hear(&mut self, id: Id, version: u64) {
        let known = self.others.entry(id).or_default();
        *known = version.max(*known);
    }

    /// Whether it answers who names this version of the ring. Any other one must learn first which of both is newer.
    #[must_use]
    pub fn goes_by(&self, version: u64) -> bool {
        let own = self.ring().map(|ring| ring.version);
        own == Some(version) || own.is_some() && planted!(AnswersByAnyRing)
    }

    /// Whether it may decide on the counters of a root.
    #[must_use]
    pub fn decides(&self, root: u64, now: Duration) -> bool {
        let Some(ring) = self.ring() else {
            return false;
        };
        let is_owner = ring.has(&self.id) && ring.owner(root) == Some(&self.id.name);
        let has_stopped = |ring: &Ring, version| {
            let owner = ring.owner(root).and_then(|name| ring.id(name));
            owner.is_none_or(|id| self.follows(&id, version))
        };
        is_owner && now < self.asked + LEASE && self.is_over(now, has_stopped)
    }

    /// The same, if it may do so until then whatever happens.
    #[must_use]
    pub fn decides_until(&self, root: u64, now: Duration, until: Duration) -> bool {
        self.decides(root, now) && until < self.asked + LEASE
    }

    /// Whether it takes part, and nothing changes hands.
    #[must_use]
    pub fn is_settled(&self, now: Duration) -> bool {
        let takes_part = self.ring().is_some_and(|ring| ring.has(&self.id));
        let have_stopped = |ring: &Ring, version| self.all_follow(ring, version);
        takes_part && now < self.asked + LEASE && self.is_over(now, have_stopped)
    }

    /// Whether to take part now. Who is new to others that decide looks on until it knows all who may, so that they need not stop
    /// for it; whoever was there before it under its name decides no more.
    #[must_use]
    pub fn may_join(&self, now: Duration) -> bool {
        let knows_all = |(ring, since): &(Arc<Ring>, Duration)| {
            let is_back = ring.members.contains_key(&self.id.name);
            is_back || ring.is_first() || *since + self.lapse <= now
        };
        self.rings.front().is_some_and(knows_all)
    }

    /// Whether a process decides by no ring before this version, and has handed over what it had. Whoever goes by a ring that
    /// is newer than this member's gave it to the owners by that one.
    fn follows(&self, id: &Id, version: u64) -> bool {
        let newest = self.ring().map_or(0, |ring| ring.version);
        let heard = self.others.get(id);
        *id == self.id || heard.is_some_and(|heard| (version..=newest).contains(heard))
    }

    fn all_follow(&self, ring: &Ring, version: u64) -> bool {
        let mut ids = ring.ids();
        ids.all(|id| self.follows(&id, version))
    }

    /// Whether nobody decides by a ring before the newest: where that may not have lapsed yet, those have stopped who did.
    fn is_over(&self, now: Duration, have_stopped: impl Fn(&Ring, u64) -> bool) -> bool {
        if planted!(BeginsAtOnce) {
            return true;
        }
        let mut next: Option<Duration> = None;
        for (ring, since) in self.rings.iter().rev() {
            match next {
                Some(next) if next + self.lapse <= now => return true,
                Some(_) if !have_stopped(ring, ring.version + 1) => return false,
                _ => next = Some(*since),
            }
        }
        // Of what was before the first this much is known: if nobody has ever left, nobody else was there.
        self.rings.front().is_some_and(|(first, since)| {
            let all_follow = || first.is_first() && self.all_follow(first, first.version);
            *since + self.lapse <= now || all_follow()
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
        /// A member begins to read the ring, or gets the answer: what there is now, or what there was when it asked.
        Read(usize, bool),
        /// It joins or leaves, by whomever that was proposed.
        Join(usize),
        Leave(usize),
        /// It is another process from now on.
        Restart(usize),
        /// It tells another by which ring it goes, or shows it.
        Tell(usize, usize),
        Show(usize, usize),
    }

    /// What a member is in a world with one true time, in microseconds.
    struct Member {
        seat: Seat,
        /// Its clock runs so many percent fast.
        fast: u64,
        /// The true time of its start.
        began: u64,
        /// Since when it reads, and what there was then.
        reading: Option<(Duration, Ring)>,
    }

    impl Member {
        fn now(&self, time: u64) -> Duration {
            Duration::from_micros((time - self.began) * (100 + self.fast) / 100)
        }
    }

    fn member(number: usize, incarnation: u64, began: u64, lapse: Duration) -> Member {
        let name = format!("a-{number}");
        let mut seat = Seat::new(Id { name, incarnation });
        seat.lapse = lapse;
        Member {
            seat,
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
            9 => (0..MEMBERS, 0..MEMBERS).prop_map(|(from, to)| Event::Tell(from, to)),
            3 => (0..MEMBERS, 0..MEMBERS).prop_map(|(from, to)| Event::Show(from, to)),
        ];
        prop::collection::vec(event, 1..600)
    }

    /// Whether two members ever decide on one root at a time, and how often one did.
    fn run(events: &[Event], lapse: Duration) -> (bool, usize) {
        let (mut time, mut ring) = (0, Ring::default());
        let mut members: Vec<_> = (0..MEMBERS).map(|it| member(it, 1, 0, lapse)).collect();
        let (mut incarnations, mut decided) = (1, 0);
        for event in events {
            match event {
                Event::Pass(milliseconds) => time += milliseconds * 1000,
                Event::Read(number, is_late) => {
                    let member = &mut members[*number];
                    let now = member.now(time);
                    match member.reading.take() {
                        Some((asked, _)) if *is_late => {
                            member.seat.learn(ring.clone(), Some(asked), now);
                        }
                        Some((asked, then)) => member.seat.learn(then, Some(asked), now),
                        None => member.reading = Some((now, ring.clone())),
                    }
                }
                Event::Join(number) => {
                    let id = members[*number].seat.id().clone();
                    let replaces = ring.members.get(&id.name).copied();
                    ring.apply(Command::Join { id, replaces });
                }
                Event::Leave(number) => {
                    let id = members[*number].seat.id().clone();
                    ring.apply(Command::Leave(id));
                }
                Event::Restart(number) => {
                    incarnations += 1;
                    members[*number] = member(*number, incarnations, time, lapse);
                }
                Event::Tell(from, to) => {
                    let seat = &members[*from].seat;
                    if let Some(version) = seat.ring().map(|ring| ring.version) {
                        let id = seat.id().clone();
                        members[*to].seat.hear(id, version);
                    }
                }
                Event::Show(from, to) => {
                    let (shown, to) = (members[*from].seat.ring().cloned(), &mut members[*to]);
                    if let Some(ring) = shown {
                        let now = to.now(time);
                        to.seat.learn((*ring).clone(), None, now);
                    }
                }
            }
            for root in 0..ROOTS {
                let deciding = members
                    .iter()
                    .filter(|it| it.seat.decides(root, it.now(time)));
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
            prop_assert!(!run(&events, LAPSE).0);
        }
    }

    /// The same world sees the mistake that it is there to see, and members do decide in it.
    #[test]
    fn who_does_not_wait_for_the_one_before_is_found_out() {
        let mut runner = proptest::test_runner::TestRunner::deterministic();
        let (mut found, mut decided) = (0, 0);
        for _ in 0..2000 {
            let events = events().new_tree(&mut runner).unwrap().current();
            found += usize::from(run(&events, LEASE / 2).0);
            decided += run(&events, LAPSE).1;
            if found > 0 && decided > 10_000 {
                return;
            }
        }
        panic!("{found}, {decided}");
    }
}

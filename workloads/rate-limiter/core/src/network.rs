//! A test network that loses, delays and duplicates messages.

use proptest::prelude::*;

use crate::{Act, Algorithm, Claim, Micros, OnPartition, Quota, Sharing, Unit, Window};

/// How one message is delivered.
#[derive(Clone, Copy, Debug)]
pub struct Fate {
    delay: Micros,
    is_lost: bool,
    is_twice: bool,
}

/// The messages in flight.
#[derive(Debug)]
pub struct Network<M> {
    fates: Vec<Fate>,
    sent: usize,
    under_way: Vec<(Micros, usize, M)>,
}

/// Deliveries with loss, long delays and duplicates.
pub fn bad() -> impl Strategy<Value = Vec<Fate>> {
    let delay = prop_oneof![6 => 0_u64..30_000, 2 => 0_u64..2_500_000];
    let fate = (delay, 0..8, 0..8).prop_map(|(delay, lost, twice)| Fate {
        delay,
        is_lost: lost == 0,
        is_twice: twice == 0,
    });
    prop::collection::vec(fate, 1..50)
}

/// Deliveries with a short fixed delay and no faults.
pub fn calm() -> Vec<Fate> {
    vec![Fate {
        delay: 5_000,
        is_lost: false,
        is_twice: false,
    }]
}

impl<M: Clone> Network<M> {
    /// Applies `deliveries` to messages in rotation.
    pub fn new(fates: Vec<Fate>) -> Self {
        Self {
            fates,
            sent: 0,
            under_way: Vec::new(),
        }
    }

    /// Sends to the member with index `to`.
    pub fn send(&mut self, now: Micros, to: usize, message: M) {
        let fate = self.fates[self.sent % self.fates.len()];
        self.sent += 1;
        if fate.is_twice {
            let again = now + 3 * fate.delay + 1;
            self.under_way.push((again, to, message.clone()));
        }
        if !fate.is_lost {
            self.under_way.push((now + fate.delay, to, message));
        }
    }

    /// Removes and returns the messages that have arrived by `now`.
    pub fn due(&mut self, now: Micros) -> Vec<(usize, M)> {
        let (mut due, later): (Vec<_>, Vec<_>) =
            self.under_way.drain(..).partition(|it| it.0 <= now);
        self.under_way = later;
        due.sort_by_key(|(at, ..)| *at);
        due.into_iter()
            .map(|(_, to, message)| (to, message))
            .collect()
    }
}

/// A test claim of `cost` hits against `limit` per `seconds`.
pub fn claim(algorithm: Algorithm, limit: u32, seconds: u32, cost: u32) -> Claim {
    let window = Window {
        count: seconds.try_into().unwrap(),
        unit: Unit::Second,
    };
    Claim {
        ask: 0,
        rule: None,
        key: 8,
        root: 7,
        quota: Quota::new(algorithm, limit, window),
        cost,
        act: Act::Take,
        is_shadow: false,
        sharing: Sharing::Owner,
        reserved: 0,
        on_partition: OnPartition::Local,
    }
}

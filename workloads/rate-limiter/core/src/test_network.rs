//! A fake network for the RateLimiter's tests. It loses, delays and duplicates messages.

use proptest::prelude::*;

use crate::{
    Action, Algorithm, CounterOp, Micros, OnPartition, Quota, Sharing, Unit, Usage, Window,
};

/// How one message is delivered.
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    delay: Micros,
    is_lost: bool,
    is_duplicated: bool,
}

/// The messages in flight.
#[derive(Debug)]
pub struct Network<M> {
    deliveries: Vec<Delivery>,
    sent: usize,
    in_flight: Vec<(Micros, usize, M)>,
}

/// Deliveries with loss, long delays and duplicates.
pub fn lossy() -> impl Strategy<Value = Vec<Delivery>> {
    let delay = prop_oneof![6 => 0_u64..30_000, 2 => 0_u64..2_500_000];
    let delivery = (delay, 0..8, 0..8).prop_map(|(delay, lost, twice)| Delivery {
        delay,
        is_lost: lost == 0,
        is_duplicated: twice == 0,
    });
    prop::collection::vec(delivery, 1..50)
}

/// Deliveries with a short fixed delay and no faults.
pub fn reliable() -> Vec<Delivery> {
    vec![Delivery {
        delay: 5_000,
        is_lost: false,
        is_duplicated: false,
    }]
}

impl<M: Clone> Network<M> {
    /// Applies `deliveries` to messages in rotation.
    pub fn new(deliveries: Vec<Delivery>) -> Self {
        Self {
            deliveries,
            sent: 0,
            in_flight: Vec::new(),
        }
    }

    /// Sends to the member with index `to`.
    pub fn send(&mut self, now: Micros, to: usize, message: M) {
        let delivery = self.deliveries[self.sent % self.deliveries.len()];
        self.sent += 1;
        if delivery.is_duplicated {
            let again = now + 3 * delivery.delay + 1;
            self.in_flight.push((again, to, message.clone()));
        }
        if !delivery.is_lost {
            self.in_flight.push((now + delivery.delay, to, message));
        }
    }

    /// Removes and returns the messages that have arrived by `now`.
    pub fn due(&mut self, now: Micros) -> Vec<(usize, M)> {
        let (mut due, later): (Vec<_>, Vec<_>) =
            self.in_flight.drain(..).partition(|it| it.0 <= now);
        self.in_flight = later;
        due.sort_by_key(|(at, ..)| *at);
        due.into_iter()
            .map(|(_, to, message)| (to, message))
            .collect()
    }
}

/// A test operation of `cost` hits against `limit` per `seconds`.
pub fn op(algorithm: Algorithm, limit: u32, seconds: u32, cost: u32) -> CounterOp {
    let window = Window {
        count: seconds.try_into().unwrap(),
        unit: Unit::Second,
    };
    CounterOp {
        descriptor: 0,
        rule: None,
        key: 8,
        shard_key: 7,
        quota: Quota::new(algorithm, limit, window),
        cost,
        action: Action::Consume,
        is_shadow: false,
        sharing: Sharing::Owner,
        reserved: 0,
        on_partition: OnPartition::Local,
    }
}

/// This many hits on the operation's counter.
pub fn usage(op: &CounterOp, count: u32) -> Usage {
    Usage {
        key: op.key,
        shard_key: op.shard_key,
        quota: op.quota,
        count,
    }
}

//! The simulated network. It drops, duplicates, delays and reorders messages, and supports one-way partitions.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::queue::{Time, ms};

/// Message fault rates, per thousand messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultRates {
    /// Rate of dropped messages.
    pub loss: u64,
    /// Rate of duplicated messages.
    pub duplicate: u64,
    /// Rate of long delays.
    pub delay: u64,
}

/// A fault that happened to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageFault {
    /// The message was dropped.
    Lost,
    /// The message is delivered twice.
    Duplicated,
    /// The message arrives after one that was sent later.
    Reordered,
}

/// The links between all slots.
#[derive(Debug)]
pub struct Network {
    /// Cut links as `(from, to)`.
    cut: BTreeSet<(usize, usize)>,
    rates: FaultRates,
    /// Links are FIFO like a connection, except for duplicates and long delays.
    ordered: bool,
    /// The latest arrival time per link. `latest_ordered` counts only FIFO messages.
    latest: Vec<Time>,
    latest_ordered: Vec<Time>,
    slots: usize,
}

impl Network {
    /// A network between `slots` nodes with the given fault rates.
    pub fn new(slots: usize, rates: FaultRates, ordered: bool) -> Self {
        Network {
            cut: BTreeSet::new(),
            rates,
            ordered,
            latest: vec![0; slots * slots],
            latest_ordered: vec![0; slots * slots],
            slots,
        }
    }

    /// The arrival times of a message sent now: none, one or two.
    pub fn arrivals(
        &mut self,
        from: usize,
        to: usize,
        now: Time,
        rng: &mut Rng,
        mut note: impl FnMut(MessageFault),
    ) -> Vec<Time> {
        if self.is_cut(from, to) || rng.u64(..1000) < self.rates.loss {
            note(MessageFault::Lost);
            return Vec::new();
        }
        let link = from * self.slots + to;
        let (delay, late) = self.delay(rng);
        let mut arrival = now + delay;
        if self.ordered && !late {
            arrival = arrival.max(self.latest_ordered[link] + 1);
            self.latest_ordered[link] = arrival;
        }
        let mut arrivals = vec![arrival];
        if rng.u64(..1000) < self.rates.duplicate {
            note(MessageFault::Duplicated);
            arrivals.push(now + self.delay(rng).0 + rng.u64(..ms(20)));
        }
        let latest = &mut self.latest[link];
        for arrival in &arrivals {
            if *arrival < *latest {
                note(MessageFault::Reordered);
            }
            *latest = (*latest).max(*arrival);
        }
        arrivals
    }

    /// Partitions `side` from the rest, in both directions or only outbound.
    pub fn split(&mut self, side: &BTreeSet<usize>, both: bool) {
        for from in 0..self.slots {
            for to in 0..self.slots {
                let out = side.contains(&from) && !side.contains(&to);
                let into = !side.contains(&from) && side.contains(&to);
                if out || (both && into) {
                    self.cut.insert((from, to));
                }
            }
        }
    }

    /// Cuts one link in one direction.
    pub fn cut_link(&mut self, from: usize, to: usize) {
        self.cut.insert((from, to));
    }

    /// Restores all cut links.
    pub fn restore_links(&mut self) {
        self.cut.clear();
    }

    /// Restores all links and stops all message faults.
    pub fn heal(&mut self) {
        self.restore_links();
        self.rates = FaultRates::default();
    }

    /// Whether the link from `from` to `to` is cut.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Draws a message delay, and whether it is a long one.
    fn delay(&self, rng: &mut Rng) -> (Time, bool) {
        let usual = 200 + rng.u64(..2000);
        match rng.u64(..1000) < self.rates.delay {
            true => (usual + rng.u64(..ms(400)), true),
            false => (usual, false),
        }
    }
}

//! The simulated network. It drops, duplicates, delays and reorders messages, and supports one-way partitions.

use std::collections::BTreeSet;

use super::Kind;
use super::world::{ProcessEvent, World};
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

impl FaultRates {
    /// Disables each fault for half of the seeds, and otherwise draws a rate up to the given maximum.
    pub fn draw(rng: &mut fastrand::Rng, loss: u64, duplicate: u64, delay: u64) -> Self {
        let mut rate = |max: u64| match max > 0 && rng.bool() {
            true => rng.u64(1..=max),
            false => 0,
        };
        FaultRates {
            loss: rate(loss),
            duplicate: rate(duplicate),
            delay: rate(delay),
        }
    }
}

/// One of the connections between two nodes. A partition cuts all of them.
#[derive(Clone, Copy)]
pub(super) enum Channel {
    /// In order, except for duplicates and long delays.
    Lossy,
    /// In order, and without message faults.
    Reliable,
    /// In any order.
    Raft,
}

/// The link from one node to another.
#[derive(Clone, Copy, Default)]
struct Link {
    is_cut: bool,
    /// Messages wait until this time.
    delayed_until: Time,
    /// Per channel: the latest arrival time.
    latest: [Time; 3],
    /// The same for messages that are in order.
    latest_ordered: [Time; 3],
}

/// The links between all nodes.
pub struct Network {
    /// Whether the fault rates apply.
    pub has_message_faults: bool,
    links: Vec<Vec<Link>>,
    /// Per channel.
    rates: [FaultRates; 3],
}

impl Network {
    pub(super) fn new(nodes: usize, lossy: FaultRates, raft: FaultRates) -> Self {
        Network {
            has_message_faults: true,
            links: vec![vec![Link::default(); nodes]; nodes],
            rates: [lossy, FaultRates::default(), raft],
        }
    }

    /// Partitions `side` from the rest, in both directions or only outbound.
    pub fn split(&mut self, side: &BTreeSet<usize>, both: bool) {
        for &inside in side {
            for outside in (0..self.links.len()).filter(|at| !side.contains(at)) {
                self.cut_link(inside, outside);
                if both {
                    self.cut_link(outside, inside);
                }
            }
        }
    }

    /// Cuts one link in one direction.
    pub fn cut_link(&mut self, from: usize, to: usize) {
        self.links[from][to].is_cut = true;
    }

    pub(super) fn delay_link(&mut self, from: usize, to: usize, until: Time) {
        self.links[from][to].delayed_until = until;
    }

    /// Whether the link in this direction is cut.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.links[from][to].is_cut
    }

    /// Restores all cut links.
    pub fn restore_links(&mut self) {
        for link in self.links.iter_mut().flatten() {
            link.is_cut = false;
        }
    }
}

impl<K: Kind> World<K> {
    /// Sends a message, subject to [`super::Config::network`]. Returns false if it is lost or the receiver is down.
    pub fn send(&mut self, from: usize, to: usize, message: K::Message) -> bool {
        let event = |message| ProcessEvent::Message { from, message };
        self.transmit(Channel::Lossy, from, to, message, event)
    }

    /// Like [`Self::send`], but the message arrives once and in order unless the link is cut.
    pub fn send_reliable(&mut self, from: usize, to: usize, message: K::Message) -> bool {
        let event = |message| ProcessEvent::Message { from, message };
        self.transmit(Channel::Reliable, from, to, message, event)
    }

    /// Delivers a message after exactly `delay`, whatever the state of the network.
    pub fn deliver_after(&mut self, delay: Time, from: usize, to: usize, message: K::Message) {
        let event = ProcessEvent::Message { from, message };
        self.schedule(self.now() + delay, to, None, event);
    }

    pub(super) fn transmit<M: Clone>(
        &mut self,
        channel: Channel,
        from: usize,
        to: usize,
        message: M,
        event: impl Fn(M) -> ProcessEvent<K>,
    ) -> bool {
        let now = self.now();
        if from == to {
            self.schedule(now + 1, to, None, event(message));
            return true;
        }
        let rates = match self.network.has_message_faults {
            true => self.network.rates[channel as usize],
            false => FaultRates::default(),
        };
        if self.network.links[from][to].is_cut || self.rng.u64(..1000) < rates.loss {
            self.counters.add("messages lost");
            return false;
        }
        let is_ordered = !matches!(channel, Channel::Raft);
        let arrival = self.arrival(channel, from, to, rates, is_ordered);
        if self.rng.u64(..1000) < rates.duplicate {
            self.counters.add("messages delivered twice");
            let again = self.arrival(channel, from, to, rates, false) + self.rng.u64(..ms(20));
            self.schedule(again, to, None, event(message.clone()));
        }
        self.schedule(arrival, to, None, event(message));
        self.nodes[to].process.is_some()
    }

    /// Draws the arrival time of a message that is sent now.
    fn arrival(
        &mut self,
        channel: Channel,
        from: usize,
        to: usize,
        rates: FaultRates,
        is_ordered: bool,
    ) -> Time {
        let departure = self.now().max(self.network.links[from][to].delayed_until);
        let mut arrival = departure + 200 + self.rng.u64(..2000);
        let (link, channel) = (&mut self.network.links[from][to], channel as usize);
        if self.rng.u64(..1000) < rates.delay {
            arrival += self.rng.u64(..ms(400));
        } else if is_ordered {
            arrival = arrival.max(link.latest_ordered[channel] + 1);
            link.latest_ordered[channel] = arrival;
        }
        let is_reordered = arrival < link.latest[channel];
        self.counters
            .add_if("messages delivered after newer ones", is_reordered);
        link.latest[channel] = link.latest[channel].max(arrival);
        arrival
    }
}

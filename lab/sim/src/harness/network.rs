//! The simulated network. It drops, duplicates, delays and reorders messages, and supports one-way partitions.

use std::collections::BTreeSet;

use crate::queue::Time;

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
    /// Like `Lossy`, but in any order while there are long delays, and in plans.
    Raft,
}

/// The link from one node to another.
#[derive(Clone, Copy, Default)]
pub(super) struct Link {
    pub(super) is_cut: bool,
    /// Messages wait until this time.
    pub(super) delayed_until: Time,
    /// Added to the delay of every message.
    pub(super) latency: Time,
    /// Per channel: when the bulk transfers that were sent so far have left.
    pub(super) transfers_until: [Time; 3],
    /// The number of messages sent, including the lost ones.
    pub(super) messages: u64,
    /// Per channel: the latest arrival time.
    pub(super) latest: [Time; 3],
    /// The same for messages that are in order.
    pub(super) latest_ordered: [Time; 3],
}

/// The links between all nodes.
pub struct Network {
    /// Whether the fault rates apply.
    pub has_message_faults: bool,
    pub(super) links: Vec<Vec<Link>>,
    /// The bytes of bulk transfers that a link carries per second, if that is limited.
    pub(super) transfer_rate: Option<u64>,
    /// Per channel.
    pub(super) rates: [FaultRates; 3],
}

impl Network {
    pub(super) fn new(nodes: usize, lossy: FaultRates, raft: FaultRates) -> Self {
        Network {
            has_message_faults: true,
            links: vec![vec![Link::default(); nodes]; nodes],
            transfer_rate: None,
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

    /// Adds a fixed delay to every message on one link.
    pub fn set_latency(&mut self, from: usize, to: usize, latency: Time) {
        self.links[from][to].latency = latency;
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

//! Sends messages over the simulated network, and draws their loss, duplication and delay.

use super::network::{Channel, FaultRates};
use super::world::{Kind, ProcessEvent, World};
use crate::queue::{Time, ms};

impl<K: Kind> World<K> {
    /// Sends a message, subject to [`super::Config::network`]. Returns false if it is lost or the receiver is down.
    pub fn send(&mut self, from: usize, to: usize, message: K::Message) -> bool {
        let event = |message| ProcessEvent::Message { from, message };
        let bytes = K::transfer_bytes(&message);
        self.transmit(Channel::Lossy, from, to, bytes, message, event)
    }

    /// Like [`Self::send`], but the message arrives once and in order unless the link is cut.
    pub fn send_reliable(&mut self, from: usize, to: usize, message: K::Message) -> bool {
        let event = |message| ProcessEvent::Message { from, message };
        let bytes = K::transfer_bytes(&message);
        self.transmit(Channel::Reliable, from, to, bytes, message, event)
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
        transfer_bytes: u64,
        message: M,
        event: impl Fn(M) -> ProcessEvent<K>,
    ) -> bool {
        let now = self.now();
        if from == to {
            self.schedule(now + 1, to, None, event(message));
            return true;
        }
        self.network.links[from][to].messages += 1;
        let rates = match self.network.has_message_faults {
            true => self.network.rates[channel as usize],
            false => FaultRates::default(),
        };
        if self.network.links[from][to].is_cut || self.rng.u64(..1000) < rates.loss {
            self.counters.add("messages lost");
            return false;
        }
        // Peers use streams. Shuffling a window of small appends makes the leader send it again and
        // again, so a random seed does that only as a fault. A plan's appends are never small.
        let is_shuffled = rates.delay > 0 || self.is_scripted();
        let is_ordered = !(is_shuffled && matches!(channel, Channel::Raft));
        self.count_transfer_bytes(to, transfer_bytes);
        let departure = self.departure(channel, from, to, transfer_bytes);
        let arrival = self.arrival(channel, from, to, departure, rates, is_ordered);
        if self.rng.u64(..1000) < rates.duplicate {
            self.counters.add("messages delivered twice");
            let again =
                self.arrival(channel, from, to, departure, rates, false) + self.rng.u64(..ms(20));
            self.schedule(again, to, None, event(message.clone()));
        }
        self.schedule(arrival, to, None, event(message));
        self.nodes[to].process.is_some()
    }

    /// When a message that is sent now has left. Only bulk transfers wait for the link's rate, but
    /// a later message of an ordered channel arrives behind them.
    fn departure(&mut self, channel: Channel, from: usize, to: usize, transfer_bytes: u64) -> Time {
        let (now, link) = (self.queue.now(), &mut self.network.links[from][to]);
        let start = now.max(link.delayed_until);
        let Some(rate) = self.network.transfer_rate.filter(|_| transfer_bytes > 0) else {
            return start;
        };
        let until = &mut link.transfers_until[channel as usize];
        *until = start.max(*until) + transfer_bytes * ms(1000) / rate;
        *until
    }

    /// Draws the arrival time of a message.
    fn arrival(
        &mut self,
        channel: Channel,
        from: usize,
        to: usize,
        departure: Time,
        rates: FaultRates,
        is_ordered: bool,
    ) -> Time {
        let mut arrival = departure + 200 + self.rng.u64(..2000);
        let (link, channel) = (&mut self.network.links[from][to], channel as usize);
        arrival += link.latency;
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

//! A reliable, ordered channel between two workers, with credit-based flow control.
//!
//! A fragment uses credit until the receiver has processed it. Without progress the sender probes,
//! and then repeats what is missing. A broken connection therefore needs no new attempt.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use crate::config::Config;
use crate::message::{Fragment, Frame};

/// The credit, in fragments and in multiples of the largest fragment's size.
const WINDOW: (usize, usize) = (256, 16);
/// The backlog at which sources stop. A short one keeps barrier alignment short.
const BACKLOG: (usize, usize) = (128, 2);

pub struct Channel {
    fragment_bytes: usize,
    probe_interval: Duration,
    /// The fragments after number `credited`.
    outbound: VecDeque<Fragment>,
    outbound_bytes: usize,
    credited: u64,
    /// The highest fragment that was sent. It moves back to repeat fragments.
    sent: u64,
    progress_at: Duration,
    is_probing: bool,
    probed_at: Duration,
    answered_at: Duration,
    /// The fragments after number `consumed`, possibly with gaps.
    inbound: BTreeMap<u64, Fragment>,
    received: u64,
    consumed: u64,
    /// The start of a batch that has several fragments.
    partial: Vec<u8>,
    /// The fragments and bytes whose credit has not been returned.
    owed: (usize, usize),
    acknowledged_at: Duration,
    /// The peer's probe, or 0.
    unanswered_probe: u64,
}

impl Channel {
    pub fn new(config: &Config, now: Duration) -> Self {
        Self {
            fragment_bytes: config.file_bytes / 8,
            probe_interval: config.heartbeat_interval / 2,
            outbound: VecDeque::new(),
            outbound_bytes: 0,
            credited: 0,
            sent: 0,
            progress_at: now,
            is_probing: false,
            probed_at: now,
            answered_at: now,
            inbound: BTreeMap::new(),
            received: 0,
            consumed: 0,
            partial: Vec::new(),
            owed: (0, 0),
            acknowledged_at: now,
            unanswered_probe: 0,
        }
    }

    /// Queues an encoded batch, which may be empty.
    pub fn push(&mut self, epoch: u64, mut batch: Bytes, now: Duration) {
        if self.outbound.is_empty() {
            self.progress_at = now;
        }
        self.outbound_bytes += batch.len();
        while batch.len() > self.fragment_bytes {
            let data = batch.split_to(self.fragment_bytes);
            self.outbound.push_back(Fragment {
                epoch,
                data,
                is_last: false,
            });
        }
        self.outbound.push_back(Fragment {
            epoch,
            data: batch,
            is_last: true,
        });
    }

    pub fn is_backlogged(&self) -> bool {
        self.outbound.len() > BACKLOG.0 || self.outbound_bytes > BACKLOG.1 * self.fragment_bytes
    }

    /// How long the peer has not answered although it should.
    pub fn silence(&self, now: Duration) -> Duration {
        if self.outbound.is_empty() {
            Duration::ZERO
        } else {
            now.saturating_sub(self.progress_at.max(self.answered_at))
        }
    }

    pub fn on_frame(&mut self, frame: Frame, now: Duration) {
        while self.credited < frame.consumed
            && let Some(fragment) = self.outbound.pop_front()
        {
            self.outbound_bytes -= fragment.data.len();
            self.credited += 1;
            self.progress_at = now;
        }
        if frame.probed > 0 {
            self.answered_at = now;
        }
        if frame.probed > frame.received && std::mem::take(&mut self.is_probing) {
            self.sent = self.sent.min(frame.received);
        }
        self.sent = self.sent.max(self.credited);
        self.unanswered_probe = self.unanswered_probe.max(frame.probe);
        let expected = self.received + 1..=self.consumed + WINDOW.0 as u64;
        if let Some(fragment) = frame
            .fragment
            .filter(|_| expected.contains(&frame.sequence))
        {
            self.inbound.insert(frame.sequence, fragment);
            while self.inbound.contains_key(&(self.received + 1)) {
                self.received += 1;
            }
        }
    }

    /// Takes the next batch, unless it belongs to a later epoch than `epoch`.
    pub fn pop(&mut self, epoch: u64) -> Option<Bytes> {
        loop {
            let next = self.inbound.first_entry()?;
            if *next.key() > self.received || next.get().epoch > epoch {
                return None;
            }
            let fragment = next.remove();
            self.consumed += 1;
            self.owed = (self.owed.0 + 1, self.owed.1 + fragment.data.len());
            if fragment.is_last && self.partial.is_empty() {
                return Some(fragment.data);
            }
            self.partial.extend_from_slice(&fragment.data);
            if fragment.is_last {
                return Some(std::mem::take(&mut self.partial).into());
            }
        }
    }

    /// The next frame to send, without its worker IDs.
    pub fn next_frame(&mut self, now: Duration) -> Option<Frame> {
        let mut frame = Frame {
            received: self.received,
            consumed: self.consumed,
            probed: std::mem::take(&mut self.unanswered_probe),
            ..Frame::default()
        };
        let in_flight = (self.sent - self.credited) as usize;
        let bytes_in_flight = || {
            self.outbound
                .range(..in_flight)
                .map(|it| it.data.len())
                .sum::<usize>()
        };
        if in_flight < self.outbound.len().min(WINDOW.0)
            && bytes_in_flight() < WINDOW.1 * self.fragment_bytes
        {
            self.sent += 1;
            (frame.sequence, frame.fragment) = (self.sent, Some(self.outbound[in_flight].clone()));
        } else if in_flight > 0 && now >= self.progress_at.max(self.probed_at) + self.probe_interval
        {
            (frame.probe, self.is_probing, self.probed_at) = (self.sent, true, now);
        } else if frame.probed == 0 && !self.must_return_credit(now) {
            return None;
        }
        (self.owed, self.acknowledged_at) = ((0, 0), now);
        Some(frame)
    }

    /// Credit usually travels with data. It goes alone well before the peer runs out or probes.
    fn must_return_credit(&self, now: Duration) -> bool {
        let (fragments, bytes) = self.owed;
        fragments >= BACKLOG.0 / 4
            || bytes >= BACKLOG.1 * self.fragment_bytes / 4
            || fragments > 0 && now >= self.acknowledged_at + self.probe_interval / 4
    }
}

//! Bulk transfers between simulated members: the chunks of handovers and of full syncs, replication, and the bounds on them.

use quorate_rate_limiter_core::notification::Notification;

use super::oracle::UsageInFlight;
use super::state::{Event, Frame, World};
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// How often long-window counters (window over an hour) are replicated.
const REPLICATION_INTERVAL: Time = ms(1000);
/// The most bytes that encode a counter or a lease, and one entry of a sliding log.
const COUNTER_BYTES: u64 = 80;
const LOG_ENTRY_BYTES: u64 = 12;

impl World {
    /// Sends a chunk of a handover, or of a full sync (`None`). Returns false if it will not arrive.
    pub(super) fn send_chunk(
        &mut self,
        [at, to]: [usize; 2],
        chunk: Vec<u8>,
        usage: UsageInFlight,
        handover: Option<u64>,
    ) -> bool {
        let is_faulty = self.kind.parameters.full_queues && self.phase == Phase::Faults;
        if is_faulty && self.rng.u8(..3) == 0 {
            self.counters.add("chunks not queued");
            self.kind.oracle.losses.allow_loss();
            return false;
        }
        let (now, bytes) = (self.now(), Notification::Handover(chunk).encode());
        let rate = self.kind.parameters.transfer_rate;
        let duration = rate.map_or(0, |rate| bytes.len() as u64 * ms(1000) / rate);
        self.kind.oracle.allow_delay(duration);
        let busy_until = self.kind.link_busy_until.entry((at, to)).or_default();
        *busy_until = now.max(*busy_until) + duration;
        let frame = Frame::Chunk {
            bytes,
            usage,
            handover,
        };
        self.send_reliable(at, to, frame)
    }

    pub(super) fn on_chunk(
        &mut self,
        [at, from]: [usize; 2],
        bytes: &[u8],
        usage: UsageInFlight,
        handover: Option<u64>,
    ) {
        if let Some(running) = handover.and_then(|number| self.handover(from, number)) {
            let hits = usage.iter().map(|(key, known)| (*key, known.counted()));
            running.delivered.extend(hits);
        }
        self.on_message(at, from, bytes, usage);
    }

    pub(super) fn on_replication_timer(&mut self, at: usize) {
        self.after_on(REPLICATION_INTERVAL, at, Event::Replicate { at });
        self.replicate(at);
    }

    /// Replicates long-window counters to their backup members.
    pub(super) fn replicate(&mut self, at: usize) {
        let time = self.time(at);
        let process = self.nodes[at].process.as_mut().expect("the member runs");
        let Some(ring) = process.ownership().ring().cloned() else {
            return;
        };
        let id = process.id().clone();
        let recipient = |shard_key| ring.backup(&id.name, shard_key);
        let is_full_sync = process.backups.needs_full_sync(&ring);
        let chunks = process
            .counters
            .replicate(0..usize::MAX, recipient, is_full_sync, time);
        let mut carried = self.kind.oracle.on_replication(&id, &ring, is_full_sync);
        let mut has_reached_all = true;
        for (recipient, chunk) in chunks {
            self.counters.add("counters replicated");
            let to = self.member_named(&recipient);
            let usage = carried.remove(&recipient).unwrap_or_default();
            has_reached_all &= if is_full_sync {
                // Each ring has other backup members, so it needs a full sync of its own.
                let item = ring.version * self.nodes.len() as u64 + at as u64;
                self.count_transfer(to, "full sync", item);
                self.send_chunk([at, to], chunk, usage, None)
            } else {
                let bytes = Notification::Handover(chunk).encode();
                self.send_reliable(at, to, Frame::Message(bytes, usage))
            };
        }
        assert!(
            carried.is_empty(),
            "replication: {} did not send {carried:?}",
            id.name
        );
        let process = self.nodes[at].process.as_mut().expect("the member runs");
        process.backups.on_pass(&ring, has_reached_all);
    }

    /// Describes a handover or a full sync that has not ended.
    pub(super) fn unfinished_transfer(&self, at: usize) -> Option<String> {
        let process = self.nodes[at].process.as_ref()?;
        let ring = process.ownership().ring()?;
        let mut links = self.kind.link_busy_until.range((at, 0)..(at + 1, 0));
        let is_busy = process.handed_over_version != ring.version
            || process.backups.needs_full_sync(ring)
            || links.any(|(_, until)| self.now() < *until);
        is_busy.then(|| format!("n-{at} does not finish sending its counters"))
    }

    /// The bytes that a member may be sent during recovery. Each member leaves and joins at most
    /// once. In such a change, a counter arrives from its owner and its backup, or in a full sync.
    pub(super) fn max_recovery_bytes(&self) -> u64 {
        let counters = self.kind.requested_hits.values();
        let data: u64 = counters
            .map(|hits| COUNTER_BYTES + LOG_ENTRY_BYTES * hits)
            .sum();
        2 * self.nodes.len() as u64 * 2 * data
    }
}

//! Gray failure detection. A Raft leader whose disk is stalled, full or slow still sends heartbeats, so followers would never
//! replace it. Each member therefore monitors its own pending I/O and compares its write latency with its peers'.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_raft::{MemberId, Now};

use crate::config::Config;
use crate::planted::planted;

/// A member is slow when its write latency is this many times that of its peers.
const SLOW_FACTOR: u32 = 10;
/// Latencies below this never count as slow, however fast the peers are.
const MIN_SLOW_LATENCY: Duration = Duration::from_millis(20);
/// Size of the latency window. A median needs [`MIN_SAMPLES`] samples younger than [`Config::max_sample_age`].
const MAX_SAMPLES: usize = 16;
const MIN_SAMPLES: usize = 5;
/// Maximum number of peers whose health is tracked.
const MAX_PEERS: usize = 1024;

/// A condition that makes a member a poor leader, ordered from least to most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Degradation {
    /// Write latency is ten times that of its peers.
    Slow,
    /// Free space is below the reserve, so it refuses client writes.
    Full,
    /// Pending WAL or state I/O makes no progress.
    Stalled,
}

/// The health report that a member piggybacks on messages to its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeHealth {
    /// How long pending WAL or state I/O has made no progress.
    pub stalled_for: Duration,
    /// Median WAL write latency; `None` with too few recent writes.
    pub write_latency: Option<Duration>,
    /// Whether free space is below the reserve.
    pub full: bool,
}

/// Tracks the health of this member and of its peers.
#[derive(Debug, Default)]
pub(crate) struct HealthMonitor {
    /// Follows the member's clock with jumps capped, so that a process pause does not count as a disk stall.
    time: Now,
    last_tick: Now,
    log: StallTracker,
    state: StallTracker,
    writes: LatencySamples,
    /// How late this member's heartbeats were while it led. Late heartbeats reveal a slow CPU.
    delays: LatencySamples,
    full: bool,
    /// Since when this member has been slower than its peers.
    slow_since: Option<Now>,
    compared_at: Now,
    degradation: Option<Degradation>,
    peers: BTreeMap<MemberId, (Now, NodeHealth)>,
    /// When each peer last got a report, kept separately for messages that wait for a write. On a stalled disk those
    /// messages are never sent.
    last_reported: BTreeMap<(MemberId, bool), Now>,
}

/// Counts pending operations and records when they last made progress.
#[derive(Debug, Default)]
struct StallTracker {
    pending: usize,
    last_progress: Now,
}

impl StallTracker {
    fn begin(&mut self, now: Now) {
        if self.pending == 0 {
            self.last_progress = now;
        }
        self.pending += 1;
    }

    fn end(&mut self, now: Now) {
        self.pending = self.pending.saturating_sub(1);
        self.last_progress = now;
    }

    fn stalled_for(&self, now: Now) -> Duration {
        match self.pending {
            0 => Duration::ZERO,
            _ => now.saturating_sub(self.last_progress),
        }
    }
}

/// The latest latency samples, each with the time it was taken.
#[derive(Debug, Default)]
struct LatencySamples(VecDeque<(Now, Duration)>);

impl LatencySamples {
    fn push(&mut self, now: Now, took: Duration) {
        if self.0.len() == MAX_SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back((now, took));
    }

    fn expire(&mut self, now: Now, max_age: Duration) {
        while self.0.front().is_some_and(|(at, _)| now >= *at + max_age) {
            self.0.pop_front();
        }
    }

    fn median(&self) -> Option<Duration> {
        let took: Vec<Duration> = self.0.iter().map(|(_, took)| *took).collect();
        (took.len() >= MIN_SAMPLES).then(|| median(took)).flatten()
    }
}

/// The lower median.
fn median(mut times: Vec<Duration>) -> Option<Duration> {
    times.sort_unstable();
    times.get(times.len().saturating_sub(1) / 2).copied()
}

impl HealthMonitor {
    /// Advances the clock by at most one election timeout.
    pub(crate) fn advance_time(&mut self, now: Now, config: &Config) {
        let passed = now.saturating_sub(self.last_tick);
        self.time += passed.min(config.election_timeout);
        self.last_tick = self.last_tick.max(now);
        self.writes.expire(self.time, config.max_sample_age);
        self.delays.expire(self.time, config.max_sample_age);
    }

    /// Records the start of a WAL write. Pass the returned time to [`HealthMonitor::write_finished`].
    pub(crate) fn write_started(&mut self) -> Now {
        self.log.begin(self.time);
        self.time
    }

    /// Records that the WAL write started at the given time is durable.
    pub(crate) fn write_finished(&mut self, started: Now) {
        self.log.end(self.time);
        let took = self.time.saturating_sub(started);
        self.writes.push(self.time, took);
    }

    /// Records that an idle group has entries to apply.
    pub(crate) fn apply_started(&mut self) {
        self.state.begin(self.time);
    }

    /// Records a group's apply progress. `more` is true if it has further entries to apply.
    pub(crate) fn apply_progressed(&mut self, more: bool) {
        self.state.end(self.time);
        if more {
            self.state.begin(self.time);
        }
    }

    /// Records how late a leader's heartbeat was.
    pub(crate) fn record_heartbeat_delay(&mut self, by: Duration) {
        self.delays.push(self.time, by);
    }

    /// Sets whether free space is below the reserve. Returns true if that changed.
    pub(crate) fn set_full(&mut self, full: bool) -> bool {
        std::mem::replace(&mut self.full, full) != full
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full
    }

    /// Records a peer's health report.
    pub(crate) fn record_peer(&mut self, from: MemberId, health: NodeHealth) {
        if self.peers.len() < MAX_PEERS || self.peers.contains_key(&from) {
            self.peers.insert(from, (self.time, health));
        }
    }

    /// The report to attach to a message for `to`, at most one per heartbeat interval. `waits` is true if the message
    /// is held until a write is durable.
    pub(crate) fn report_if_due(
        &mut self,
        to: MemberId,
        waits: bool,
        config: &Config,
    ) -> Option<NodeHealth> {
        let due = self
            .last_reported
            .get(&(to, waits))
            .is_none_or(|reported| self.time >= *reported + config.heartbeat_interval);
        due.then(|| {
            self.last_reported.insert((to, waits), self.time);
            self.health()
        })
    }

    fn health(&self) -> NodeHealth {
        NodeHealth {
            stalled_for: self.stalled_for(),
            write_latency: self.writes.median(),
            full: self.full,
        }
    }

    fn stalled_for(&self) -> Duration {
        self.log
            .stalled_for(self.time)
            .max(self.state.stalled_for(self.time))
    }

    /// This member's degradation, as of the last [`HealthMonitor::evaluate`].
    pub(crate) fn degradation(&self) -> Option<Degradation> {
        self.degradation
    }

    /// Re-evaluates this member's degradation. Returns true if it changed.
    pub(crate) fn evaluate(&mut self, config: &Config) -> bool {
        self.expire_peers(config);
        if self.time >= self.compared_at + config.heartbeat_interval {
            self.compare_with_peers();
        }
        let is_slow = self
            .slow_since
            .is_some_and(|since| self.time >= since + config.slow_threshold);
        let degradation = if self.stalled_for() >= config.stall_threshold {
            Some(Degradation::Stalled)
        } else if self.full {
            Some(Degradation::Full)
        } else {
            is_slow.then_some(Degradation::Slow)
        };
        std::mem::replace(&mut self.degradation, degradation) != degradation
    }

    fn expire_peers(&mut self, config: &Config) {
        let (time, ttl) = (self.time, config.election_timeout * 2);
        self.peers
            .retain(|_, (received_at, _)| time < *received_at + ttl);
        self.last_reported
            .retain(|_, reported| time < *reported + ttl);
    }

    /// Checks whether this member's write latency is far above the median of its peers.
    fn compare_with_peers(&mut self) {
        let peers = self
            .peers
            .values()
            .filter_map(|(_, peer)| peer.write_latency);
        let slower = match (self.effective_latency(), median(peers.collect())) {
            (Some(own), Some(peers)) => own >= MIN_SLOW_LATENCY && own >= peers * SLOW_FACTOR,
            _ => false,
        };
        self.slow_since = slower.then(|| self.slow_since.unwrap_or(self.time));
        self.compared_at = self.time;
    }

    /// Median write latency plus median heartbeat delay.
    fn effective_latency(&self) -> Option<Duration> {
        let delay = self.delays.median().unwrap_or_default();
        Some(self.writes.median()? + delay)
    }

    /// Whether a peer is known to have less free space than its reserve.
    pub(crate) fn is_peer_full(&self, peer: MemberId) -> bool {
        self.peers.get(&peer).is_some_and(|(_, peer)| peer.full)
    }

    /// A peer's degradation according to its last report; the outer `None` means there is no recent report. A peer in a
    /// state similar to this member's counts as equally degraded: moving leadership between two stalled or slow disks
    /// gains nothing.
    pub(crate) fn peer_degradation(
        &self,
        peer: MemberId,
        config: &Config,
    ) -> Option<Option<Degradation>> {
        let (_, peer) = self.peers.get(&peer)?;
        if planted!(TransfersToDegradedPeer) {
            return Some(None);
        }
        let slow = match (peer.write_latency, self.effective_latency()) {
            (Some(peer), Some(own)) if self.degradation == Some(Degradation::Slow) => {
                peer * SLOW_FACTOR > own
            }
            (Some(peer), Some(own)) => peer >= MIN_SLOW_LATENCY && peer >= own * SLOW_FACTOR,
            _ => self.degradation == Some(Degradation::Slow),
        };
        Some(if peer.stalled_for >= config.stall_threshold / 4 {
            Some(Degradation::Stalled)
        } else if peer.full {
            Some(Degradation::Full)
        } else {
            slow.then_some(Degradation::Slow)
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft::MemberAddress;

    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const PEERS: [MemberId; 2] = [MemberId(2), MemberId(3)];

    fn config() -> Config {
        Config::new(MemberAddress::default(), 1)
    }

    /// Simulates one write with the given latency every 100 ms, while the peers report `peers`.
    fn run(monitor: &mut HealthMonitor, times: u32, write: Duration, peers: [NodeHealth; 2]) {
        let config = config();
        for _ in 0..times {
            let started = monitor.write_started();
            monitor.advance_time(monitor.last_tick + write, &config);
            monitor.write_finished(started);
            monitor.advance_time(monitor.last_tick + 100 * MS - write, &config);
            for (id, health) in PEERS.into_iter().zip(peers) {
                monitor.record_peer(id, health);
            }
            monitor.evaluate(&config);
        }
    }

    fn writes_in(write: Duration) -> NodeHealth {
        NodeHealth {
            write_latency: Some(write),
            ..NodeHealth::default()
        }
    }

    #[test]
    fn pending_io_stalls_a_member_but_idleness_does_not() {
        let (mut monitor, config) = (HealthMonitor::default(), config());
        let pass = |monitor: &mut HealthMonitor, ms: u32| {
            for _ in 0..ms / 100 {
                monitor.advance_time(monitor.last_tick + 100 * MS, &config);
                monitor.evaluate(&config);
            }
            monitor.degradation()
        };
        assert_eq!(pass(&mut monitor, 60_000), None, "idle");
        let started = monitor.write_started();
        assert_eq!(pass(&mut monitor, 1900), None);
        assert_eq!(pass(&mut monitor, 100), Some(Degradation::Stalled));
        monitor.write_finished(started);
        assert_eq!(pass(&mut monitor, 100), None);
        monitor.apply_started();
        assert_eq!(pass(&mut monitor, 1900), None);
        monitor.apply_progressed(true);
        assert_eq!(pass(&mut monitor, 1900), None, "apply makes progress");
        assert_eq!(pass(&mut monitor, 100), Some(Degradation::Stalled));
    }

    #[test]
    fn process_pause_is_not_a_disk_stall() {
        let (mut monitor, config) = (HealthMonitor::default(), config());
        monitor.write_started();
        monitor.advance_time(3600 * 1000 * MS, &config);
        monitor.evaluate(&config);
        assert_eq!(monitor.degradation(), None);
    }

    #[test]
    fn slow_means_ten_times_peer_latency_for_ten_seconds() {
        let fast = [writes_in(MS), writes_in(2 * MS)];
        let mut monitor = HealthMonitor::default();
        run(&mut monitor, 100, 80 * MS, fast);
        assert_eq!(monitor.degradation(), None);
        run(&mut monitor, 10, 80 * MS, fast);
        assert_eq!(monitor.degradation(), Some(Degradation::Slow));
        run(&mut monitor, 20, 2 * MS, fast);
        assert_eq!(monitor.degradation(), None);
        run(&mut monitor, 200, 15 * MS, fast);
        assert_eq!(monitor.degradation(), None, "below the minimum latency");
        run(
            &mut monitor,
            200,
            80 * MS,
            [writes_in(70 * MS), writes_in(60 * MS)],
        );
        assert_eq!(monitor.degradation(), None, "all members are slow");
    }

    #[test]
    fn a_slow_member_without_writes_recovers_when_its_samples_expire() {
        let (mut monitor, config) = (HealthMonitor::default(), config());
        run(&mut monitor, 120, 80 * MS, [writes_in(MS); 2]);
        let mut idle = |ms: u32| {
            for _ in 0..ms / 100 {
                monitor.advance_time(monitor.last_tick + 100 * MS, &config);
                monitor.record_peer(PEERS[0], writes_in(MS));
                monitor.evaluate(&config);
            }
            monitor.degradation()
        };
        assert_eq!(idle(9000), Some(Degradation::Slow));
        assert_eq!(idle(1000), None);
    }

    #[test]
    fn late_heartbeats_reveal_a_slow_cpu() {
        let (mut monitor, config) = (HealthMonitor::default(), config());
        for _ in 0..120 {
            monitor.record_heartbeat_delay(70 * MS);
            run(&mut monitor, 1, MS, [writes_in(MS); 2]);
        }
        monitor.evaluate(&config);
        assert_eq!(monitor.degradation(), Some(Degradation::Slow));
    }

    #[test]
    fn similarly_degraded_peer_is_not_healthier() {
        let (mut monitor, config) = (HealthMonitor::default(), config());
        let still = |ms| NodeHealth {
            stalled_for: ms * MS,
            ..NodeHealth::default()
        };
        monitor.write_started();
        for _ in 0..20 {
            monitor.advance_time(monitor.last_tick + 100 * MS, &config);
        }
        monitor.record_peer(PEERS[0], still(1900));
        monitor.record_peer(PEERS[1], still(100));
        monitor.evaluate(&config);
        assert_eq!(monitor.degradation(), Some(Degradation::Stalled));
        let degradation = |monitor: &HealthMonitor, peer| monitor.peer_degradation(peer, &config);
        assert_eq!(
            degradation(&monitor, PEERS[0]),
            Some(Some(Degradation::Stalled))
        );
        assert_eq!(degradation(&monitor, PEERS[1]), Some(None));
        assert_eq!(degradation(&monitor, MemberId(9)), None, "never heard");

        let mut monitor = HealthMonitor::default();
        run(
            &mut monitor,
            120,
            80 * MS,
            [writes_in(9 * MS), writes_in(7 * MS)],
        );
        assert_eq!(monitor.degradation(), Some(Degradation::Slow));
        assert_eq!(
            degradation(&monitor, PEERS[0]),
            Some(Some(Degradation::Slow))
        );
        assert_eq!(degradation(&monitor, PEERS[1]), Some(None));
    }

    #[test]
    fn health_is_reported_once_per_heartbeat_and_silent_peers_expire() {
        let (mut monitor, config) = (HealthMonitor::default(), config());
        monitor.set_full(true);
        assert!(monitor.report_if_due(PEERS[0], true, &config).unwrap().full);
        assert!(monitor.report_if_due(PEERS[0], false, &config).is_some());
        assert_eq!(monitor.report_if_due(PEERS[0], false, &config), None);
        assert!(monitor.report_if_due(PEERS[1], false, &config).is_some());
        monitor.record_peer(PEERS[0], monitor.health());
        monitor.advance_time(100 * MS, &config);
        assert!(monitor.report_if_due(PEERS[0], false, &config).is_some());
        assert!(monitor.is_peer_full(PEERS[0]));
        for now in 1..=20 {
            monitor.advance_time(100 * MS + now * 100 * MS, &config);
        }
        monitor.evaluate(&config);
        assert!(!monitor.is_peer_full(PEERS[0]));
    }
}

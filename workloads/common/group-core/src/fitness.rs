//! Gray failure detection. A leader whose disk is stalled, full or slow still sends heartbeats, so followers would never
//! replace it. Each member therefore monitors its own pending I/O and compares its write latency with its peers'.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_raft::{MemberId, Now};

use crate::config::Config;
use crate::planted::planted;

/// A member is slow when its write latency is this many times that of its peers.
const SLOWER: u32 = 10;
/// Latencies below this never count as slow, however fast the peers are.
const SLOW_AT_LEAST: Duration = Duration::from_millis(20);
/// Size of the latency window. A median needs [`MIN_SAMPLES`] samples younger than [`MAX_SAMPLE_AGE`].
const LOOKED_AT: usize = 16;
const ENOUGH: usize = 5;
const LATELY: Duration = Duration::from_secs(10);
/// Maximum number of peers whose health is tracked.
const MAX_PEERS: usize = 1024;

/// A condition that makes a member a poor leader, ordered from least to most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ailment {
    /// Write latency is ten times that of its peers.
    Slow,
    /// Free space is below the reserve, so it refuses client writes.
    Full,
    /// Pending WAL or state I/O makes no progress.
    Still,
}

/// The health report that a member piggybacks on messages to its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fitness {
    /// How long pending WAL or state I/O has made no progress.
    pub still: Duration,
    /// Median WAL write latency; `None` with too few recent writes.
    pub write: Option<Duration>,
    /// Whether free space is below the reserve.
    pub full: bool,
}

/// Tracks the health of this member and of its peers.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// Follows the member's clock with jumps capped, so that a process pause does not count as a disk stall.
    time: Now,
    seen: Now,
    log: Work,
    state: Work,
    writes: Recent,
    /// How late this member's heartbeats were while it led. Late heartbeats reveal a slow CPU.
    delays: Recent,
    full: bool,
    /// Since when this member has been slower than its peers.
    slow_since: Option<Now>,
    compared: Now,
    ailment: Option<Ailment>,
    peers: BTreeMap<MemberId, (Now, Fitness)>,
    /// When each peer last got a report, kept separately for messages that wait for a write. On a stalled disk those
    /// messages are never sent.
    told: BTreeMap<(MemberId, bool), Now>,
}

/// Counts pending operations and records when they last made progress.
#[derive(Debug, Default)]
struct Work {
    waiting: usize,
    moved: Now,
}

impl Work {
    fn begin(&mut self, now: Now) {
        if self.waiting == 0 {
            self.moved = now;
        }
        self.waiting += 1;
    }

    fn end(&mut self, now: Now) {
        self.waiting = self.waiting.saturating_sub(1);
        self.moved = now;
    }

    fn still(&self, now: Now) -> Duration {
        match self.waiting {
            0 => Duration::ZERO,
            _ => now.saturating_sub(self.moved),
        }
    }
}

/// The latest latency samples, each with the time it was taken.
#[derive(Debug, Default)]
struct Recent(VecDeque<(Now, Duration)>);

impl Recent {
    fn push(&mut self, now: Now, took: Duration) {
        if self.0.len() == LOOKED_AT {
            self.0.pop_front();
        }
        self.0.push_back((now, took));
    }

    fn median(&self, now: Now) -> Option<Duration> {
        let lately = |(at, took): &(Now, Duration)| (now < *at + LATELY).then_some(*took);
        let took: Vec<Duration> = self.0.iter().filter_map(lately).collect();
        (took.len() >= ENOUGH).then(|| median(took)).flatten()
    }
}

/// The lower median.
fn median(mut times: Vec<Duration>) -> Option<Duration> {
    times.sort_unstable();
    times.get(times.len().saturating_sub(1) / 2).copied()
}

impl Watch {
    /// Advances the clock by at most one election timeout.
    pub(crate) fn pass(&mut self, now: Now, config: &Config) {
        let passed = now.saturating_sub(self.seen);
        self.time += passed.min(config.election_timeout);
        self.seen = self.seen.max(now);
    }

    /// Records the start of a WAL write. Pass the returned time to [`HealthMonitor::write_finished`].
    pub(crate) fn writes(&mut self) -> Now {
        self.log.begin(self.time);
        self.time
    }

    /// Records that the WAL write started at the given time is durable.
    pub(crate) fn wrote(&mut self, begun: Now) {
        self.log.end(self.time);
        let took = self.time.saturating_sub(begun);
        self.writes.push(self.time, took);
    }

    /// Records that an idle group has entries to apply.
    pub(crate) fn works(&mut self) {
        self.state.begin(self.time);
    }

    /// Records a group's apply progress. `more` is true if it has further entries to apply.
    pub(crate) fn worked(&mut self, more: bool) {
        self.state.end(self.time);
        if more {
            self.state.begin(self.time);
        }
    }

    /// Records how late a leader's heartbeat was.
    pub(crate) fn delayed(&mut self, by: Duration) {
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
    pub(crate) fn hear(&mut self, from: MemberId, fitness: Fitness) {
        if self.peers.len() < MAX_PEERS || self.peers.contains_key(&from) {
            self.peers.insert(from, (self.time, fitness));
        }
    }

    /// The report to attach to a message for `to`, at most one per heartbeat interval. `waits` is true if the message
    /// is held until a write is durable.
    pub(crate) fn tell(&mut self, to: MemberId, waits: bool, config: &Config) -> Option<Fitness> {
        let due = self
            .told
            .get(&(to, waits))
            .is_none_or(|told| self.time >= *told + config.heartbeat_interval);
        due.then(|| {
            self.told.insert((to, waits), self.time);
            self.fitness()
        })
    }

    fn fitness(&self) -> Fitness {
        Fitness {
            still: self.still(),
            write: self.writes.median(self.time),
            full: self.full,
        }
    }

    fn still(&self) -> Duration {
        self.log.still(self.time).max(self.state.still(self.time))
    }

    /// This member's degradation, as of the last [`HealthMonitor::evaluate`].
    pub(crate) fn ailment(&self) -> Option<Ailment> {
        self.ailment
    }

    /// Re-evaluates this member's degradation. Returns true if it changed.
    pub(crate) fn judge(&mut self, config: &Config) -> bool {
        self.forget_the_silent(config);
        if self.time >= self.compared + config.heartbeat_interval {
            self.compare();
        }
        let is_slow = self
            .slow_since
            .is_some_and(|since| self.time >= since + config.slow_after);
        let ailment = if self.still() >= config.still_after {
            Some(Ailment::Still)
        } else if self.full {
            Some(Ailment::Full)
        } else {
            is_slow.then_some(Ailment::Slow)
        };
        std::mem::replace(&mut self.ailment, ailment) != ailment
    }

    fn forget_the_silent(&mut self, config: &Config) {
        let (time, patience) = (self.time, config.election_timeout * 2);
        self.peers.retain(|_, (heard, _)| time < *heard + patience);
        self.told.retain(|_, told| time < *told + patience);
    }

    /// Checks whether this member's write latency is far above the median of its peers.
    fn compare(&mut self) {
        let peers = self.peers.values().filter_map(|(_, peer)| peer.write);
        let slower = match (self.pace(), median(peers.collect())) {
            (Some(own), Some(peers)) => own >= SLOW_AT_LEAST && own >= peers * SLOWER,
            _ => false,
        };
        self.slow_since = slower.then(|| self.slow_since.unwrap_or(self.time));
        self.compared = self.time;
    }

    /// Median write latency plus median heartbeat delay.
    fn pace(&self) -> Option<Duration> {
        let delay = self.delays.median(self.time).unwrap_or_default();
        Some(self.writes.median(self.time)? + delay)
    }

    /// Whether a peer is known to have less free space than its reserve.
    pub(crate) fn is_peer_full(&self, peer: MemberId) -> bool {
        self.peers.get(&peer).is_some_and(|(_, peer)| peer.full)
    }

    /// A peer's degradation according to its last report; the outer `None` means there is no recent report. A peer in a
    /// state similar to this member's counts as equally degraded: moving leadership between two stalled or slow disks
    /// gains nothing.
    pub(crate) fn ailment_of(&self, peer: MemberId, config: &Config) -> Option<Option<Ailment>> {
        let (_, peer) = self.peers.get(&peer)?;
        if planted!(HandsOverToTheSick) {
            return Some(None);
        }
        let slow = match (peer.write, self.pace()) {
            (Some(peer), Some(own)) if self.ailment == Some(Ailment::Slow) => peer * SLOWER > own,
            (Some(peer), Some(own)) => peer >= SLOW_AT_LEAST && peer >= own * SLOWER,
            _ => self.ailment == Some(Ailment::Slow),
        };
        Some(if peer.still >= config.still_after / 4 {
            Some(Ailment::Still)
        } else if peer.full {
            Some(Ailment::Full)
        } else {
            slow.then_some(Ailment::Slow)
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft::Contact;

    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const PEERS: [MemberId; 2] = [MemberId(2), MemberId(3)];

    fn config() -> Config {
        Config::new(Contact::default(), 1)
    }

    /// Simulates one write with the given latency every 100 ms, while the peers report `peers`.
    fn run(watch: &mut Watch, times: u32, write: Duration, peers: [Fitness; 2]) {
        let config = config();
        for _ in 0..times {
            let begun = watch.writes();
            watch.pass(watch.seen + write, &config);
            watch.wrote(begun);
            watch.pass(watch.seen + 100 * MS - write, &config);
            for (id, fitness) in PEERS.into_iter().zip(peers) {
                watch.hear(id, fitness);
            }
            watch.judge(&config);
        }
    }

    fn writes_in(write: Duration) -> Fitness {
        Fitness {
            write: Some(write),
            ..Fitness::default()
        }
    }

    #[test]
    fn who_waits_for_its_disk_stands_still_and_who_has_nothing_to_do_does_not() {
        let (mut watch, config) = (Watch::default(), config());
        let pass = |watch: &mut Watch, ms: u32| {
            for _ in 0..ms / 100 {
                watch.pass(watch.seen + 100 * MS, &config);
                watch.judge(&config);
            }
            watch.ailment()
        };
        assert_eq!(pass(&mut watch, 60_000), None, "idle");
        let begun = watch.writes();
        assert_eq!(pass(&mut watch, 1900), None);
        assert_eq!(pass(&mut watch, 100), Some(Ailment::Still));
        watch.wrote(begun);
        assert_eq!(pass(&mut watch, 100), None);
        watch.works();
        assert_eq!(pass(&mut watch, 1900), None);
        watch.worked(true);
        assert_eq!(pass(&mut watch, 1900), None, "apply makes progress");
        assert_eq!(pass(&mut watch, 100), Some(Ailment::Still));
    }

    #[test]
    fn who_was_stopped_has_not_waited_for_its_disk() {
        let (mut watch, config) = (Watch::default(), config());
        watch.writes();
        watch.pass(3600 * 1000 * MS, &config);
        watch.judge(&config);
        assert_eq!(watch.ailment(), None);
    }

    #[test]
    fn slow_is_ten_times_its_peers_for_ten_seconds() {
        let fast = [writes_in(MS), writes_in(2 * MS)];
        let mut watch = Watch::default();
        run(&mut watch, 100, 80 * MS, fast);
        assert_eq!(watch.ailment(), None);
        run(&mut watch, 10, 80 * MS, fast);
        assert_eq!(watch.ailment(), Some(Ailment::Slow));
        run(&mut watch, 20, 2 * MS, fast);
        assert_eq!(watch.ailment(), None);
        run(&mut watch, 200, 15 * MS, fast);
        assert_eq!(watch.ailment(), None, "below the minimum latency");
        run(
            &mut watch,
            200,
            80 * MS,
            [writes_in(70 * MS), writes_in(60 * MS)],
        );
        assert_eq!(watch.ailment(), None, "all members are slow");
    }

    #[test]
    fn a_slow_processor_shows_in_late_heartbeats() {
        let (mut watch, config) = (Watch::default(), config());
        for _ in 0..120 {
            watch.delayed(70 * MS);
            run(&mut watch, 1, MS, [writes_in(MS); 2]);
        }
        watch.judge(&config);
        assert_eq!(watch.ailment(), Some(Ailment::Slow));
    }

    #[test]
    fn a_peer_is_better_only_where_it_is_not_as_ill() {
        let (mut watch, config) = (Watch::default(), config());
        let still = |ms| Fitness {
            still: ms * MS,
            ..Fitness::default()
        };
        watch.writes();
        for _ in 0..20 {
            watch.pass(watch.seen + 100 * MS, &config);
        }
        watch.hear(PEERS[0], still(1900));
        watch.hear(PEERS[1], still(100));
        watch.judge(&config);
        assert_eq!(watch.ailment(), Some(Ailment::Still));
        let ailment = |watch: &Watch, peer| watch.ailment_of(peer, &config);
        assert_eq!(ailment(&watch, PEERS[0]), Some(Some(Ailment::Still)));
        assert_eq!(ailment(&watch, PEERS[1]), Some(None));
        assert_eq!(ailment(&watch, MemberId(9)), None, "never heard");

        let mut watch = Watch::default();
        run(
            &mut watch,
            120,
            80 * MS,
            [writes_in(9 * MS), writes_in(7 * MS)],
        );
        assert_eq!(watch.ailment(), Some(Ailment::Slow));
        assert_eq!(ailment(&watch, PEERS[0]), Some(Some(Ailment::Slow)));
        assert_eq!(ailment(&watch, PEERS[1]), Some(None));
    }

    #[test]
    fn a_peer_is_told_once_in_a_heartbeat_and_forgotten_when_it_is_silent() {
        let (mut watch, config) = (Watch::default(), config());
        watch.set_full(true);
        assert!(watch.tell(PEERS[0], true, &config).unwrap().full);
        assert!(watch.tell(PEERS[0], false, &config).is_some());
        assert_eq!(watch.tell(PEERS[0], false, &config), None);
        assert!(watch.tell(PEERS[1], false, &config).is_some());
        watch.hear(PEERS[0], watch.fitness());
        watch.pass(100 * MS, &config);
        assert!(watch.tell(PEERS[0], false, &config).is_some());
        assert!(watch.is_peer_full(PEERS[0]));
        for now in 1..=20 {
            watch.pass(100 * MS + now * 100 * MS, &config);
        }
        watch.judge(&config);
        assert!(!watch.is_peer_full(PEERS[0]));
    }
}

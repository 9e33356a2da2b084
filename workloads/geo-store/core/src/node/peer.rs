//! What a GeoStore member knows about another one: its last report, and the deltas that it has not acknowledged.

use std::time::Duration;

use quorate_replication::HintQueue;

use super::io::MemberId;
use super::message::Report;
use super::progress::{Barrier, Import};
use crate::causal::{Actor, Partition, VersionVector};
use crate::partition_set::PartitionSet;

/// A peer whose last report is older is unreachable.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// The monotonic clocks of two members differ in speed by at most one part in this many.
const MAX_DRIFT: u32 = 1000;

pub(super) struct Peer {
    pub id: MemberId,
    /// False for a member that is leaving its region's ring.
    pub is_on_ring: bool,
    /// Whether the topology lists it, on the ring or as leaving.
    pub is_listed: bool,
    /// Its partitions by this member's topology. Unknown for a region of another resource.
    pub assigned: Option<PartitionSet>,
    pub hints: HintQueue,
    /// Whether its connection failed after its last message.
    pub is_disconnected: bool,
    /// Until when its last notice of a slow step shows that it is up.
    pub busy_until: Duration,
    /// The actor that sent the last report, and when that arrived.
    pub reporter: Option<(Actor, Duration)>,
    /// The last report, without its versions.
    pub report: Report,
    /// The last of this member's rounds that the peer has confirmed.
    pub acked_round: u64,
    /// By [`super::barrier::Scope`].
    pub barriers: [Barrier; 2],
    /// The sources that it had moved at its last message.
    pub moved: Option<PartitionSet>,
    pub import: Import,
    versions: Vec<VersionVector>,
    /// A time that its monotonic clock had reached when the last report arrived.
    clock: Option<Duration>,
}

impl Peer {
    pub fn new(id: MemberId, hints: HintQueue, partitions: Partition) -> Self {
        Self {
            id,
            is_on_ring: false,
            is_listed: false,
            assigned: None,
            hints,
            is_disconnected: false,
            busy_until: Duration::ZERO,
            reporter: None,
            report: Report::default(),
            acked_round: 0,
            barriers: Default::default(),
            moved: None,
            import: Import::default(),
            versions: vec![VersionVector::default(); partitions.into()],
            clock: None,
        }
    }

    pub fn actor(&self) -> Option<Actor> {
        self.reporter.map(|(actor, _)| actor)
    }

    pub fn is_reachable(&self, now: Duration) -> bool {
        self.reporter
            .is_some_and(|(_, at)| now < self.busy_until.max(at + REPORT_TIMEOUT))
    }

    /// A time that its monotonic clock has reached by `own_time`, if it has reported.
    pub fn clock_at(&self, own_time: Duration) -> Option<Duration> {
        let elapsed = own_time.saturating_sub(self.reporter?.1);
        Some(self.clock? + elapsed - elapsed / MAX_DRIFT)
    }

    /// Whether the partition's updates must reach it. While topologies differ, either side's view counts.
    pub fn replicates(&self, partition: Partition) -> bool {
        let expected = match (self.assigned, self.reporter) {
            (Some(assigned), _) => assigned,
            (None, None) => PartitionSet::ALL,
            (None, Some(_)) => PartitionSet::default(),
        };
        expected.contains(partition) || self.owns(partition)
    }

    /// Whether its own ring assigns it the partition.
    pub fn owns(&self, partition: Partition) -> bool {
        PartitionSet(self.report.owned).contains(partition)
    }

    /// Whether it may accept writes of the partition. A leaving member that has not reported yet may still serve any.
    pub fn may_write(&self, partition: Partition) -> bool {
        let is_unknown = !self.is_on_ring && self.report.round == 0;
        self.replicates(partition) || self.serves(partition) || is_unknown
    }

    pub fn serves(&self, partition: Partition) -> bool {
        PartitionSet(self.report.serving).contains(partition)
    }

    /// Whether it has reported a complete copy of the partition.
    pub fn has_copy(&self, partition: Partition) -> bool {
        let keeps =
            self.owns(partition) || self.serves(partition) || !self.version(partition).is_empty();
        keeps && !PartitionSet(self.report.uncopied).contains(partition)
    }

    /// The updates that it has reported to be on its disk.
    pub fn version(&self, partition: Partition) -> &VersionVector {
        &self.versions[usize::from(partition)]
    }

    /// Applies a report, unless it is outdated or builds on one that is missing. `own_actor` is the recipient's.
    pub fn receive(&mut self, actor: Actor, mut report: Report, own_actor: Actor, now: Duration) {
        let is_restarted = self.actor() != Some(actor);
        let known = if is_restarted { 0 } else { self.report.round };
        if report.round < known || report.since > known {
            return;
        }
        if is_restarted {
            self.versions.fill(VersionVector::default());
            self.hints.rewind();
            self.barriers = Default::default();
            self.import = Import::default();
            self.clock = None;
        }
        // A report that was delayed, as by a pause of this member, must not set the estimate back.
        let reported = report.monotonic_ms.map(Duration::from_millis);
        self.clock = reported.max(self.clock_at(now));
        for changed in std::mem::take(&mut report.versions) {
            match self.versions.get_mut(changed.partition as usize) {
                Some(version) if changed.is_complete => *version = changed.dots.version(),
                Some(version) => version.join(&changed.dots.version()),
                None => {}
            }
        }
        self.acked_round = if report.acked_actor == own_actor {
            report.acked_round
        } else {
            0
        };
        self.reporter = Some((actor, now));
        self.report = report;
    }
}

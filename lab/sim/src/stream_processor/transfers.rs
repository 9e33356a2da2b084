//! The time that checkpoint files take to travel, and the bounds on what a recovery loads.

use quorate_stream_processor_core::{KEY_GROUPS, Metadata};

use super::local_copies::Markers;
use super::parameters::Slow;
use super::state::World;
use super::volumes::Traffic;
use crate::harness::Phase;
use crate::queue::{Time, ms};

/// A file has many key groups, so a member may read it several times: for those that it owns and
/// for those that it follows, each before and after the job changes their owners.
const MAX_READS: u64 = 4;
/// The format version and the checksum.
const FILE_OVERHEAD: u64 = 5;
/// Longer than every checkpoint interval. Two loads end within the two failure timeouts for which a
/// checkpoint waits.
const SLOW_LOAD_TIME: Time = ms(450);

impl World {
    pub(super) fn transfer_time(&mut self, traffic: Traffic) -> Time {
        let rate = match self.kind.parameters.slow {
            Some(Slow::Transfers(rate)) => rate,
            Some(Slow::Loads) if traffic.is_load() => {
                self.counters
                    .add("loads that outlast the checkpoint interval");
                return SLOW_LOAD_TIME;
            }
            _ => return 0,
        };
        let time = traffic.remote * ms(1000) / rate;
        self.counters.add_if(
            "loads that outlast the failure timeout",
            traffic.is_load() && time > self.failure_timeout(),
        );
        time
    }

    /// Counts a task's reads, and the key groups that it has copied again. `before` are the markers
    /// at its start.
    pub(super) fn count_load(&mut self, at: usize, traffic: Traffic, before: &Markers) {
        if !traffic.is_load() {
            return;
        }
        self.count_transfer_bytes(at, traffic.read);
        let after = self.markers(&*self.process(at).store);
        for group in 0..KEY_GROUPS {
            if before[group].is_none() && after[group].is_some() {
                self.count_transfer(at, "key group", group as u64);
            }
        }
    }

    /// Follows the data that a member may need: a whole checkpoint, and all that is added after the
    /// faults.
    pub(super) fn count_recovery_bytes(&mut self, old: &Metadata) {
        let is_recovering = self.phase > Phase::Faults;
        let segments = self.kind.metadata.segments.iter();
        let bytes = segments
            .filter(|it| !is_recovering || old.segments.iter().all(|old| old.name != it.name))
            .map(|it| it.bytes + FILE_OVERHEAD * u64::from(it.files))
            .sum();
        let total = &mut self.kind.recovery_bytes;
        *total = if is_recovering {
            *total + bytes
        } else {
            (*total).max(bytes)
        };
    }

    pub(super) fn max_recovery_bytes(&self) -> u64 {
        MAX_READS * self.kind.recovery_bytes + self.max_snapshot_bytes()
    }
}

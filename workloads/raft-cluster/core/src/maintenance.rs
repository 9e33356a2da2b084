//! Decides which commands a member proposes on its own: ticks, automatic compaction, hash checks
//! and disk reports.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_store::StateError;

use crate::alarm::Alarms;
use crate::hash_check::HashCheck;
use crate::header::Header;
use crate::lessor::{Lessor, TICK_INTERVAL_MS};
use crate::proposal::{DiskReport, Op, Tick, Voters};
use crate::view::View;

/// How often the revision is sampled within the retention time.
const RETENTION_SAMPLES: u32 = 10;
/// The longest time between hash checks while the CORRUPT alarm is active.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The settings of [`Maintenance`].
#[derive(Clone, Copy, Debug)]
pub struct MaintenanceConfig {
    /// History older than this is compacted. Zero means no limit.
    pub retention: Duration,
    /// History beyond this size, or a quarter of the free space, is compacted. Zero means no limit.
    pub max_history_bytes: u64,
    /// The time between hash checks.
    pub hash_check_interval: Duration,
}

/// What a member knows about itself and its group.
#[derive(Clone, Debug, Default)]
pub struct MemberFacts {
    pub id: u64,
    /// Its term, if it leads.
    pub leader_term: Option<u64>,
    /// The IDs of the voters.
    pub voters: Vec<u64>,
    /// Its free disk space.
    pub free_bytes: u64,
    /// Whether that is below the reserve.
    pub is_full: bool,
}

/// A member's timers. Followers run them too, so that an election does not restart them.
#[derive(Debug)]
pub struct Maintenance {
    config: MaintenanceConfig,
    next_tick: Duration,
    /// Times and the revisions then, within the retention time.
    samples: VecDeque<(Duration, u64)>,
    /// The newest revision that is older than the retention time.
    expired_revision: u64,
    /// The latest hash check's log index, and when this member first saw it.
    last_check: (u64, Duration),
}

impl Maintenance {
    /// Starts the timers.
    pub fn new(config: MaintenanceConfig, now: Duration) -> Self {
        Self {
            config,
            next_tick: now,
            samples: VecDeque::new(),
            expired_revision: 0,
            last_check: (0, now),
        }
    }

    /// The next command to propose. Wait for its reply before the next call: that is what stops the
    /// lease clock during a stall.
    pub fn poll(
        &mut self,
        now: Duration,
        view: &View<'_>,
        member: &MemberFacts,
    ) -> Result<Option<Op>, StateError> {
        let (header, full_disks) = (view.header()?, Alarms::read(view)?.full_disks);
        self.sample(now, header.revision);
        let check = HashCheck::read(view)?.index;
        if check != self.last_check.0 {
            self.last_check = (check, now);
        }
        let report = |member, is_full| Ok(Some(Op::ReportDisk(DiskReport { member, is_full })));
        if member.voters.contains(&member.id) && full_disks.contains(&member.id) != member.is_full {
            return report(member.id, member.is_full);
        }
        let Some(term) = member.leader_term.filter(|_| !header.is_importing) else {
            return Ok(None);
        };
        if let Some(removed) = full_disks.iter().find(|id| !member.voters.contains(id)) {
            return report(*removed, false);
        }
        let unchecked = now.saturating_sub(self.last_check.1);
        if unchecked >= self.config.hash_check_interval
            || (header.is_corrupt && unchecked >= RECHECK_INTERVAL)
        {
            self.last_check.1 = now;
            return Ok(Some(Op::StartHashCheck(Voters {
                ids: member.voters.clone(),
            })));
        }
        let has_space = 2 * full_disks.len() < member.voters.len();
        let tick = Tick {
            compact_to: self.expired_revision,
            target_bytes: self.target_bytes(&header, if has_space { member.free_bytes } else { 0 }),
        };
        let lessor = Lessor::read(view)?;
        let leases_are_due = header.leases > 0
            && (now >= self.next_tick || lessor.has_backlog || lessor.term < term);
        let history_is_due =
            header.is_purging || tick.compact_to > header.compacted || tick.target_bytes.is_some();
        if !leases_are_due && !history_is_due {
            return Ok(None);
        }
        self.next_tick = now + Duration::from_millis(TICK_INTERVAL_MS);
        Ok(Some(Op::Tick(tick)))
    }

    fn sample(&mut self, now: Duration, revision: u64) {
        let retention = self.config.retention;
        if retention.is_zero() {
            return;
        }
        if self
            .samples
            .back()
            .is_none_or(|(at, _)| *at + retention / RETENTION_SAMPLES <= now)
        {
            self.samples.push_back((now, revision));
        }
        while let Some((_, revision)) = self.samples.pop_front_if(|(at, _)| *at + retention <= now)
        {
            self.expired_revision = revision;
        }
    }

    /// The size to compact towards, if the history is too large. The margin makes steps rare.
    fn target_bytes(&self, header: &Header, free_bytes: u64) -> Option<u64> {
        let limit = self.config.max_history_bytes.min(free_bytes / 4);
        let is_due = self.config.max_history_bytes > 0
            && header.history_bytes > limit
            && header.compacted < header.revision;
        is_due.then_some(limit - limit / 8)
    }
}

//! The failure detector, with each member's latest report.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_wire::stream_processor::MAX_MEMBERS;

use crate::config::Config;
use crate::message::Report;
use crate::metadata::{Owner, ordinal};
use crate::planted::planted;

/// For this many failure timeouts after its return, no key group moves to a member that failed.
const PROBATION_TIMEOUTS: u32 = 3;

struct Member {
    report: Report,
    heard_at: Duration,
    is_live: bool,
    probation_until: Duration,
    /// Until then, a long poll explains why it does not answer its peers.
    busy_until: Duration,
    /// The process before this one, whose reports may still arrive.
    previous_incarnation: Option<u64>,
}

pub(super) struct Members {
    by_ordinal: BTreeMap<u32, Member>,
    /// When the coordinator began to listen.
    since: Duration,
    timeout: Duration,
}

impl Members {
    pub fn new(config: &Config, now: Duration) -> Self {
        Self {
            by_ordinal: BTreeMap::new(),
            since: now,
            timeout: config.failure_timeout(),
        }
    }

    /// Records a report. Returns whether the directives have changed.
    pub fn on_report(&mut self, report: Report, now: Duration) -> bool {
        let Some(ordinal) = ordinal(&report.name).filter(|it| (*it as usize) < MAX_MEMBERS) else {
            return false;
        };
        let member = self.by_ordinal.entry(ordinal).or_insert_with(|| Member {
            report: Report {
                incarnation: report.incarnation,
                ..Report::default()
            },
            heard_at: now,
            is_live: true,
            probation_until: now,
            busy_until: now,
            previous_incarnation: None,
        });
        let has_restarted = member.report.incarnation != report.incarnation;
        let is_outdated = if has_restarted {
            member.is_live && member.previous_incarnation == Some(report.incarnation)
        } else {
            (report.sequence, report.busy_ms) <= (member.report.sequence, member.report.busy_ms)
        };
        if is_outdated
            || planted!(BusyReportsIgnored)
                && report.sequence == member.report.sequence
                && !has_restarted
        {
            return false;
        }
        if has_restarted {
            member.previous_incarnation = Some(member.report.incarnation);
        }
        let (old, new) = (member.report.progress, report.progress);
        let has_returned = has_restarted || !member.is_live;
        if has_returned && !old.is_draining {
            member.probation_until = now + self.timeout * PROBATION_TIMEOUTS;
        }
        if report.busy_ms > 0 {
            member.busy_until = now + self.timeout;
        }
        let is_new = member.report.sequence == 0;
        (member.report, member.heard_at, member.is_live) = (report, now, true);
        if new.wants_rebalance {
            for member in self.by_ordinal.values_mut() {
                member.probation_until = now;
            }
        }
        is_new || has_returned || new.wants_rebalance || old.is_draining != new.is_draining
    }

    pub fn expire(&mut self, now: Duration) {
        for member in self.by_ordinal.values_mut() {
            member.is_live &= now < member.heard_at + self.timeout;
        }
    }

    fn member(&self, name: &str) -> Option<&Member> {
        self.by_ordinal.get(&ordinal(name)?)
    }

    /// The reports of the live members, by ordinal.
    pub fn live(&self) -> impl Iterator<Item = &Report> {
        self.by_ordinal
            .values()
            .filter(|member| member.is_live)
            .map(|member| &member.report)
    }

    /// The report of a live member.
    pub fn get(&self, name: &str) -> Option<&Report> {
        self.member(name)
            .filter(|member| member.is_live)
            .map(|member| &member.report)
    }

    /// The report of a live member that has taken up its part in the attempt.
    pub fn of_owner(&self, owner: &Owner) -> Option<&Report> {
        self.get(&owner.name)
            .filter(|it| it.incarnation == owner.incarnation && it.progress.worker_id == owner.id)
    }

    /// How long a member has been silent.
    pub fn silence(&self, name: &str, now: Duration) -> Duration {
        now.saturating_sub(
            self.member(name)
                .map_or(self.since, |member| member.heard_at),
        )
    }

    /// Whether every live member has had time to report.
    pub fn is_settled(&self, now: Duration) -> bool {
        now >= self.since + self.timeout
    }

    /// Whether a member is in a long poll, or has just ended one.
    pub fn is_busy(&self, name: &str, now: Duration) -> bool {
        self.member(name)
            .is_some_and(|member| now < member.busy_until)
    }

    pub fn is_on_probation(&self, name: &str, now: Duration) -> bool {
        self.member(name)
            .is_some_and(|member| now < member.probation_until)
    }
}

//! The coordinator's record of the shares that members may hold.

use std::collections::{BTreeMap, VecDeque};

use super::message::Report;
use super::shares::{Claim, divide};
use super::{SHARE_EXPIRY, TICK};
use crate::Micros;
use crate::planted::planted;
use crate::ring::TAKEOVER_DELAY;

/// When a silent member's share is reclaimed. A coordinator that is cut off has stopped by then,
/// or it would grant itself the whole limit and keep that as its fallback.
pub(super) const RECLAIM_AFTER: Micros = TAKEOVER_DELAY.as_micros() as Micros + 3 * TICK;
const _: () = assert!(RECLAIM_AFTER >= SHARE_EXPIRY);
/// How long a member keeps its permit when there are fewer permits than busy members.
const ROTATION_INTERVAL: Micros = 4 * TICK;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// By incarnation.
    holders: BTreeMap<u64, Holder>,
}

#[derive(Debug, Default)]
struct Holder {
    report: Report,
    heard_at: Micros,
    /// The `sent_at` and share of each grant that the member may be using, or may still receive.
    grants: VecDeque<(Micros, u32)>,
    /// What it can be granted again without regard to the others. These add up to at most the limit.
    renewable: u32,
    /// Its share once all permits have moved.
    target: u32,
}

impl Holder {
    /// The permits that no other member may get.
    fn held(&self) -> u32 {
        let mut granted = self.grants.iter().map(|(_, share)| *share);
        if planted!(ShareMovesBeforeAck) {
            return granted.next_back().unwrap_or(0).max(self.report.in_flight);
        }
        if planted!(BusyPermitsMove) {
            return granted.max().unwrap_or(0);
        }
        granted.fold(self.report.in_flight, u32::max)
    }
}

impl Ledger {
    /// The latest report of each member.
    pub fn reports(&self) -> impl Iterator<Item = &Report> {
        self.holders.values().map(|it| &it.report)
    }

    /// Stores a report. Returns false for a duplicate or an outdated one.
    pub fn record(&mut self, report: &Report, now: Micros) -> bool {
        let holder = self.holders.entry(report.incarnation).or_default();
        if report.sent_at <= holder.report.sent_at {
            return false;
        }
        holder.grants.retain(|(sent_at, _)| {
            *sent_at >= report.applied && sent_at + SHARE_EXPIRY > report.sent_at
        });
        holder.renewable = holder
            .renewable
            .min(holder.grants.back().map_or(0, |(_, share)| *share));
        (holder.report, holder.heard_at) = (report.clone(), now);
        true
    }

    /// Whether a member has missed several reports.
    pub fn has_silent_member(&self, now: Micros) -> bool {
        self.holders.values().any(|it| now > it.heard_at + 5 * TICK)
    }

    /// Reclaims the shares of silent members and redistributes the limit.
    pub fn rebalance(&mut self, limit: u32, now: Micros) {
        self.holders
            .retain(|_, it| now < it.heard_at + RECLAIM_AFTER);
        let claims = self.holders.values().map(|it| Claim {
            demand: &it.report.demand,
            current: it.target,
        });
        let targets = divide(
            limit,
            &claims.collect::<Vec<_>>(),
            (now / ROTATION_INTERVAL) as usize,
        );
        for (holder, target) in self.holders.values_mut().zip(targets) {
            holder.target = target;
            holder.renewable = holder.renewable.min(target);
        }
    }

    /// The part of a member's target that it can have now.
    pub fn available(&self, incarnation: u64, limit: u32) -> u32 {
        let others = self
            .holders
            .iter()
            .filter(|(other, _)| **other != incarnation);
        let free = others.fold(limit, |free, (_, other)| free.saturating_sub(other.held()));
        let holder = &self.holders[&incarnation];
        holder.target.min(free.max(holder.renewable))
    }

    /// Records the answer to a member's latest report.
    pub fn grant(&mut self, incarnation: u64, share: u32) {
        let holder = self
            .holders
            .get_mut(&incarnation)
            .expect("the report is recorded");
        holder.grants.push_back((holder.report.sent_at, share));
        holder.renewable = share;
    }
}

//! What the owners of a counter let through together, one after the other: the limit holds whoever of them is lost. And nobody
//! doubts his counters where nothing can be.

use std::collections::BTreeMap;

use quorate_rate_limiter_core::ring::{Ring, outlives_its_owner};
use quorate_rate_limiter_core::{Claim, Finding, OnPartition, Source};

use crate::queue::{Time, ms};

/// So long after a change all have read it, and handed over.
const SETTLES: Time = ms(650);

/// See the module.
#[derive(Debug, Default)]
pub struct Losses {
    /// By counter: when how many went on.
    taken: BTreeMap<u128, Vec<(Time, u32)>>,
    /// Whether anything has happened by which counters may be lost.
    may_be: bool,
    changed_at: Time,
}

impl Losses {
    /// It has.
    pub fn may_be(&mut self) {
        self.may_be = true;
    }

    /// What is on its way when the ring changes again may be left behind.
    pub fn changed(&mut self, ring: &Ring, now: Time) {
        self.may_be |= !ring.is_first() && now < self.changed_at + SETTLES;
        self.changed_at = now;
    }

    /// Whatever was said of a claim.
    pub fn judge_doubt(&self, finding: &Finding) {
        assert!(
            self.may_be || !matches!(finding.source, Source::Doubt(_)),
            "doubt: nothing was lost"
        );
    }

    /// A request goes on by the word of an owner, in a window of this length. With it he knows of so many, and is one of so many
    /// members; none, where he lent it.
    pub fn taken(&mut self, claim: &Claim, owner: Option<(u32, u32)>, length: Time, now: Time) {
        // Of these the last seconds are lost, and nobody refuses for a day.
        if outlives_its_owner(claim.key) {
            return;
        }
        let taken = self.taken.entry(claim.key).or_default();
        taken.retain(|(at, _)| at + length > now);
        taken.push((now, claim.cost));
        let count: u32 = taken.iter().map(|(_, cost)| cost).sum();
        let limit = claim.quota.limit;
        let is_excused = match claim.on_partition {
            OnPartition::Deny => false,
            OnPartition::Allow => true,
            // The next owner's share may have come before what the last one lent.
            OnPartition::Local => owner
                .is_none_or(|(known, members)| known + limit / members * (members - 1) <= limit),
        };
        assert!(
            count <= limit || is_excused,
            "bound: all owners together let {count} of {limit} through in a window"
        );
    }
}

//! Whether a member has all that was counted of what is its own. Who has not answers as `onPartition` says, for one window.
//!
//! Roots change hands by slots. With each goes a deed, behind its counters: it is good for one version of the ring, and says until
//! when something counts that was lost on the way before. Whoever has a slot by a ring and no deed for that takes everything for
//! lost that anybody may have let through; a deed that comes late ends that.
//!
//! In a ring that nobody has ever left nothing is taken for lost: so a group begins with whole limits, however its members meet.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Id, LAPSE, Ring, SLOTS, Succession, is_everybodys, slot};
use crate::planted::planted;
use crate::rules::LONG;
use crate::{Claim, Decision, Micros, OnPartition, Quota, Source};

/// Nobody refuses for longer: counters of longer windows outlive their owners.
const LONGEST: Duration = Duration::from_micros(LONG);

/// What a member vouches for to another: for each how long something counts in the longest windows that it does not know of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vouched {
    /// The slots that are the other's now.
    pub slots: Vec<(u16, Micros)>,
    /// To one who is new: this member's part of the counters that all have.
    pub everybodys: Option<Micros>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Deed {
    version: u64,
    /// From then on nothing counts that was lost.
    whole_at: Duration,
}

/// Those of one process. Times are its own, as the seat's are.
#[derive(Debug)]
pub struct Deeds {
    id: Id,
    /// Of the last ring that it saw.
    version: u64,
    slots: Vec<Deed>,
    /// Of the counters that all have, by the ring in which it began to take part; and how many others were there.
    everybodys: (Deed, usize),
    /// The same, by those who have vouched for their parts.
    vouched: (Deed, usize),
}

/// Of what is taken for lost now: those who had it may go on deciding, and spending what they lent, until that has lapsed.
fn lost(now: Duration) -> Duration {
    match planted!(BeginsAnew) {
        true => Duration::ZERO,
        false => now + LAPSE + LONGEST,
    }
}

/// Whether nobody came and went between both: who has a slot by both had it all the time.
fn is_straight(before: &Ring, after: &Ring) -> bool {
    let came = after.ids().filter(|id| !before.has(id)).count();
    let names = before.members.keys();
    let went = names.filter(|it| !after.members.contains_key(*it)).count();
    after.version - before.version == (came + went) as u64
}

impl Deeds {
    /// Of a process that has seen no ring.
    #[must_use]
    pub fn new(id: Id) -> Self {
        Self {
            id,
            version: 0,
            slots: vec![Deed::default(); SLOTS.into()],
            everybodys: Default::default(),
            vouched: Default::default(),
        }
    }

    /// It goes by a newer ring, before it decides by that.
    pub fn learn(&mut self, before: &Ring, after: &Ring, now: Duration) {
        let version = after.version;
        self.version = version;
        if !after.has(&self.id) {
            return;
        }
        let whole_at = match after.is_first() {
            true => Duration::ZERO,
            false => lost(now),
        };
        let stays = before.has(&self.id) && is_straight(before, after);
        for (slot, deed) in (0..).zip(&mut self.slots) {
            if deed.version == version || !after.owns(&self.id.name, slot) {
                continue;
            }
            match stays && deed.version == before.version {
                true => deed.version = version,
                false => *deed = Deed { version, whole_at },
            }
        }
        if !before.has(&self.id) {
            self.everybodys = (Deed { version, whole_at }, after.members.len() - 1);
            self.look_at_everybodys();
        }
    }

    /// What it vouches for, by name, when it has handed over the counters of a change.
    pub fn give(&mut self, change: &Succession, now: Duration) -> BTreeMap<String, Vouched> {
        let (before, after) = (change.before(), change.after());
        // Under a version that was missed somebody else may have counted.
        let is_next = before.has(&self.id) && before.version + 1 == after.version;
        let rest = |deed: &Deed| match planted!(DoubtStaysBehind) {
            true => 0,
            false => deed.whole_at.saturating_sub(now).as_micros() as Micros,
        };
        let mut given = BTreeMap::<String, Vouched>::new();
        for (slot, deed) in (0..SLOTS).zip(&mut self.slots) {
            let was_own = before.owns(&self.id.name, slot.into());
            let heir = was_own.then(|| after.owner(slot.into())).flatten();
            let Some(heir) = heir.filter(|heir| *heir != self.id.name) else {
                continue;
            };
            if deed.version != before.version {
                // It is back already, and what came with it has just been given away.
                deed.whole_at = lost(now);
            } else if is_next {
                let vouched = given.entry(heir.to_owned()).or_default();
                vouched.slots.push((slot, rest(deed)));
            }
        }
        for name in change.joining().filter(|_| is_next && after.has(&self.id)) {
            let vouched = given.entry(name.to_owned()).or_default();
            vouched.everybodys = Some(rest(&self.everybodys.0));
        }
        given
    }

    /// Another has handed over all that is this member's by this version of the ring.
    pub fn take(&mut self, version: u64, vouched: &Vouched, now: Duration) {
        let deed = |rest: Micros| Deed {
            version,
            whole_at: now + Duration::from_micros(rest).min(LAPSE + LONGEST),
        };
        // By a later ring it may have given some away before these came.
        if version < self.version {
            return;
        }
        for (slot, rest) in &vouched.slots {
            if let Some(own) = self.slots.get_mut(usize::from(*slot)) {
                *own = deed(*rest);
            }
        }
        if let Some(mut deed) = vouched.everybodys.map(deed) {
            let (known, mut count) = self.vouched;
            match known.version == version {
                true => deed.whole_at = deed.whole_at.max(known.whole_at),
                false => count = 0,
            }
            self.vouched = (deed, count + 1);
            self.look_at_everybodys();
        }
    }

    fn look_at_everybodys(&mut self) {
        let (own, vouched) = (self.everybodys, self.vouched);
        if (own.0.version, own.1) == (vouched.0.version, vouched.1) {
            self.everybodys = vouched;
        }
    }

    /// For how long something may still count in a counter that the member does not know of.
    #[must_use]
    pub fn doubt(&self, (key, root): (u128, u64), quota: &Quota, now: Duration) -> Option<Micros> {
        let deed = match is_everybodys(key) {
            true => self.everybodys.0,
            false => self.slots[usize::from(slot(root))],
        };
        let shorter = LONGEST.checked_sub(Duration::from_micros(quota.length()))?;
        let rest = deed.whole_at.checked_sub(now + shorter)?;
        Some(rest.as_micros() as Micros).filter(|rest| *rest > 0)
    }

    /// Decides on claims as one of so many members; `decide` has the counters. What these refuse is over the limit whatever was
    /// lost. Of the rest, while there is doubt, `Deny` lets nothing through, `Allow` all, and `Local` what is not the others' shares.
    pub fn decide(
        &self,
        claims: &[Claim],
        members: u32,
        now: Duration,
        decide: impl FnOnce(&[Claim]) -> Decision,
    ) -> Decision {
        let doubt = |claim: &Claim| self.doubt((claim.key, claim.root), &claim.quota, now);
        if claims.iter().all(|claim| doubt(claim).is_none()) {
            return decide(claims);
        }
        let careful = claims.iter().map(|claim| {
            let (most, members) = (claim.quota.most(), members.max(1));
            let reserved = match doubt(claim).map(|_| claim.on_partition) {
                None | Some(OnPartition::Allow) => 0,
                Some(OnPartition::Local) => most / members * (members - 1),
                Some(OnPartition::Deny) => u32::MAX,
            };
            Claim {
                reserved: claim.reserved.max(reserved),
                ..claim.clone()
            }
        });
        let mut decision = decide(&careful.collect::<Vec<_>>());
        for (claim, finding) in claims.iter().zip(&mut decision.findings) {
            let Some(rest) = doubt(claim) else { continue };
            finding.source = Source::Doubt(rest);
            if claim.on_partition == OnPartition::Deny && !finding.fits {
                finding.wait = finding.wait.map(|_| rest);
            }
        }
        decision
    }
}

//! Tracks which counters may have lost usage in an ownership change. Those are in doubt: `onPartition` applies for one window.
//!
//! Ownership moves by slot. After a slot's counters, the old owner sends a receipt. It is valid for one ring version and says
//! how long usage lost in earlier changes may still count. An owner without a receipt assumes that any amount of usage was
//! lost. A late receipt ends that assumption.
//!
//! Nothing is assumed lost in a ring that no member has ever left, so a new cluster starts with full limits in any join order.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Id, LAPSE, Ring, SLOTS, Succession, is_everybodys, slot};
use crate::planted::planted;
use crate::rules::LONG;
use crate::{Claim, Decision, Micros, OnPartition, Quota, Source};

/// The longest window that can be in doubt. Counters of longer windows are replicated.
const LONGEST: Duration = Duration::from_micros(LONG);

/// Confirms a complete handover. Each value is how long previously lost usage may still count in the longest window.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vouched {
    /// The slots that the recipient now owns.
    pub slots: Vec<(u16, Micros)>,
    /// For a joining member: covers the sender's part of the gossip counters.
    pub everybodys: Option<Micros>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Deed {
    version: u64,
    /// From this time on, no lost usage counts.
    whole_at: Duration,
}

/// The in-doubt state of one process. Times are on its own clock, like those of the ownership lease.
#[derive(Debug)]
pub struct Deeds {
    id: Id,
    /// The version of the last ring seen.
    version: u64,
    slots: Vec<Deed>,
    /// The state of the gossip counters as of the ring that this process joined, and the number of peers then.
    everybodys: (Deed, usize),
    /// The same from the receipts so far, and their number.
    vouched: (Deed, usize),
}

/// When usage that is assumed lost now stops counting. The old owner and its leases may be active for the takeover delay.
fn lost(now: Duration) -> Duration {
    match planted!(BeginsAnew) {
        true => Duration::ZERO,
        false => now + LAPSE + LONGEST,
    }
}

/// Whether no member both joined and left between the two rings. If so, a slot owned in both was owned throughout.
fn is_straight(before: &Ring, after: &Ring) -> bool {
    let came = after.ids().filter(|id| !before.has(id)).count();
    let names = before.members.keys();
    let went = names.filter(|it| !after.members.contains_key(*it)).count();
    after.version - before.version == (came + went) as u64
}

impl Deeds {
    /// Creates the state of a process that has seen no ring.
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

    /// Applies a newer ring. Call it before deciding by that ring.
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

    /// The receipts to send, by recipient, after the counters of a change have been handed over.
    pub fn give(&mut self, change: &Succession, now: Duration) -> BTreeMap<String, Vouched> {
        let (before, after) = (change.before(), change.after());
        // Under a missed version, another member may have counted.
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
                // The slot has already returned, and the counters that came back with it were just handed over.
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

    /// Records that another member has completed its handover for this ring version.
    pub fn take(&mut self, version: u64, vouched: &Vouched, now: Duration) {
        let deed = |rest: Micros| Deed {
            version,
            whole_at: now + Duration::from_micros(rest).min(LAPSE + LONGEST),
        };
        // Under a later ring, this member may have passed some slots on before these counters arrived.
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

    /// How long lost usage may still count in this counter. `None` if it is not in doubt.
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

    /// Decides claims with `decide`, which runs on the local counters. What they refuse is over limit whatever was lost.
    /// Otherwise, in doubt, `Deny` allows nothing, `Allow` holds nothing back, and `Local` holds back the other members' shares.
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

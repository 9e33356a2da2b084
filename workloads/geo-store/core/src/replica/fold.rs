//! Folding: moves the counter entries of stopped actors into one of them, so that restarts do not grow a counter for ever.
//!
//! One update removes the entries, and attaches their sum to a carrier. The sum counts only while the carrier has no removal.
//! Only stable entries are folded, so a concurrent delete has observed them all, and removes the carrier too.

use super::entry::{Absorbed, Entry, EntryId, Kind};
use super::row::Row;
use crate::causal::Dot;

pub const COUNTERS: [Kind; 2] = [Kind::G_COUNTER, Kind::PN_COUNTER];

/// The entry that would receive the sum, if at least two entries are eligible. An earlier carrier is preferred.
pub fn carrier(row: &Row, kind: Kind, is_eligible: impl Fn(&Entry) -> bool) -> Option<EntryId> {
    let eligible = || row.live(kind).filter(|entry| is_eligible(entry));
    eligible().nth(1)?;
    let candidates = eligible().filter(|entry| entry.removal.is_none());
    Some(candidates.max_by_key(|entry| absorbed_entries(entry))?.id)
}

/// Folds the eligible entries of one kind, as the update `by`.
pub fn fold(row: &mut Row, kind: Kind, by: Dot, is_eligible: impl Fn(&Entry) -> bool) {
    let Some(carrier) = carrier(row, kind, &is_eligible) else {
        return;
    };
    let is_folded =
        |entry: &Entry| entry.id.kind == kind && entry.id != carrier && is_eligible(entry);
    let (mut entries, mut total) = (0u64, 0i128);
    for entry in row.all_live().filter(|entry| is_folded(entry)) {
        entries = entries
            .saturating_add(absorbed_entries(entry))
            .saturating_add(1);
        total = total.saturating_add(entry.net_total());
    }
    row.remove(by, is_folded);
    if let Some(carrier) = row.live_mut(carrier) {
        if let Some(earlier) = &carrier.absorbed {
            entries = entries.saturating_add(earlier.entries);
            total = total.saturating_add(earlier.total);
        }
        carrier.absorbed = Some(Box::new(Absorbed { entries, by, total }));
    }
}

/// Whether the update `by` is a fold that builds on one which the `local` row lacks, as on a restored
/// disk. The earlier fold's entries would then count both by themselves and in the carrier.
pub fn skips_fold(local: &Row, delta: &Row, by: Dot) -> bool {
    let known = |id| local.get(id).map_or(0, absorbed_entries);
    let is_carrier = |entry: &&Entry| entry.absorbed.as_ref().is_some_and(|it| it.by == by);
    let mut carriers = delta.entries.iter().filter(is_carrier);
    carriers.any(|carrier| {
        let is_removed = local.get(carrier.id).is_some_and(|it| it.removal.is_some());
        let entries = delta.entries.iter();
        let folded = entries.filter(|it| it.id.kind == carrier.id.kind && !it.is_live());
        let expected = folded
            .map(|it| known(it.id).saturating_add(1))
            .fold(known(carrier.id), u64::saturating_add);
        !is_removed && absorbed_entries(carrier) > expected
    })
}

/// Whether an entry of the row carries a fold.
pub fn has_fold(row: &Row) -> bool {
    row.entries.iter().any(|it| it.absorbed.is_some())
}

fn absorbed_entries(entry: &Entry) -> u64 {
    entry
        .absorbed
        .as_ref()
        .map_or(0, |absorbed| absorbed.entries)
}

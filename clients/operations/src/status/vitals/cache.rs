//! The vital figures of a Cache: its keys against its memory limit, and its hit ratio.

use quorate_wire::cache::CacheMemberStatus;

use super::{GROUP_FREE_BYTES, KindVitals, Sources, percent};
use crate::status::format::{bytes, count};

pub(super) const VITALS: KindVitals = KindVitals {
    kind: "Cache",
    free_bytes: Some(GROUP_FREE_BYTES),
    read: |sources| vec![("Cache memory", memory(sources)), ("Keys", keys(sources))],
};

fn memory(sources: &Sources<'_>) -> Option<String> {
    let statuses = sources.statuses::<CacheMemberStatus>().into_iter();
    let (name, fullest) = statuses.max_by_key(|(_, it)| it.used_bytes)?;
    Some(format!(
        "at most {}, {}% of its limit of {} ({name})",
        bytes(fullest.used_bytes),
        percent(fullest.used_bytes, fullest.budget_bytes),
        bytes(fullest.budget_bytes)
    ))
}

fn keys(sources: &Sources<'_>) -> Option<String> {
    let statuses = sources.statuses::<CacheMemberStatus>();
    if statuses.is_empty() {
        return None;
    }
    let mut total = CacheMemberStatus::default();
    for (_, status) in statuses {
        total.hits += status.hits;
        total.misses += status.misses;
        // A replica has its primary's keys.
        if status.shard_assignment().is_none_or(|it| it.is_primary) {
            total.keys += status.keys;
            total.evicted += status.evicted;
        }
    }
    let hits = total.hit_percent().map(|it| format!(", {it}% hits"));
    Some(format!(
        "{} stored, {} evicted{}",
        count(total.keys),
        count(total.evicted),
        hits.unwrap_or_default()
    ))
}

//! The vital figures of a KvStore: its ranges' health, and its unsettled eventual writes.

use quorate_wire::kv_store::KvStoreMemberStatus;

use super::{GROUP_FREE_BYTES, KindVitals, Sources, sum};
use crate::status::format::{count, counted};
use crate::status::members::leader;

pub(super) const VITALS: KindVitals = KindVitals {
    kind: "KvStore",
    free_bytes: Some(GROUP_FREE_BYTES),
    read: |sources| vec![("Ranges", ranges(sources)), ("Eventual", eventual(sources))],
};

fn ranges(sources: &Sources<'_>) -> Option<String> {
    let status: KvStoreMemberStatus = leader(sources.rows)?.kind_status()?;
    let placement = status.placement?;
    Some(format!(
        "{} in all, {} under-replicated, {} unavailable, {} moving",
        count(placement.ranges),
        count(placement.under_replicated_ranges),
        count(placement.unavailable_ranges),
        count(placement.moving_ranges)
    ))
}

fn eventual(sources: &Sources<'_>) -> Option<String> {
    let total = |metric: &str, noun: &str| Some(counted(sum(&sources.samples(metric))?, noun));
    Some(format!(
        "{} and {} on all members",
        total("quorate_kv_store_pending_writes", "pending write")?,
        total("quorate_kv_store_hints", "hint")?
    ))
}

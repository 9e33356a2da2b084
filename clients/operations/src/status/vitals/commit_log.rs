//! The vital figures of a CommitLog: its partitions' health, and its consumer groups' lag.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{KindVitals, Sources, sum};
use crate::status::format::counted;

const MAX_NAMED_GROUPS: usize = 3;

pub(super) const VITALS: KindVitals = KindVitals {
    kind: "CommitLog",
    free_bytes: Some("quorate_commit_log_free_bytes"),
    read: |sources| {
        vec![
            ("Partitions", partitions(sources)),
            ("Consumer lag", consumer_lag(sources)),
        ]
    },
};

fn partitions(sources: &Sources<'_>) -> Option<String> {
    let total = |state: &str| sources.total(&format!("quorate_commit_log_{state}_partitions"));
    Some(format!(
        "{} led, {} under-replicated, {} below min.insync.replicas, {} offline",
        total("leader")?,
        total("under_replicated")?,
        total("under_min_isr")?,
        total("offline")?
    ))
}

/// A partition's leader reports its end, and a group's coordinator the committed offset.
fn consumer_lag(sources: &Sources<'_>) -> Option<String> {
    let omitted = sum(&sources.samples("quorate_commit_log_omitted_offset_series"))?;
    let ends = highest(sources, "quorate_commit_log_high_watermark");
    let mut is_partial = omitted > 0 || sources.rows.iter().any(|row| row.metrics.is_none());
    let mut lags = BTreeMap::<&str, u64>::new();
    for ([group, topic, partition], offset) in
        highest(sources, "quorate_commit_log_committed_offset")
    {
        match ends.get(&["", topic, partition]) {
            Some(end) => *lags.entry(group).or_default() += end.saturating_sub(offset),
            None => is_partial = true,
        }
    }
    let mut lags = Vec::from_iter(lags);
    lags.sort_by_key(|(_, lag)| Reverse(*lag));
    let named = lags.iter().take(MAX_NAMED_GROUPS);
    let named = named.map(|(group, lag)| format!("{} in group {group}", counted(lag, "record")));
    let mut figures = Vec::from_iter(named).join(", ");
    if lags.is_empty() {
        figures += "no committed offsets";
    } else if lags.len() > MAX_NAMED_GROUPS {
        figures += &format!(", and {} more", lags.len() - MAX_NAMED_GROUPS);
    }
    if is_partial {
        figures += "; some offsets could not be read";
    }
    Some(figures)
}

/// By group, topic and partition. Two brokers report the same offset while its leader changes.
fn highest<'a>(sources: &Sources<'a>, metric: &str) -> BTreeMap<[&'a str; 3], u64> {
    let mut offsets = BTreeMap::<_, u64>::new();
    for sample in sources.samples(metric) {
        let key = ["group", "topic", "partition"].map(|label| sample.label(label));
        let offset = offsets.entry(key).or_default();
        *offset = (*offset).max(sample.value as u64);
    }
    offsets
}

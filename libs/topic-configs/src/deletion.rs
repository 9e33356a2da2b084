//! The changes of a topic config that delete stored records.

use crate::table::has_policy;

/// What changing a config to `new` deletes. If the `old` value is unknown, it may have kept
/// everything. An invalid value deletes nothing, because the brokers refuse it.
pub fn deletion(name: &str, old: Option<&str>, new: &str) -> Option<&'static str> {
    // -1 is unlimited.
    let amount = |it: &str| Some(u64::try_from(it.parse::<i64>().ok()?).unwrap_or(u64::MAX));
    let amounts = amount(new).zip(old.map_or(Some(u64::MAX), amount));
    let is_lower = amounts.is_some_and(|(new, old)| new < old);
    let gains = |policy| has_policy(new, policy) && !old.is_some_and(|it| has_policy(it, policy));
    Some(match name {
        "retention.ms" if is_lower => "records older than retention.ms are deleted",
        "retention.bytes" if is_lower => "the oldest records beyond retention.bytes are deleted",
        "delete.retention.ms" if is_lower => "older tombstones are deleted",
        "min.compaction.lag.ms" if is_lower => "compaction deletes younger records",
        "cleanup.policy" if gains("delete") && gains("compact") => {
            "records are deleted by retention and by compaction"
        }
        "cleanup.policy" if gains("delete") => "records beyond the retention are deleted",
        "cleanup.policy" if gains("compact") => "all but the last record of each key are deleted",
        _ => return None,
    })
}

/// Why a config must not be reset to its default unless a manifest names that value.
pub fn reset_risk(name: &str, old: &str, default: &str) -> Option<&'static str> {
    let ends_compaction =
        name == "cleanup.policy" && has_policy(old, "compact") && !has_policy(default, "compact");
    deletion(name, Some(old), default)
        .or(ends_compaction.then_some("the topic is no longer compacted"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keeping_less_deletes() {
        for (name, old, new, deletes) in [
            ("retention.ms", Some("-1"), "5", true),
            ("retention.ms", Some("6"), "5", true),
            ("retention.ms", Some("5"), "5", false),
            ("retention.ms", Some("5"), "-1", false),
            ("retention.ms", Some("5"), "7d", false),
            ("retention.ms", None, "5", true),
            ("retention.ms", None, "-1", false),
            ("retention.bytes", Some("-1"), "0", true),
            ("delete.retention.ms", Some("6"), "5", true),
            ("min.compaction.lag.ms", Some("6"), "0", true),
            ("cleanup.policy", Some("compact"), "delete", true),
            ("cleanup.policy", Some("delete"), "compact", true),
            ("cleanup.policy", Some("compact"), "compact,delete", true),
            ("cleanup.policy", Some("delete, compact"), "compact", false),
            ("segment.ms", Some("6"), "5", false),
        ] {
            let found = deletion(name, old, new);
            assert_eq!(found.is_some(), deletes, "{name} {old:?} {new}");
        }
    }
}

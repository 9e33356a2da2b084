//! Local fallback: decides debits whose owner is unreachable, according to the rule's `onPartition`.

use crate::{Debit, DebitResult, Decision, Micros, OnPartition, Source};

/// The retry time reported for `Deny`. It is a guess: the owner may return at any time.
const DENY_RETRY_AFTER: Micros = 1_000_000;

/// Decides debits against this member's `1 / members` share of each limit. `decide` runs on the local counters.
pub fn decide_local_fallback(
    debits: &[Debit],
    members: u32,
    decide: impl FnOnce(&[Debit]) -> Decision,
) -> Vec<DebitResult> {
    let shares = debits.iter().map(|debit| Debit {
        // A different key from the real counter, which this member may own later.
        key: !debit.key ^ u128::from(members),
        shard_key: 0,
        quota: debit.quota.shared_by(members),
        // Shares are consumed all or nothing, so each must refuse exactly when its rule would.
        is_shadow: debit.is_shadow || debit.on_partition == OnPartition::Allow,
        reserved: match debit.on_partition {
            OnPartition::Deny => u32::MAX,
            OnPartition::Local | OnPartition::Allow => debit.reserved,
        },
        ..debit.clone()
    });
    let shares: Vec<_> = shares.collect();
    let found = debits.iter().zip(decide(&shares).results);
    let found = found.map(|(debit, share)| match debit.on_partition {
        OnPartition::Local => DebitResult {
            source: Source::LocalFallback,
            ..share
        },
        OnPartition::Deny => DebitResult::without_counter(false, 0, DENY_RETRY_AFTER),
        OnPartition::Allow => DebitResult::without_counter(true, debit.quota.capacity(), 0),
    });
    found.collect()
}

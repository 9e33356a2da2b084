//! Local fallback: decides claims whose owner is unreachable, according to the rule's `onPartition`.

use crate::{Claim, ClaimResult, Decision, Micros, OnPartition, Source};

/// The retry time reported for `Deny`. It is a guess: the owner may return at any time.
const DENY_RETRY_AFTER: Micros = 1_000_000;

/// Decides claims against this member's `1 / members` share of each limit. `decide` runs on the local counters.
pub fn decide_local_fallback(
    claims: &[Claim],
    members: u32,
    decide: impl FnOnce(&[Claim]) -> Decision,
) -> Vec<ClaimResult> {
    let shares = claims.iter().map(|claim| Claim {
        // A different key from the real counter, which this member may own later.
        key: !claim.key ^ u128::from(members),
        shard_key: 0,
        quota: claim.quota.shared_by(members),
        // Shares are consumed all or nothing, so each must refuse exactly when its rule would.
        is_shadow: claim.is_shadow || claim.on_partition == OnPartition::Allow,
        reserved: match claim.on_partition {
            OnPartition::Deny => u32::MAX,
            OnPartition::Local | OnPartition::Allow => claim.reserved,
        },
        ..claim.clone()
    });
    let shares: Vec<_> = shares.collect();
    let found = claims.iter().zip(decide(&shares).results);
    let found = found.map(|(claim, share)| match claim.on_partition {
        OnPartition::Local => ClaimResult {
            source: Source::LocalFallback,
            ..share
        },
        OnPartition::Deny => ClaimResult::without_counter(false, 0, DENY_RETRY_AFTER),
        OnPartition::Allow => ClaimResult::without_counter(true, claim.quota.capacity(), 0),
    });
    found.collect()
}

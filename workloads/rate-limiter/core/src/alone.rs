//! Local fallback: decides claims whose owner is unreachable, according to the rule's `onPartition`.

use crate::{Claim, Decision, Finding, Micros, OnPartition, Source};

/// The retry time reported for `Deny`. It is a guess: the owner may return at any time.
const UNTIL_BACK: Micros = 1_000_000;

/// Decides claims against this member's `1 / members` share of each limit. `decide` runs on the local counters.
pub fn decide_alone(
    claims: &[Claim],
    members: u32,
    decide: impl FnOnce(&[Claim]) -> Decision,
) -> Vec<Finding> {
    let shares = claims.iter().map(|claim| Claim {
        // A different key from the real counter, which this member may own later.
        key: !claim.key ^ u128::from(members),
        root: 0,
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
    let found = claims.iter().zip(decide(&shares).findings);
    let found = found.map(|(claim, share)| match claim.on_partition {
        OnPartition::Local => Finding {
            source: Source::Alone,
            ..share
        },
        OnPartition::Deny => Finding::without_counter(false, 0, UNTIL_BACK),
        OnPartition::Allow => Finding::without_counter(true, claim.quota.most(), 0),
    });
    found.collect()
}

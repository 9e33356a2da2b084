//! What is said of counters whose owner cannot be asked: by this member's share of the limit, unless the rule says otherwise.

use crate::{Claim, Decision, Finding, Micros, OnPartition, Source};

/// Nobody knows when an owner is back.
const UNTIL_BACK: Micros = 1_000_000;

/// Decides on claims as one of so many members; `decide` has this member's own counters.
pub fn decide_alone(
    claims: &[Claim],
    members: u32,
    decide: impl FnOnce(&[Claim]) -> Decision,
) -> Vec<Finding> {
    let shares = claims.iter().map(|claim| Claim {
        // Another counter than the owner's, which this member may be one day.
        key: !claim.key ^ u128::from(members),
        root: 0,
        quota: claim.quota.shared_by(members),
        // All shares are taken or none: each must refuse exactly where its rule does.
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

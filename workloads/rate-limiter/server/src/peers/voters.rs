//! Determines from a member's ordinal whether it is a Raft voter.

use quorate_wire::rate_limiter::VOTERS;

/// Splits a member's name into its pool name and ordinal.
pub(super) fn split_ordinal(name: &str) -> Option<(&str, usize)> {
    let (pool, number) = name.rsplit_once('-')?;
    Some((pool, number.parse().ok()?))
}

/// Whether this member is, or will become, a voter in the metadata group.
pub fn is_voter(name: &str) -> bool {
    split_ordinal(name).is_none_or(|(_, number)| number < VOTERS.into())
}

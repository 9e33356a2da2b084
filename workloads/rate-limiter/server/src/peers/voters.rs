//! Who has a vote: its name says so.

use quorate_wire::rate_limiter::VOTERS;

/// What the names of a pool's members begin with, and this one's number.
pub(super) fn numbered(name: &str) -> Option<(&str, usize)> {
    let (pool, number) = name.rsplit_once('-')?;
    Some((pool, number.parse().ok()?))
}

/// Whether the member of this name is one of the group, or is to be.
pub fn votes(name: &str) -> bool {
    numbered(name).is_none_or(|(_, number)| number < VOTERS.into())
}

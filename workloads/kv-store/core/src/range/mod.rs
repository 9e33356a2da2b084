//! A range: a span of the keyspace whose state machine runs in its own Raft group.
//!
//! Invariants:
//! - A key belongs to at most one range that is not sealed. Each request is checked against the
//!   range's own descriptor, so a stale route costs only a retry.
//! - A write with a request ID takes effect at most once, also across splits and merges.
//! - A key's versions increase. So do the stamps of a Mixed key.
//! - The value of a key with an intent changes only when that intent is resolved.

#[cfg(test)]
mod changelog_tests;
mod dedup;
mod expiry;
mod intents;
pub(crate) mod layout;
mod limits;
mod machine;
mod read;
mod request;
mod request_id;
mod response;
mod restore;
mod space;
mod split_merge;
mod state;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod view;
mod writer;

pub use limits::{Limits, MAX_MERGE_BYTES};
pub use machine::{RangeMachine, first_range};
pub(crate) use read::EXPORT_PAGE_ITEMS;
pub use read::read;
pub use request::*;
pub use request_id::{RequestId, RequestIds};
pub use response::*;
pub use state::*;
pub use view::RangeView;

//! RateLimiter: its rules as members read them, its limits, and what a member says of itself beyond what every member does.

mod limits;
mod rule;
mod rule_set;
mod status;

pub use limits::*;
pub use rule::*;
pub use rule_set::*;
pub use status::*;

/// Of the members of a cluster so many vote, the first ones.
pub const VOTERS: u8 = 5;

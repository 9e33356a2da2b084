//! What the operator and RateLimiter servers share: rules, numeric settings and status fields.

mod backpressure;
mod limits;
mod rule;
mod rule_set;
mod status;

pub use backpressure::*;
pub use limits::*;
pub use rule::*;
pub use rule_set::*;
pub use status::*;

/// Number of voters. They are the members with the lowest ordinals.
pub const VOTERS: u8 = 5;

//! Cache: its limits, how its keys are shared out, and what a member says of itself beyond what every member does.

mod layout;
mod limits;
mod status;

pub use layout::*;
pub use limits::*;
pub use status::*;

/// How many members a cluster can have: the most shards, each with the most replicas.
pub const MOST_MEMBERS: usize = 600;

/// How many members of a cluster vote, those with the lowest numbers.
pub const VOTERS: u8 = 3;

//! What the operator and Cache servers share: numeric settings, the resharding request and status fields.

mod layout;
mod limits;
mod status;

pub use layout::*;
pub use limits::*;
pub use status::*;

/// How many members a cluster can have: the most shards, each with the most replicas.
pub const MAX_MEMBERS: usize = 600;

/// Number of voters. They are the members with the lowest ordinals.
pub const VOTERS: u8 = 3;

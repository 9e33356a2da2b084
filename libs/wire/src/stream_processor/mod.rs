//! What the operator and StreamProcessor members share: the job, its connections, numeric settings
//! and status fields.

mod connections;
mod job;
mod limits;
mod status;

pub use connections::*;
pub use job::*;
pub use limits::*;
pub use status::*;

/// The maximum number of members.
pub const MAX_MEMBERS: usize = 64;

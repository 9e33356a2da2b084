//! What the operator and KvStore members share: numeric settings, the resize request and status
//! fields.

mod limits;
mod size;
mod status;

pub use limits::*;
pub use size::*;
pub use status::*;

/// The maximum number of members.
pub const MAX_MEMBERS: usize = 100;

/// The first 3 or 5 members vote in the metadata group, so every majority includes one of this
/// many lowest ordinals. A member that knows no peer contacts them.
pub const SEEDS: u32 = 3;

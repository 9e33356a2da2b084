//! CommitLog: limits, scaling and kind-specific broker status.

mod limits;
mod size;
mod status;

pub use limits::*;
pub use size::*;
pub use status::*;

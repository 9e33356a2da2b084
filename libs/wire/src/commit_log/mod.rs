//! What the operator and CommitLog brokers share: numeric settings, the scaling request and status fields.

mod limits;
mod size;
mod status;

pub use limits::*;
pub use size::*;
pub use status::*;

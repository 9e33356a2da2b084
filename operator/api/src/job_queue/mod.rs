//! JobQueue: a replicated job scheduler with pools of workers.

mod pool;
mod scheduling;
mod spec;
mod status;
mod tenant;

pub use pool::*;
pub use scheduling::*;
pub use spec::*;
pub use status::*;
pub use tenant::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/job-queue.yaml");

//! JobQueue: a replicated job scheduler with pools of workers.

mod files;
mod pool;
mod pricing;
mod resources;
mod scheduling;
mod spec;
mod status;
mod tenant;
mod webhook;

pub use files::*;
pub use pool::*;
pub use pricing::*;
pub use resources::*;
pub use scheduling::*;
pub use spec::*;
pub use status::*;
pub use tenant::*;
pub use webhook::*;

/// Validation test cases as YAML: a list of [`crate::cases::Case`].
pub const CASES: &str = include_str!("../../testdata/job-queue.yaml");

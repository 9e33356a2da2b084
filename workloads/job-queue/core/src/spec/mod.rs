//! The documents that tenants submit, and their validation.

mod cron;
mod job;
mod workflow;

pub use cron::{ConcurrencyPolicy, CronSpec};
pub use job::{JobSpec, MAX_OUTPUT_BYTES, MAX_REPLICAS, POD_COUNT};
pub(crate) use job::{check_name, is_default};
pub use workflow::{Condition, TaskSpec, WorkflowSpec};
pub(crate) use workflow::{MAX_WORKFLOW_JOBS, input_variable};

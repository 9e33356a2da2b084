//! The documents that tenants submit, and their validation.

mod cron;
mod dependency;
pub(crate) mod item_list;
mod job;
mod job_access;
mod schedule;
mod task;
mod webhook;
mod workflow;

pub use cron::{Backfill, ConcurrencyPolicy, CronSpec, Trigger};
pub(crate) use dependency::MAX_DEPENDENCIES;
pub use dependency::{Condition, Predecessor};
pub use job::{JobSpec, MAX_OUTPUT_BYTES, MAX_REPLICAS, POD_COUNT, SecretKeyRef};
pub(crate) use job::{check_name, is_default};
pub(crate) use job_access::mount_names;
pub(crate) use schedule::Schedule;
pub use task::TaskSpec;
pub(crate) use task::{input_variable, overlay};
pub use webhook::{WebhookCondition, WebhookSpec};
pub use workflow::WorkflowSpec;
pub(crate) use workflow::{MAX_WORKFLOW_JOBS, Parameters, check_parameters, parameter_variable};

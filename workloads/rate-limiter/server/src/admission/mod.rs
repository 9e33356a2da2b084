//! Admission control for protected services: the runtime of the core's `admission`, and its
//! ext_proc and HTTP front ends.

pub mod ext_proc;
mod ext_proc_messages;
pub mod http;
mod message_reader;
mod metrics;
mod prometheus_query;
mod service_handle;
mod services;

pub use metrics::AdmissionMetrics;
pub use services::Services;

//! Spec validation and Kubernetes object builders that the operator shares between its CRDs.

pub(crate) mod advice;
pub(crate) mod auth;
pub(crate) mod backup;
mod bounds;
pub(crate) mod canonical;
pub(crate) mod check;
pub(crate) mod claim_owner;
pub(crate) mod connect;
pub(crate) mod data_settings;
pub(crate) mod endpoint;
pub(crate) mod hosts;
pub(crate) mod inherited;
pub(crate) mod isolation;
pub(crate) mod kafka_names;
pub(crate) mod location;
pub(crate) mod memory;
pub(crate) mod names;
pub(crate) mod network_policy;
pub(crate) mod overrides;
pub(crate) mod owner;
pub(crate) mod pods;
pub(crate) mod rules;
pub(crate) mod short_name;
pub(crate) mod storage;
pub(crate) mod tls;
pub(crate) mod tracing;

//! The local runtime behind `quorate up`: runs Quorate resources as processes on one machine, without Kubernetes.
//!
//! It replaces the parts of Kubernetes that the operator needs: the API server ([`Node`]'s store behind a control socket), the
//! StatefulSet controller (the pure model), the kubelet (a supervisor and a loopback address per pod) and DNS (a hosts file). The
//! engine and the kinds are the same as on Kubernetes.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admission;
mod api;
mod application;
mod background_build;
mod backoff;
mod connections;
mod controllers;
mod difference;
mod env;
mod env_sources;
mod events;
mod fields;
mod folder_identity;
mod health;
mod host;
mod images;
mod insecure;
mod launch;
mod limits;
mod logs;
mod members;
mod monitoring;
mod network;
mod node;
mod open_folder;
mod operator;
mod ownership;
mod pod_process;
mod pod_status;
mod predict;
mod probe;
mod process;
mod process_spec;
mod remove_tree;
mod resource_metrics;
mod resources;
mod rows;
mod schema;
mod service_proxy;
mod start_time;
mod state_dir;
mod store;
mod suggest;
mod supervisor;
mod telemetry;
mod unsupervised;
mod up;
mod watch;

pub use admission::{Applied, desired_object, normalized};
pub use difference::Difference;
pub use env::CLUSTER_DOMAIN;
pub use events::STARTUP_GRACE;
pub use folder_identity::FolderError;
pub use images::{ImageError, Images};
pub use insecure::{INSECURE_VARIABLE, with_insecure_defaults};
pub use launch::exec_member;
pub use logs::{LogOptions, stream_log};
pub use monitoring::{
    MonitoredResource, fired_alerts, monitored_resources, poll_error_budgets, prometheus_address,
    scrape_targets,
};
pub use network::{NetworkError, Subnet, claim_subnet};
pub use node::{Node, Notice, RunMode};
pub use ownership::merge_patch;
pub use pod_process::{PodProcess, RestartHold};
pub use pod_status::PID_ANNOTATION;
pub use predict::{predict_creation, predict_data_change};
pub use quorate_dry_run::{ActionKind, DryRunResult, FinalState, ObjectDiff, PlannedAction};
pub use quorate_plan::with_defaults;
pub use quorate_plan::{BACKUP, REBUILD_FROM, RELEASE_BACKUPS, ROLLOUT, RolloutVerb};
pub use quorate_wire::SummaryPair;
pub use resource_metrics::MetricsServer;
pub use resources::{Column, ResourceType, ResourceTypes, Writers, resource_types};
pub use rows::{MemberRow, ResourceRow, member_rows, resource_row, resource_rows};
pub use schema::Schemas;
pub use state_dir::{StateDir, StateDirError, UpLock, default_state_dir};
pub use store::{ObjectKey, Store, StoreError};
pub use suggest::nearest;
pub use unsupervised::stop_unsupervised;
pub use up::{Options, Up};

//! A client of Quorate resources, on Kubernetes and under `quorate up`.
//!
//! Both hosts serve the Kubernetes API, so [`ResourceClient`] sends them the same requests: through
//! kube-rs, or over the control socket.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
mod apply;
mod client;
mod container;
mod error;
mod follow;
mod forward;
mod http_pool;
mod kubeconfig;
mod label_selector;
mod last_applied;
mod lines;
mod logs;
mod member;
mod proxy;
mod query;
mod read;
mod stream;
mod transport;
mod trust_anchor;
mod watch;
mod write;

pub use access::Access;
pub use apply::validate_new;
pub use client::ResourceClient;
pub use container::{container_name, container_status, containers, main_container};
pub use error::ClientError;
pub use follow::LogLine;
pub use kubeconfig::KubeOptions;
pub use label_selector::{Expression, LabelSelector};
pub use last_applied::LAST_APPLIED;
pub use logs::PodLog;
pub use member::Member;
pub use query::Query;
pub use quorate_local::LogOptions;
pub use read::event_time;
pub use stream::{ByteStream, MemberStream};
pub use trust_anchor::TrustAnchor;
pub use watch::{Watch, WatchEvent};
pub use write::restart_patch;

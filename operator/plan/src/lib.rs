//! The operator's logic, without I/O. `decide` turns the desired and the observed state into actions, and `build` turns a
//! validated spec into Kubernetes objects.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod action;
mod analysis_run;
mod annotations;
mod binding;
mod common;
mod dead_members;
mod decision;
mod defaults;
mod dependencies;
mod digest;
#[cfg(test)]
mod enumeration;
pub mod fake;
mod group;
mod health;
mod history;
mod hold;
mod impact;
mod kind;
mod kstatus;
mod lost_status;
mod maintenance;
mod node;
mod object;
mod objects;
mod observed;
mod old_members;
mod overlap;
pub mod planted;
mod plural;
mod pod;
mod pool;
mod prometheus_rule;
mod reason;
mod recorded_spec;
mod reference;
mod refusal;
mod registry;
pub mod slo;
mod stage;
mod stored_defaults;
#[cfg(feature = "testing")]
pub mod testing;
mod third_party;
mod tls_transition;
mod unstructured;
mod wait;
mod warnings;

pub use action::*;
pub use analysis_run::{AnalysisRun, Argo, INSTANCE_ID, analysis_run};
pub use annotations::{CONFIRM_DELETION, USER_ANNOTATIONS};
pub use binding::{Binding, BindingSpec, BoundClient, Login, Servers};
pub use common::check::{Checked, Invalid, is_dns_subdomain};
pub use common::claim_owner::ADOPT_CLAIMS;
pub use common::inherited::{MetadataPatch, with_inherited};
pub use common::isolation::isolating_selector;
pub use common::overrides::forbidden_overrides;
pub use common::owner::{
    APP, CONFIG_HASH, INSTANCE, OWNER_UID, Owner, co_owner_reference, component, is_pod_of,
    label_uid, owner_reference,
};
pub use common::pods::{STALE_ZONE, USER, ZONE, ZONE_ANNOTATION, restricted_security_context};
pub use common::rules::Rules;
pub use common::short_name::ShortName;
pub use dead_members::ServingPods;
pub use decision::*;
pub use defaults::with_defaults;
pub use dependencies::{Dependencies, DependencyKey, DependencyReader, SecretChanges};
pub use group::{
    FOUNDER, GROUP_MARK, Group, GroupSpec, INCARNATION, LEFT, LeaderView, QUARANTINED,
    REBUILD_FROM, REMOVED, Voters,
};
pub use health::{Health, Rank};
pub use impact::{Impact, check_consent};
pub use kind::*;
pub use maintenance::{Maintenance, applied_spec, running};
pub use node::{NO_ZONE, NodeInfo, Nodes};
pub use object::Object;
pub use objects::*;
pub use observed::*;
pub use old_members::RESTART_TOGETHER;
pub use overlap::{OverlapReport, OverlapStep};
pub use pod::{admin_address, certificate_names, health_address, health_addresses};
pub use pool::*;
pub use prometheus_rule::PrometheusRule;
pub use reference::Reference;
pub use refusal::Refusal;
pub use registry::*;
pub use stage::*;
pub use stored_defaults::FormerDefault;
pub use tls_transition::{TlsState, admin_secret_name};
pub use unstructured::{APPLICATION_TYPES, ObjectType, Unstructured};
pub use wait::WaitLimit;

//! The operator's management of a pool: one StatefulSet with its members (the pods, their volume claims and the status that they
//! report). A resource has one or more pools.
//!
//! Rollout, repair, volume expansion and status are shared by all kinds. Each pool's [`MemberSet`] decides when a member may be
//! disrupted.

mod adoption;
mod analysis;
mod argo_analysis;
mod availability;
mod backup;
mod backup_source;
pub(crate) mod build;
mod canary;
mod canary_traffic;
pub(crate) mod claims;
mod colocation;
mod conditions;
pub(crate) mod data_reset;
mod data_risks;
mod decision;
pub(crate) mod deleted_claims;
mod first_revision;
mod gate;
mod independent;
mod member_set;
mod observed_members;
mod planned_restart;
mod predicates;
mod problems;
mod process_state;
mod prune;
mod removed_tokens;
pub(crate) mod repair;
mod report;
pub(crate) mod revision;
pub(crate) mod rollout;
pub(crate) mod rollout_plan;
pub(crate) mod service_endpoints;
mod shard_loss;
mod spec;
mod spread;
mod step;
pub(crate) mod stuck;
mod view;
pub(crate) mod volumes;

pub(crate) use availability::{is_removed, is_starting, unresponsive_members};
pub use backup::BACKUP;
pub(crate) use backup::{Backups, RETRY_DELAY as BACKUP_RETRY_DELAY};
pub use backup_source::{BackupSource, SourceState};
pub use build::network::api_server_egress;
pub use build::{
    ANY_PORT, LOCAL_PROXY, ManagedCertificate, TokenSecret, is_member_service, proxy_address,
    proxy_port,
};
pub(crate) use canary::advance_canary;
pub(crate) use conditions::{finish_status, update_status, update_status_with_warning};
pub use data_reset::{Durability, RELEASE_BACKUPS};
pub(crate) use data_risks::{DataRisks, with_consent_hint};
pub(crate) use decision::build_decision;
pub(crate) use gate::{PhaseResult, before_all, before_scaling, before_upgrades, run_phases};
pub use independent::Independent;
pub use member_set::{Disruption, MemberSet, Outage};
pub(crate) use observed_members::VOLUME;
pub(crate) use observed_members::is_ready;
pub use observed_members::{Member, ObservedMembers};
pub(crate) use predicates::{
    check_error_budget, error_budget_allows, is_idle, may_create_pods, may_reconcile,
};
pub use process_state::ProcessState;
pub(crate) use prune::{delete_disabled_policies, prune};
pub use removed_tokens::RemovedTokens;
pub(crate) use report::{
    endpoint_urls, member_entries, report_budget, report_status, saturating, version_numbers,
};
pub(crate) use rollout_plan::requested_verb;
pub use rollout_plan::{ROLLOUT, RolloutVerb, is_analysed};
pub use shard_loss::ShardReports;
pub use spec::{
    CommonSpec, Credentials, ExternalPort, IGNORE_BLOCKERS, LiveFile, Pool, Problem, Program,
    Secret,
};
pub(crate) use spec::{Mount, MountSource, SecretKey};
pub(crate) use step::refuse;
pub use step::{Phase, Reason, ReasonMessage, RefusalMessage, SetChange, Step};
pub use view::View;

pub use crate::common::names::{Audience, KindNames, PoolName, Port};

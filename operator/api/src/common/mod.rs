//! Spec and status types that all of Quorate's CRDs share.

mod alert_labels;
mod auth;
mod backup;
mod binding;
mod data;
mod inherited_metadata;
pub(crate) mod location;
mod logging;
mod monitoring;
pub(crate) mod network_policy;
mod pods;
mod rebuild;
mod revisions;
mod rollout;
mod service;
mod slo;
mod status;
mod storage;
mod tls;
mod topic_access;
mod tracing;

pub use alert_labels::AlertLabels;
pub use auth::Auth;
pub use backup::{
    Backup, BackupEntry, BackupOperation, BackupStatus, RESTORE_ONLY_AT_CREATION, RestoreFrom,
};
pub use binding::{DEFAULT_CLIENT_OVERLAP_SECONDS, LoadedBinding, OverlapStatus, UsedResource};
pub use data::{DataReset, DataStatus, ShardLoss, VolumeIdentity};
pub use inherited_metadata::InheritedMetadata;
pub use location::{
    AzureLocation, GcsLocation, S3Location, StoreLocation, VolumeLocation, WorkloadIdentity,
};
pub use logging::{LogFormat, Logging};
pub use monitoring::Monitoring;
pub use network_policy::NetworkPolicy;
pub use pods::{PodOverrides, Pods, Resources, Spread, Toleration};
pub use rebuild::{Rebuild, RebuildPhase};
pub use revisions::Revisions;
pub use rollout::{
    Counted, Progress, Release, Rollback, Rollout, RolloutPhase, RolloutSpec, RolloutStep,
    STEPS_ASCEND,
};
pub use service::{Service, ServiceType};
pub use slo::{ClassSlo, Share, Slo};
pub use status::{
    BindingReference, ConditionType, Endpoints, GroupBootstrap, MemberMove, MemberRecovery,
    MemberSummary, Status, UNOBSERVED_GENERATION, WaitStatus, condition, remove_condition,
    set_condition,
};
pub use storage::{
    AutoSizedStorage, Retention, RetentionPolicy, SIZE_ONLY_GROWS, STATED_SIZE_ONLY_GROWS, Storage,
};
pub use tls::{CertManager, IssuerRef, Tls, TlsClients, TlsIssuer, TlsPhase, TlsSource, TlsStatus};
pub use topic_access::TopicAccess;
pub use tracing::Tracing;

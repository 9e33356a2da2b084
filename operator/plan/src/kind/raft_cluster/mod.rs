//! The operator's support for RaftCluster resources: one StatefulSet whose pods are all voters of one Raft group.

mod binding;
mod config;
mod constants;
mod dashboard;
mod decide;
#[cfg(feature = "testing")]
mod example;
mod impacts;
mod legacy;
mod validate;

use jiff::Timestamp;
use quorate_api::{RaftCluster, RaftClusterStatus, Status};
use quorate_wire::GroupRequest;
use serde_json::Value;

use crate::common::auth::with_password;
use crate::common::connect::curl;
use crate::group::{self, Voters};
use crate::pool::{BackupSource, Durability, KindNames, Pool, PoolName, Program};
use crate::slo::{AlertSpec, DiskReserve, KindPanels, RequestClass};
use crate::{
    Decision, Desired, Env, Invalid, KindStatus, Observed, ObservedMembers, Refusal, Rules,
    StatefulKind, StoredObjects,
};

use constants::{ETCD_PORT, GROUP, NAMES, PORTS};
pub use constants::{POOL, RaftClusters};
pub use validate::{ValidRaftCluster, validate};

/// Startup replays the log, which is slow on a slow disk.
const STARTUP_TIMEOUT_SECONDS: i32 = 600;

impl StatefulKind for RaftClusters {
    type Resource = RaftCluster;
    type Valid = ValidRaftCluster;
    type Status = RaftClusterStatus;
    const RULES: &'static Rules<RaftCluster> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINDING: &'static crate::BindingSpec = &binding::BINDING;
    const BINARY: &'static str = "quorate-raft-cluster";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["matchIndex", "applied", "lag"];
    const REFUSALS: &'static [Refusal] = &Refusal::OF_GROUPS;
    const CONSENT_FIELDS: &'static [&'static str] =
        &["spec.history.retentionMs", "spec.history.maxBytes"];
    const REQUESTS: &'static [&'static str] = &GroupRequest::NAMES;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn names_of(resource: &RaftCluster) -> KindNames {
        legacy::names_of(resource)
    }

    fn migrate(resource: &mut Value, objects: StoredObjects<'_>) {
        legacy::detect(resource, objects);
    }

    fn former_defaults(_: &Value) -> Vec<crate::FormerDefault> {
        let path = "snapshots.compactAfterBytes";
        vec![crate::FormerDefault::new(path, Value::from(64 << 20))]
    }

    fn validate(resource: &RaftCluster, env: &Env) -> Result<ValidRaftCluster, Vec<Invalid>> {
        validate(resource, env)
    }

    fn impacts(old: &RaftCluster, new: &RaftCluster) -> Vec<crate::Impact> {
        impacts::of(&old.spec, &new.spec)
    }

    fn pools(valid: &ValidRaftCluster) -> Vec<Pool> {
        let mut ports = PORTS.to_vec();
        ports.retain(|port| port.name != ETCD_PORT.name || valid.etcd.is_some());
        let program = Program {
            binary: Self::BINARY,
            ports,
            is_zone_aware: false,
            environment: config::variables(valid),
            secrets: Vec::from_iter(config::client_ca(valid)),
            config: config::lines(valid),
            live_file: None,
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS,
            problems: &[],
        };
        let program = with_password(program, valid.auth.as_ref());
        vec![Pool {
            survivor: valid.survivor.clone(),
            ..Pool::new(&valid.common, POOL, valid.members, program)
        }]
    }

    fn voters(_: &Self::Valid) -> Option<Voters> {
        Some(GROUP.voters)
    }

    fn durability(_: &ValidRaftCluster) -> Durability {
        Durability::Group
    }

    fn backup_sources(_: &RaftCluster, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        BackupSource::first_pool()
    }

    fn classes() -> Vec<RequestClass> {
        vec![
            RequestClass::http("read", &["GET", "HEAD"]),
            RequestClass::http("write", &["PUT", "POST", "DELETE"]),
            RequestClass::of_listener("etcd", ETCD_PORT.name, &["POST"]),
        ]
    }

    fn panels() -> KindPanels {
        dashboard::panels().with_backups()
    }

    fn disk_reserve(valid: &ValidRaftCluster) -> Option<DiskReserve> {
        Some(DiskReserve {
            bytes: valid.limits.free_space_reserve_bytes,
            ..DiskReserve::GROUP
        })
    }

    fn alerts(valid: &ValidRaftCluster) -> Vec<AlertSpec> {
        let mut alerts = group::alerts(valid.limits.lag_bound_entries);
        alerts.push(dashboard::hash_mismatch_alert());
        alerts
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<RaftClusterStatus> {
        decide::decide(desired, observed, now)
    }

    fn report_status(
        resource: &RaftCluster,
        pools: &[&ObservedMembers<'_>],
        status: &mut RaftClusterStatus,
    ) {
        decide::report(resource, pools, status);
    }

    /// A write and a read, by curl.
    fn example_commands(resource: &RaftCluster) -> Vec<String> {
        vec![
            curl(resource, "-X PUT --data hello", "/kv/greeting"),
            curl(resource, "", "/kv/greeting"),
        ]
    }
}

impl KindStatus for RaftClusterStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<quorate_api::BackupStatus>> {
        Some(&mut self.backup)
    }

    fn clear_observed(&mut self) {
        self.leader = None;
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}

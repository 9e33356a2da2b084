//! RaftCluster: one raft group, in which every member of the only pool votes.

mod config;
mod dashboard;
mod decide;
#[cfg(feature = "testing")]
mod example;
mod legacy;
mod shape;
mod try_next;
mod validate;

use jiff::Timestamp;
use quorate_api::{RaftCluster, RaftClusterStatus, Status};
use quorate_wire::GroupRequest;
use serde_json::Value;

use crate::group::{self, Voters};
use crate::pool::{KindNames, Pool, PoolName, Program};
use crate::slo::{Alarm, Class, KindPanels};
use crate::{
    Census, Decision, Desired, Env, Invalid, Kind, KindStatus, Observed, Refusal, StoredObjects,
};

use shape::{GROUP, NAMES, PORTS};
pub use shape::{POOL, RaftClusters};
pub use validate::{ValidRaftCluster, unchangeable, validate};

/// Startup replays the log, which is slow on a slow disk.
const STARTS_WITHIN: i32 = 600;

impl Kind for RaftClusters {
    type Resource = RaftCluster;
    type Valid = ValidRaftCluster;
    type Status = RaftClusterStatus;
    const NAMES: KindNames = NAMES;
    const BINARY: &'static str = "quorate-raft-cluster";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["matchIndex", "applied", "lag"];
    const REFUSALS: &'static [Refusal] = &Refusal::OF_GROUPS;
    const REQUESTS: &'static [&'static str] = &GroupRequest::NAMES;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn names_of(resource: &RaftCluster) -> KindNames {
        legacy::names_of(resource)
    }

    fn migrate(resource: &mut Value, objects: StoredObjects<'_>) {
        legacy::detect(resource, objects);
    }

    fn validate(resource: &RaftCluster, env: &Env) -> Result<ValidRaftCluster, Vec<Invalid>> {
        validate(resource, env)
    }

    fn unchangeable(old: &RaftCluster, new: &RaftCluster) -> Result<(), Vec<Invalid>> {
        unchangeable(old, new)
    }

    fn pools(valid: &ValidRaftCluster) -> Vec<Pool> {
        let program = Program {
            binary: Self::BINARY,
            ports: PORTS.to_vec(),
            heeds_zones: false,
            environment: config::variables(valid),
            secrets: Vec::new(),
            config: config::lines(valid),
            live: None,
            starts_within: STARTS_WITHIN,
            problems: &[],
        };
        vec![Pool::new(&valid.basics, POOL, valid.members, program)]
    }

    fn voters(_: &Self::Valid) -> Option<Voters> {
        Some(GROUP.voters)
    }

    fn classes() -> Vec<Class> {
        vec![
            Class::http("read", &["GET", "HEAD"]),
            Class::http("write", &["PUT", "POST", "DELETE"]),
        ]
    }

    fn panels() -> KindPanels {
        dashboard::panels()
    }

    fn alarms(valid: &ValidRaftCluster) -> Vec<Alarm> {
        let limits = &valid.limits;
        group::alarms(limits.lag_bound_entries, limits.free_space_reserve_bytes)
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<RaftClusterStatus> {
        decide::decide(desired, observed, now)
    }

    fn report(resource: &RaftCluster, pools: &[&Census<'_>], status: &mut RaftClusterStatus) {
        decide::report(resource, pools, status);
    }

    fn try_next(resource: &RaftCluster, endpoint: &str) -> Vec<String> {
        try_next::try_next(resource, endpoint)
    }

    fn certificates(resource: &RaftCluster) -> Option<&str> {
        let tls = resource.spec.tls.as_ref();
        tls.map(|tls| tls.secret_name.as_str())
    }
}

impl KindStatus for RaftClusterStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn unlearn(&mut self) {
        self.leader = None;
    }
}

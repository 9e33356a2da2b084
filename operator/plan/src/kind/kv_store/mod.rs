//! The operator's support for KvStore resources: one StatefulSet, whose first members form the
//! metadata Raft group.

mod binding;
mod config;
mod constants;
mod decide;
#[cfg(feature = "testing")]
mod example;
mod monitoring;
mod status;
mod validate;

use jiff::Timestamp;
use quorate_api::{KvStore, KvStoreStatus};
use quorate_wire::GroupRequest;
use quorate_wire::kv_store::Resize;
use serde_json::Value;

use crate::common::auth::with_password;
use crate::common::connect::curl;
use crate::group::Voters;
use crate::pool::{BackupSource, Durability, KindNames, Pool, PoolName, Problem, Program};
use crate::reason::Reason;
use crate::slo::{AlertSpec, DiskReserve, KindPanels, RequestClass};
use crate::{Decision, Desired, Env, Invalid, Observed, ObservedMembers, Rules, StatefulKind};

pub use constants::{KvStores, POOL};
use constants::{NAMES, PORTS, VOTERS};
pub use validate::{ValidKvStore, validate};

/// Startup replays the log, which is slow on a slow disk.
const STARTUP_TIMEOUT_SECONDS: i32 = 600;

const PROBLEMS: [Problem; 1] = [Problem {
    code: Reason::RANGES_UNAVAILABLE,
    affects_readiness: true,
}];

/// The admin requests to the metadata group and to the placement controller.
const REQUESTS: [&str; 8] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, Resize::NAME]
};

impl StatefulKind for KvStores {
    type Resource = KvStore;
    type Valid = ValidKvStore;
    type Status = KvStoreStatus;
    const RULES: &'static Rules<KvStore> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINDING: &'static crate::BindingSpec = &binding::BINDING;
    const BINARY: &'static str = "quorate-kv-store";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &["leaderRanges"];
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn validate(resource: &KvStore, env: &Env) -> Result<ValidKvStore, Vec<Invalid>> {
        validate(resource, env)
    }

    /// Tables cannot be removed, and ranges move before their member leaves.
    fn impacts(_: &KvStore, _: &KvStore) -> Vec<crate::Impact> {
        Vec::new()
    }

    fn pools(valid: &ValidKvStore) -> Vec<Pool> {
        let program = Program {
            binary: Self::BINARY,
            ports: PORTS.to_vec(),
            is_zone_aware: true,
            environment: config::variables(valid),
            secrets: Vec::new(),
            config: config::lines(valid),
            live_file: None,
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS,
            problems: &PROBLEMS,
        };
        let program = with_password(program, valid.auth.as_ref());
        vec![Pool::new(&valid.common, POOL, valid.replicas, program)]
    }

    fn voters(_: &ValidKvStore) -> Option<Voters> {
        Some(VOTERS)
    }

    fn durability(_: &ValidKvStore) -> Durability {
        Durability::Group
    }

    fn backup_sources(_: &KvStore, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        BackupSource::first_pool()
    }

    fn fake_kind_status(request: Option<(&str, &Value)>) -> Option<Value> {
        status::fake(request)
    }

    fn classes() -> Vec<RequestClass> {
        monitoring::classes()
    }

    fn panels() -> KindPanels {
        monitoring::panels()
    }

    fn disk_reserve(_: &ValidKvStore) -> Option<DiskReserve> {
        Some(DiskReserve::GROUP)
    }

    fn alerts(_: &ValidKvStore) -> Vec<AlertSpec> {
        monitoring::alerts()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<KvStoreStatus> {
        decide::decide(desired, observed, now)
    }

    fn report_status(
        resource: &KvStore,
        pools: &[&ObservedMembers<'_>],
        status: &mut KvStoreStatus,
    ) {
        status::report(resource, pools, status);
    }

    /// A write and a read, by curl.
    fn example_commands(resource: &KvStore) -> Vec<String> {
        vec![
            curl(resource, "-X PUT --data hello", "/kv/greeting"),
            curl(resource, "", "/kv/greeting"),
        ]
    }
}

//! Duo, a test-only custom resource with two StatefulSets, controllers and workers. The first controllers form a Raft group.
//! Workers are independent, and may be disrupted only while the group has a leader.

use jiff::Timestamp;
use kube::KubeSchema;
use quorate_api::rules::Rule;
use quorate_api::spec::{KindSpec, custom_resource};
use quorate_api::{GroupBootstrap, Status, Storage};
use quorate_wire::GroupRequest;
use serde::{Deserialize, Serialize};

use super::example::SLO_CLASSES;
use super::{Example, PoolSize, defaults};
use crate::common::check::ValidationErrors;
use crate::common::rules::Rules;
use crate::pool::{
    self, Audience, BackupSource, CommonSpec, Durability, Independent, KindNames, MemberSet, Pool,
    PoolName, Port, Program, Step, View, before_all, before_scaling, before_upgrades, claims,
    rollout, volumes,
};
use crate::slo::{AlertSpec, DiskReserve, KindPanels, RequestClass};
use crate::{
    Decision, Desired, Env, Group, GroupSpec, Invalid, KindStatus, Observed, ObservedMembers,
    Refusal, StatefulKind, Voters,
};

/// The CEL rule for `controllers`. Two tolerate no more failures than one.
pub const DUO_CONTROLLERS: Rule = (
    "self in [1, 3, 5]",
    "controllers must be 1, 3 or 5; at most 3 of them are voters",
);

/// The CEL rule for `workers`.
pub const DUO_WORKERS: Rule = ("self >= 1 && self <= 9", "workers must be 1 to 9");

custom_resource! {
    /// Workers, and the group that leads them.
    #[kube(
        kind = "Duo",
        doc = "Workers, and the group that leads them.",
        status = "DuoStatus",
        shortname = "duo",
        scale(
            spec_replicas_path = ".spec.controllers",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        )
    )]
    pub struct DuoSpec {
        /// How many controllers there are; the first three vote.
        #[serde(default = "default_members")]
        #[x_kube(validation = DUO_CONTROLLERS)]
        pub controllers: i32,
        /// How many workers there are.
        #[serde(default = "default_members")]
        #[x_kube(validation = DUO_WORKERS)]
        pub workers: i32,
        /// The volume of each member.
        #[serde(default)]
        pub storage: Storage,
    }
    slo_classes = SLO_CLASSES;
}

fn default_members() -> i32 {
    3
}

/// What the operator reports of a Duo.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DuoStatus {
    /// The fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// The controllers' group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
}

impl KindStatus for DuoStatus {
    fn common(&mut self) -> &mut Status {
        &mut self.common
    }

    fn backup(&mut self) -> Option<&mut Option<quorate_api::BackupStatus>> {
        None
    }

    fn has_served(&mut self) -> bool {
        self.common.stable.is_some()
    }
}

const CONTROLLER: PoolName = PoolName::new("controller", "ctl");

const WORKER: PoolName = PoolName::new("worker", "wrk");

const GROUP: GroupSpec = GroupSpec {
    number: 1,
    voters: Voters::First(3),
    salvage_hint: "its folder can be copied",
    rebuild_loss: Ok("its latest writes"),
    other_data: None,
};

const PORTS: [Port; 4] = [
    Port::new("client", 7070, Audience::Clients),
    Port::PEER,
    Port::ADMIN,
    Port::HEALTH,
];

static RULES: Rules<Duo> = Rules::new(&[]);

/// This kind's test fixture.
const EXAMPLE: Example = Example {
    pools: &[
        PoolSize {
            field: "controllers",
            members: &[1, 3, 5],
        },
        PoolSize {
            field: "workers",
            members: &[1, 2, 3, 4],
        },
    ],
    extra_spec: "{}",
    voters: Some(GROUP.voters),
    leader_drains: false,
    limits: &[],
    defaults: defaults::<DuoSpec>,
    cases: r#"
- { case: nothing but defaults, spec: {} }
- { case: two controllers, spec: { controllers: 2 }, error: "controllers must be 1, 3 or 5" }
- { case: no worker, spec: { workers: 0 }, error: "workers must be 1 to 9" }
- { case: an unknown class, spec: { slo: { classes: { other: {} } } }, error: "slo.classes must be request" }
"#,
    golden: &[],
};

/// A Duo whose every field was checked.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidDuo {
    common: CommonSpec,
    controllers: i32,
    workers: i32,
}

/// The test kind with a Raft group of controllers and a pool of workers.
#[derive(Clone, Copy, Debug)]
pub struct Duos;

impl StatefulKind for Duos {
    type Resource = Duo;
    type Valid = ValidDuo;
    type Status = DuoStatus;
    const RULES: &'static Rules<Duo> = &RULES;
    const NAMES: KindNames = KindNames {
        app: "duo",
        tag: "duo",
        ports: &PORTS,
    };
    const BINARY: &'static str = "quorate-duo";
    const POOLS: &'static [PoolName] = &[CONTROLLER, WORKER];
    const VOLATILE: &'static [&'static str] = &[];
    const REQUESTS: &'static [&'static str] = &GroupRequest::NAMES;
    const EXAMPLE: &'static Example = &EXAMPLE;

    fn validate(resource: &Duo, env: &Env) -> Result<ValidDuo, Vec<Invalid>> {
        let spec = &resource.spec;
        let mut errors = ValidationErrors::from(RULES.validate(resource));
        let (raw, storage) = (spec.common(), Some(&spec.storage));
        let valid = ValidDuo {
            common: CommonSpec::checked(Self::NAMES, resource, raw, storage, env, &mut errors),
            controllers: spec.controllers,
            workers: spec.workers,
        };
        errors.into_result(valid)
    }

    fn impacts(_: &Duo, _: &Duo) -> Vec<crate::Impact> {
        Vec::new()
    }

    fn pools(valid: &ValidDuo) -> Vec<Pool> {
        let pool = |name: PoolName, members| {
            let program = Program {
                binary: Self::BINARY,
                ports: PORTS.to_vec(),
                is_zone_aware: false,
                environment: vec![("QUORATE_ROLE", name.name.to_string())],
                secrets: Vec::new(),
                config: String::new(),
                live_file: None,
                startup_timeout_seconds: 60,
                problems: &[],
            };
            Pool::new(&valid.common, name, members, program)
        };
        vec![
            pool(CONTROLLER, valid.controllers),
            pool(WORKER, valid.workers),
        ]
    }

    fn voters(_: &ValidDuo) -> Option<Voters> {
        Some(GROUP.voters)
    }

    fn durability(_: &ValidDuo) -> Durability {
        Durability::Group
    }

    fn backup_sources(_: &Duo, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        Vec::new()
    }

    fn classes() -> Vec<RequestClass> {
        vec![RequestClass::http("request", &["GET"])]
    }

    fn panels() -> KindPanels {
        KindPanels::default()
    }

    fn disk_reserve(_: &Self::Valid) -> Option<DiskReserve> {
        None
    }

    fn alerts(_: &Self::Valid) -> Vec<AlertSpec> {
        Vec::new()
    }

    fn decide(desired: &Desired<Self>, observed: &Observed, now: Timestamp) -> Decision<DuoStatus> {
        let (resource, env) = (&desired.resource, &desired.env);
        let old = resource.status.as_ref();
        let [controllers, workers] = desired.pools.as_slice() else {
            unreachable!("a Duo has two pools");
        };
        let view = |pool| View::of(pool, env, old.map(|old| &old.common), observed, now);
        let record = old.and_then(|old| old.group.clone());
        let group = Group::of(view(controllers), GROUP, record);
        let workers = Independent::new(view(workers), None).with_precondition(is_led(&group));
        let deleting = resource.metadata.deletion_timestamp.is_some();
        let result = pool::run_phases(&[&group, &workers], deleting, || phases(&group, &workers));

        let group = group.after(&result.step);
        let member_sets: &[&dyn MemberSet<'_>] = &[&group, &workers];
        let mut status = old.cloned().unwrap_or_default();
        status.group = group.record().cloned();
        let pools = member_sets
            .iter()
            .map(|member_set| &member_set.view().observed_members);
        Self::report_status(resource, &pools.collect::<Vec<_>>(), &mut status);
        let generation = resource.metadata.generation;
        let health = pool::update_status(member_sets, &result.step, generation, &mut status.common);
        pool::build_decision(member_sets, result, status, health)
    }

    fn report_status(_: &Duo, pools: &[&ObservedMembers<'_>], status: &mut DuoStatus) {
        pool::report_status(pools, "http", &mut status.common);
    }

    fn example_commands(_: &Duo) -> Vec<String> {
        Vec::new()
    }
}

fn is_led(group: &Group<'_>) -> Result<(), (Refusal, String)> {
    let lead = group.leader_view().map(drop);
    lead.ok_or_else(|| {
        let message = "the controllers have no leader, so no worker may be disrupted";
        (Refusal::NoLeader, message.to_owned())
    })
}

/// Each phase handles the controllers before the workers.
fn phases(group: &Group<'_>, workers: &Independent<'_>) -> Step {
    let member_sets: &[&dyn MemberSet<'_>] = &[group, workers];
    group.ensure_bootstrapped().and_unless_busy(|| {
        let progress = Step::first_busy(&[
            &|_| group.update_claims().and(workers.update_claims()),
            &|_| before_upgrades(member_sets, workers.replace_failed_first_revision()),
            &|_| before_all(member_sets, group.repair().and(workers.repair())),
            &|_| before_upgrades(member_sets, group.join()),
            &|_| before_upgrades(member_sets, group.scale_before_upgrading()),
            &|_| before_scaling(member_sets, pool::advance_canary(member_sets)),
            &|_| {
                let upgrade = before_scaling(member_sets, rollout::roll(group));
                upgrade.and_while_busy(|| rollout::revoke_restart(workers.view()))
            },
            &|_| before_scaling(member_sets, rollout::roll(workers)),
            &|_| group.scale(),
            &|_| workers.scale(),
            &|_| claims::release(group).and(claims::release(workers)),
            &|before| volumes::recreate_set(group, before),
            &|before| volumes::recreate_set(workers, before),
        ]);
        let growth = volumes::grow(group.view()).and(volumes::grow(workers.view()));
        progress.and(growth)
    })
}

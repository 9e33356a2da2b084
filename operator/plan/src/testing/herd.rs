//! Herd, a test-only custom resource with one StatefulSet of independent, stateless pods that are drained before removal.

use jiff::Timestamp;
use quorate_api::Status;
use quorate_api::rules::Rule;
use quorate_api::spec::{KindSpec, custom_resource};
use quorate_wire::MemberRequest;

use super::example::SLO_CLASSES;
use super::{Example, PoolSize, defaults};
use crate::common::check::ValidationErrors;
use crate::common::rules::Rules;
use crate::pool::{
    self, Audience, BackupSource, CommonSpec, Durability, Independent, KindNames, Pool, PoolName,
    Port, Problem, Program, Step, View, before_all, before_scaling, rollout,
};
use crate::reason::Reason;
use crate::slo::{AlertSpec, DiskReserve, KindPanels, RequestClass};
use crate::{
    Decision, Desired, Env, Invalid, Observed, ObservedMembers, Refusal, StatefulKind, Voters,
};

/// The CEL rule for `members`.
pub const HERD_MEMBERS: Rule = ("self >= 1 && self <= 9", "members must be 1 to 9");

custom_resource! {
    /// Members that each serve by themselves.
    #[kube(
        kind = "Herd",
        doc = "Members that each serve by themselves.",
        status = "Status",
        shortname = "hrd",
        scale(
            spec_replicas_path = ".spec.members",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        )
    )]
    pub struct HerdSpec {
        /// How many serve.
        #[serde(default = "default_members")]
        #[x_kube(validation = HERD_MEMBERS)]
        pub members: i32,
    }
    slo_classes = SLO_CLASSES;
}

fn default_members() -> i32 {
    3
}

const POOL: PoolName = PoolName::new("member", "");

const PORTS: [Port; 3] = [
    Port::new("client", 7070, Audience::Clients),
    Port::ADMIN,
    Port::HEALTH,
];

static RULES: Rules<Herd> = Rules::new(&[]);

/// This kind's test fixture.
const EXAMPLE: Example = Example {
    pools: &[PoolSize {
        field: "members",
        members: &[1, 2, 3, 5],
    }],
    extra_spec: "{}",
    voters: None,
    leader_drains: false,
    limits: &[],
    defaults: defaults::<HerdSpec>,
    cases: r#"
- { case: nothing but defaults, spec: {} }
- { case: ten members, spec: { members: 10 }, error: "members must be 1 to 9" }
- { case: an unknown class, spec: { slo: { classes: { other: {} } } }, error: "slo.classes must be request" }
"#,
    golden: &[],
};

const PROBLEMS: [Problem; 2] = [
    Problem {
        code: Reason::DATA_OFFLINE,
        affects_readiness: true,
    },
    Problem {
        code: Reason::PARTITIONS_UNREAD,
        affects_readiness: false,
    },
];

/// A Herd whose every field was checked.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidHerd {
    common: CommonSpec,
    members: i32,
}

/// The kind.
#[derive(Clone, Copy, Debug)]
pub struct Herds;

impl StatefulKind for Herds {
    type Resource = Herd;
    type Valid = ValidHerd;
    type Status = Status;
    const RULES: &'static Rules<Herd> = &RULES;
    const NAMES: KindNames = KindNames {
        app: "herd",
        tag: "hrd",
        ports: &PORTS,
    };
    const BINARY: &'static str = "quorate-herd";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &[];
    const REFUSALS: &'static [Refusal] = &Refusal::OF_POOLS;
    const REQUESTS: &'static [&'static str] = &["Drain"];
    const EXAMPLE: &'static Example = &EXAMPLE;

    fn validate(resource: &Herd, env: &Env) -> Result<ValidHerd, Vec<Invalid>> {
        let spec = &resource.spec;
        let mut errors = ValidationErrors::from(RULES.validate(resource));
        let (raw, storage) = (spec.common(), None);
        let valid = ValidHerd {
            common: CommonSpec::checked(Self::NAMES, resource, raw, storage, env, &mut errors),
            members: spec.members,
        };
        errors.into_result(valid)
    }

    fn impacts(_: &Herd, _: &Herd) -> Vec<crate::Impact> {
        Vec::new()
    }

    fn pools(valid: &ValidHerd) -> Vec<Pool> {
        let program = Program {
            binary: Self::BINARY,
            ports: PORTS.to_vec(),
            is_zone_aware: false,
            environment: Vec::new(),
            secrets: Vec::new(),
            config: String::new(),
            live_file: None,
            startup_timeout_seconds: 60,
            problems: &PROBLEMS,
        };
        vec![Pool::new(&valid.common, POOL, valid.members, program)]
    }

    fn voters(_: &ValidHerd) -> Option<Voters> {
        None
    }

    fn durability(_: &ValidHerd) -> Durability {
        Durability::NotOnVolumes
    }

    fn backup_sources(_: &Herd, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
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

    fn decide(desired: &Desired<Self>, observed: &Observed, now: Timestamp) -> Decision<Status> {
        let (resource, env) = (&desired.resource, &desired.env);
        let old = resource.status.as_ref();
        let [pool] = desired.pools.as_slice() else {
            unreachable!("a Herd has one pool");
        };
        let drain = MemberRequest::new("Drain", "drain", &serde_json::json!({}));
        let herd = Independent::new(View::of(pool, env, old, observed, now), Some(drain));
        let deleting = resource.metadata.deletion_timestamp.is_some();
        let result = pool::run_phases(&[&herd], deleting, || phases(&herd));
        let mut status = old.cloned().unwrap_or_default();
        Self::report_status(resource, &[herd.observed_members()], &mut status);
        let generation = resource.metadata.generation;
        let health = pool::update_status(&[&herd], &result.step, generation, &mut status);
        pool::build_decision(&[&herd], result, status, health)
    }

    fn report_status(_: &Herd, pools: &[&ObservedMembers<'_>], status: &mut Status) {
        pool::report_status(pools, "http", status);
    }

    fn example_commands(_: &Herd) -> Vec<String> {
        Vec::new()
    }
}

fn phases(herd: &Independent<'_>) -> Step {
    Step::first_busy(&[
        &|_| herd.replace_failed_first_revision(),
        &|_| before_all(&[herd], herd.repair()),
        &|_| before_scaling(&[herd], pool::advance_canary(&[herd])),
        &|_| before_scaling(&[herd], rollout::roll(herd)),
        &|_| herd.scale(),
    ])
}

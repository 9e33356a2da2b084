//! The operator's support for StreamProcessor resources: one StatefulSet, whose first members form
//! the metadata Raft group.

mod access;
mod commit_log;
mod connections;
mod constants;
mod decide;
mod edit;
#[cfg(feature = "testing")]
mod example;
mod impacts;
mod late_rows;
mod monitoring;
mod status;
mod validate;

use std::fmt::Write as _;

use jiff::Timestamp;
use quorate_api::{StreamProcessor, StreamProcessorStatus};
use quorate_wire::GroupRequest;
use quorate_wire::stream_processor::{self as wire, Job};
use serde_json::{Value, json};

use crate::common::auth::with_password;
use crate::common::connect::curl;
use crate::group::Voters;
use crate::pool::{BackupSource, Durability, KindNames, Pool, PoolName, Problem, Program};
use crate::reason::Reason;
use crate::slo::{AlertSpec, DiskReserve, Indicator, KindPanels, RequestClass};
use crate::{
    Decision, Desired, Env, Invalid, Observed, ObservedMembers, Reference, Rules, StatefulKind,
};

use constants::{GROUP, NAMES, PORTS};
pub use constants::{POOL, StreamProcessors};
pub use validate::{ValidStreamProcessor, validate};

/// Startup opens the state store, which is slow on a slow disk.
const STARTUP_TIMEOUT_SECONDS: i32 = 600;

/// The most severe first.
const PROBLEMS: [Problem; 11] = [
    problem(Reason::OUTPUT_AHEAD),
    problem(Reason::INCOMPATIBLE_SQL),
    problem(Reason::BAD_RECORD),
    problem(Reason::CHECKPOINT_FAILED),
    // The job still runs, and the user lowers the watermark through its API.
    Problem {
        code: Reason::WATERMARK_AHEAD,
        affects_readiness: false,
    },
    // A job may be deployed before its topic exists.
    Problem {
        code: Reason::CONNECTOR_FAILED,
        affects_readiness: false,
    },
    Problem {
        code: Reason::ALL_INPUT_LATE,
        affects_readiness: false,
    },
    Problem {
        code: Reason::MANY_RECORDS_LATE,
        affects_readiness: false,
    },
    Problem {
        code: Reason::MANY_RECORDS_UNDECODABLE,
        affects_readiness: false,
    },
    Problem {
        code: Reason::RETENTION_FAILING,
        affects_readiness: false,
    },
    Problem {
        code: Reason::SINK_NOT_COMPACTED,
        affects_readiness: false,
    },
];

const fn problem(code: Reason) -> Problem {
    Problem {
        code,
        affects_readiness: true,
    }
}

/// The admin requests to the metadata group and to the coordinator.
const REQUESTS: [&str; 8] = {
    let [a, b, c, d, e, f, g] = GroupRequest::NAMES;
    [a, b, c, d, e, f, g, Job::NAME]
};

impl StatefulKind for StreamProcessors {
    type Resource = StreamProcessor;
    type Valid = ValidStreamProcessor;
    type Status = StreamProcessorStatus;
    const RULES: &'static Rules<StreamProcessor> = &validate::RULES;
    const NAMES: KindNames = NAMES;
    const BINARY: &'static str = "quorate-stream-processor";
    const POOLS: &'static [PoolName] = &[POOL];
    const VOLATILE: &'static [&'static str] = &[
        "lagRecords",
        "lateRecords",
        "undecodableRecords",
        "lastCheckpoint",
        "watermark",
        "watermarkHeldBy",
    ];
    const MEMBER_COUNTERS: &'static [&'static str] = &[
        "lagRecords",
        "lateRecords",
        "undecodableRecords",
        "lastCheckpoint",
        "watermarkMs",
        "watermarkHeldBy",
    ];
    const REQUESTS: &'static [&'static str] = &REQUESTS;
    const REFERENCE: Option<Reference> = Some(commit_log::REFERENCE);
    #[cfg(feature = "testing")]
    const EXAMPLE: &'static crate::testing::Example = &example::EXAMPLE;

    fn validate(
        resource: &StreamProcessor,
        env: &Env,
    ) -> Result<ValidStreamProcessor, Vec<Invalid>> {
        validate(resource, env)
    }

    fn validate_update(old: &StreamProcessor, new: &StreamProcessor) -> Result<(), Invalid> {
        edit::check(edit::accepted(old), &new.spec).map(drop)
    }

    fn impacts(old: &StreamProcessor, new: &StreamProcessor) -> Vec<crate::Impact> {
        let mut found = impacts::of(old, &new.spec);
        found.extend(late_rows::unverified_right(&old.spec, &new.spec));
        found
    }

    fn convert_recorded_spec(spec: &mut Value) {
        late_rows::convert_recorded_spec(spec);
    }

    fn former_defaults(_: &Value) -> Vec<crate::FormerDefault> {
        let path = "limits.stateCacheBytes";
        vec![crate::FormerDefault::new(path, Value::from(32 << 20))]
    }

    fn pools(valid: &ValidStreamProcessor) -> Vec<Pool> {
        let owner = &valid.common.owner;
        let mut config = format!(
            "jobName: \"{}.{}\"\nfreshnessObjectiveMs: {}\n",
            owner.namespace(),
            owner.name(),
            valid.freshness_objective_ms
        );
        let numbers = json!(*valid.limits);
        for limit in wire::LIMITS {
            let _ = writeln!(config, "{}: {}", limit.key(), numbers[limit.key()]);
        }
        if let Some(bytes) = valid.limits.state_cache_bytes {
            let _ = writeln!(config, "{}: {bytes}", wire::STATE_CACHE_BYTES.key());
        }
        let program = Program {
            binary: Self::BINARY,
            ports: PORTS.to_vec(),
            is_zone_aware: false,
            // Release 0.6.0 always drops them, and must start with this setting.
            environment: Vec::from_iter(
                valid
                    .drops_late_rows
                    .then(|| ("QUORATE_DROP_LATE_ROWS", "true".into())),
            ),
            secrets: Vec::new(),
            config,
            live_file: None,
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS,
            problems: &PROBLEMS,
        };
        let program = with_password(program, valid.auth.as_ref());
        let mut pool = Pool::new(&valid.common, POOL, valid.replicas, program);
        valid.bindings.add_to(&mut pool);
        if let Some((location, access)) = &valid.checkpoints {
            let variables = [
                "QUORATE_CHECKPOINT_LOCATION",
                "QUORATE_CHECKPOINT_DIR",
                "QUORATE_CHECKPOINT_CREDENTIALS_DIR",
            ];
            pool.add_object_store("checkpoint", variables, location, access);
        }
        vec![pool]
    }

    fn voters(_: &ValidStreamProcessor) -> Option<Voters> {
        Some(GROUP.voters)
    }

    fn durability(_: &ValidStreamProcessor) -> Durability {
        Durability::Group
    }

    fn backup_sources(_: &StreamProcessor, _: &[&ObservedMembers<'_>]) -> Vec<BackupSource> {
        BackupSource::first_pool()
    }

    fn fake_kind_status(request: Option<(&str, &Value)>) -> Option<Value> {
        status::fake(request)
    }

    fn classes() -> Vec<RequestClass> {
        monitoring::classes()
    }

    fn indicators() -> Vec<Indicator> {
        vec![monitoring::freshness()]
    }

    fn panels() -> KindPanels {
        monitoring::panels()
    }

    fn disk_reserve(_: &ValidStreamProcessor) -> Option<DiskReserve> {
        Some(DiskReserve::GROUP)
    }

    fn alerts(_: &ValidStreamProcessor) -> Vec<AlertSpec> {
        monitoring::alerts()
    }

    fn decide(
        desired: &Desired<Self>,
        observed: &Observed,
        now: Timestamp,
    ) -> Decision<StreamProcessorStatus> {
        decide::decide(desired, observed, now)
    }

    fn report_status(
        resource: &StreamProcessor,
        pools: &[&ObservedMembers<'_>],
        status: &mut StreamProcessorStatus,
    ) {
        status::report(resource, pools, status);
    }

    /// The job's status and its stateful operators, by curl.
    fn example_commands(resource: &StreamProcessor) -> Vec<String> {
        Vec::from(["/v1/job", "/v1/state"].map(|path| curl(resource, "", path)))
    }
}

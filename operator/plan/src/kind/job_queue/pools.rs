//! Builds the pools (StatefulSets) of a JobQueue: the schedulers, then each pool of workers.

use quorate_api::Pods;
use quorate_wire::job_queue::{ADMIN_TOKEN, POOL_TOKEN_PREFIX, TENANT_TOKEN_PREFIX};

use super::constants::{AGENT_PORT, BINARY, POLICY_FILE, PORTS, SCHEDULERS};
use super::validate::ValidJobQueue;
use crate::common::check::Checked;
use crate::common::hosts::pod_host;
use crate::pool::{Credentials, LiveFile, Pool, Port, Problem, Program};

/// A scheduler keeps serving with its previous policy, and without the API server.
const PROBLEMS: [Problem; 3] = [
    Problem {
        code: "BadPolicy",
        affects_readiness: false,
    },
    Problem {
        code: "BadToken",
        affects_readiness: false,
    },
    Problem {
        code: "KubernetesBackendFailing",
        affects_readiness: false,
    },
];

/// Workers know the addresses of the largest group, so that scaling the schedulers restarts no worker.
const MAX_SCHEDULERS: usize = 5;

pub(super) fn pools(valid: &ValidJobQueue) -> Vec<Pool> {
    std::iter::once(schedulers(valid))
        .chain(workers(valid))
        .collect()
}

fn program(ports: &[Port], config: String) -> Program {
    Program {
        binary: BINARY,
        ports: ports.to_vec(),
        is_zone_aware: false,
        environment: Vec::new(),
        secrets: Vec::new(),
        config,
        live_file: None,
        startup_timeout_seconds: 300,
        problems: &PROBLEMS,
    }
}

fn schedulers(valid: &ValidJobQueue) -> Pool {
    let policy = &valid.policy;
    let uses_api_server = policy
        .tenants
        .iter()
        .any(|tenant| tenant.namespace.is_some());
    let mut program = program(&PORTS, String::new());
    // Not in the file, which a pod of an older revision may read without having the service account token.
    program
        .environment
        .extend(uses_api_server.then(|| ("QUORATE_KUBERNETES", "true".to_owned())));
    program.live_file = Some(LiveFile {
        name: POLICY_FILE,
        variable: "QUORATE_POLICY_FILE",
        content: serde_json::to_string(policy).unwrap_or_default(),
    });
    let tenants = policy
        .tenants
        .iter()
        .map(|tenant| format!("{TENANT_TOKEN_PREFIX}{}", tenant.share.name));
    let pools = policy
        .worker_pools
        .iter()
        .map(|pool| format!("{POOL_TOKEN_PREFIX}{}", pool.name));
    let mut pool = Pool::new(&valid.common, SCHEDULERS, valid.replicas, program);
    pool.credentials = Credentials {
        tokens: tenants
            .chain(pools)
            .chain([ADMIN_TOKEN.to_owned()])
            .collect(),
        uses_api_server,
        runs_user_code: false,
    };
    pool
}

fn workers(valid: &ValidJobQueue) -> impl Iterator<Item = Pool> {
    let owner = &valid.common.owner;
    let addresses = (0..MAX_SCHEDULERS).map(|ordinal| {
        let pod = format!("{}-{ordinal}", owner.set(SCHEDULERS));
        format!(
            "{}:{}",
            pod_host(owner, SCHEDULERS, &valid.env, &pod),
            AGENT_PORT.number
        )
    });
    let addresses = addresses.collect::<Vec<_>>().join(",");
    let pools = valid.workers.iter().zip(&valid.policy.worker_pools);
    pools.map(move |((workers, resources), policy)| {
        let mut program = program(
            &[Port::HEALTH],
            format!("pool: \"{}\"\nschedulers: \"{addresses}\"\n", policy.name),
        );
        // Not in the file, because it must change together with the pod's resources.
        program
            .environment
            .push(("QUORATE_CAPACITY", policy.capacity.to_string()));
        let mut pool = Pool::new(
            &valid.common,
            workers.pool,
            workers.spec.min_replicas,
            program,
        );
        let mut pods = Pods::clone(&pool.pods);
        pods.node_selector
            .extend(workers.spec.node_selector.clone());
        pool.common.pods = Checked::new(pods);
        pool.common.storage = None;
        pool.common.backup = Default::default();
        if let Some(resources) = resources {
            pool.common.resources = resources.clone();
        }
        pool.credentials = Credentials {
            tokens: [format!("{POOL_TOKEN_PREFIX}{}", policy.name)].into(),
            uses_api_server: false,
            runs_user_code: true,
        };
        pool
    })
}

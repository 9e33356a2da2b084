//! Builds the pools (StatefulSets) of a JobQueue: the schedulers, then each pool of workers.

use quorate_api::{Pods, TlsClients};
use quorate_wire::job_queue::{ADMIN_TOKEN, POOL_TOKEN_PREFIX, TENANT_TOKEN_PREFIX};

use super::constants::{
    AGENT_PORT, BINARY, CAPACITY_VARIABLE, CLIENT_PORT, POLICY_FILE, PORTS, SCHEDULERS,
};
use super::mounts;
use super::validate::ValidJobQueue;
use crate::common::canonical;
use crate::common::check::Checked;
use crate::common::hosts::pod_host;
use crate::pool::build::network::pods_with_label;
use crate::pool::{Credentials, LiveFile, Pool, Port, Problem, Program};
use crate::reason::Reason;

/// A scheduler keeps serving with its previous policy, and without the API server.
const PROBLEMS: [Problem; 5] = [
    Problem {
        code: Reason::BAD_POLICY,
        affects_readiness: false,
    },
    Problem {
        code: Reason::BAD_TOKEN,
        affects_readiness: false,
    },
    Problem {
        code: Reason::KUBERNETES_BACKEND_FAILING,
        affects_readiness: false,
    },
    Problem {
        code: Reason::WEBHOOK_FAILING,
        affects_readiness: false,
    },
    Problem {
        code: Reason::FILE_STORE_FAILING,
        affects_readiness: false,
    },
];

/// The label that schedulers put on the Pods of jobs.
const JOB_POD_LABEL: &str = "quorate.dev/job-queue";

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
        content: serde_json::to_string(policy).expect("a policy is JSON"),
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
    if uses_api_server {
        configure_staging(&mut pool, valid);
        pool.program.config.extend(inherited_metadata_line(valid));
    }
    let webhooks = || policy.webhooks.iter();
    let secrets: Vec<_> = webhooks().filter_map(|it| it.url_secret.clone()).collect();
    mounts::add_secrets(&mut pool, &canonical::set(&secrets), &valid.env);
    pool.egress_urls = webhooks().filter_map(|it| it.url.clone()).collect();
    if let Some((location, access)) = &valid.files {
        let variables = [
            "QUORATE_FILES_LOCATION",
            "QUORATE_FILES_DIR",
            "QUORATE_FILES_CREDENTIALS_DIR",
        ];
        pool.add_object_store("files", variables, location, access);
    }
    pool
}

/// The Pods of jobs transfer files with containers that run the schedulers' image and call the API.
fn configure_staging(pool: &mut Pool, valid: &ValidJobQueue) {
    pool.client_url_variable = Some("QUORATE_CLIENT_URL");
    pool.image_variable = Some("QUORATE_STAGING_IMAGE");
    let tenants = valid.policy.tenants.iter();
    pool.own_clients = tenants
        .filter_map(|tenant| tenant.namespace.as_deref())
        .map(|namespace| pods_with_label(namespace, JOB_POD_LABEL))
        .collect();
}

/// The schedulers create Pods, a NetworkPolicy and a Service in the tenants' namespaces.
fn inherited_metadata_line(valid: &ValidJobQueue) -> Option<String> {
    let inherited = Some(&valid.common.owner.inherited).filter(|it| !it.is_empty())?;
    // The setting is JSON text.
    let text = serde_json::json!(inherited).to_string();
    Some(format!("inheritedMetadata: {}\n", serde_json::json!(text)))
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
            .push((CAPACITY_VARIABLE, policy.capacity.to_string()));
        // Jobs are clients of the API, but the workers' own port always has TLS.
        if valid
            .common
            .tls
            .as_ref()
            .is_some_and(|it| it.clients == TlsClients::Plaintext)
        {
            let port = CLIENT_PORT.number.to_string();
            program
                .environment
                .push(("QUORATE_PLAINTEXT_API_PORT", port));
        }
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
        if let Some(tenant) = policy
            .tenant
            .as_ref()
            .and_then(|name| valid.policy.tenant(name))
        {
            mounts::add_secrets(&mut pool, &tenant.secrets, &valid.env);
            mounts::add_volumes(&mut pool, &tenant.volumes, &valid.env);
        }
        pool
    })
}

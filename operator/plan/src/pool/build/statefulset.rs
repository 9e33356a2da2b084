//! Builds the StatefulSet that runs a resource's servers: pod template, probes, environment and volumes.

use k8s_openapi::api::apps::v1::{
    RollingUpdateStatefulSetStrategy, StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy,
    StatefulSetSpec, StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::{
    ConfigMap, ConfigMapVolumeSource, Container, ContainerPort, DownwardAPIVolumeFile,
    DownwardAPIVolumeSource, EmptyDirVolumeSource, EnvVar, EnvVarSource, HTTPGetAction, KeyToPath,
    LifecycleHandler, ObjectFieldSelector, PodSpec, PodTemplateSpec, Probe, SecretVolumeSource,
    SleepAction, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use quorate_api::{Release, Spread};

use super::{allowed_peers, backup, config, identity, mounts, tokens, tracing};
use crate::common::names::{CLIENT, PEERS};
use crate::common::overrides::MEMBER;
use crate::common::owner::{CONFIG_HASH, IMAGE, OWNER_UID, matching};
use crate::common::{inherited, pods, storage};
use crate::lost_status::DEFAULTS;
use crate::pool::{Audience, Pool, VOLUME};
use crate::stored_defaults::STORED_DEFAULTS;
use crate::{Env, Platform, PoolStage, Template, overlap, tls_transition};

const DATA: &str = "/var/lib/quorate";
const CONFIG: &str = "/etc/quorate";
const TLS: &str = "/etc/quorate-tls";
const CA_FILE: &str = "ca.crt";
const ZONE_DIR: &str = "/etc/quorate-zone";
const ZONE_FILE: &str = "zone";

/// The parent of [`DATA`], and the `emptyDir` mounted there. Chaos Mesh's IOChaos moves the data mount to a new sibling
/// directory, which it cannot create in the read-only root file system.
const DATA_PARENT: &str = "/var/lib";
const DATA_PARENT_VOLUME: &str = "quorate-data-parent";

/// How long a deleted pod keeps serving before SIGTERM, so that the Service proxies withdraw its endpoint first.
const PRE_STOP_SECONDS: i64 = 3;

/// The StatefulSet of a stage.
pub(crate) fn stateful_set(pool: &Pool, stage: &PoolStage, env: &Env) -> StatefulSet {
    let config = config::config_map(pool, env);
    let retain = || Some("Retain".to_owned());
    let claim = pool.storage.as_ref().map(|storage| {
        storage::claim_template(VOLUME, &pool.name.name, &pool.owner, storage, stage)
    });
    let mut metadata = pool.meta("");
    inherited::annotate(
        &mut metadata,
        pool.tls_state.annotations().unwrap_or_default(),
    );
    inherited::annotate(&mut metadata, [(DEFAULTS.0.into(), DEFAULTS.1.into())]);
    if !pool.stored_defaults.is_empty() {
        let fields = pool.stored_defaults.join(",");
        inherited::annotate(&mut metadata, [(STORED_DEFAULTS.into(), fields)]);
    }
    StatefulSet {
        metadata,
        spec: Some(StatefulSetSpec {
            service_name: Some(format!("{}{}", pool.set, PEERS)),
            replicas: Some(stage.replicas),
            selector: matching(pool.selector()),
            template: template(pool, stage, &config, env),
            volume_claim_templates: claim.map(|claim| vec![claim]),
            // With `OrderedReady`, the first pod would wait for a quorum of pods that are not created yet.
            pod_management_policy: Some("Parallel".into()),
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("RollingUpdate".into()),
                rolling_update: Some(RollingUpdateStatefulSetStrategy {
                    partition: Some(stage.partition),
                    ..RollingUpdateStatefulSetStrategy::default()
                }),
            }),
            // Ignores a process that exits right after becoming Ready. The operator checks catch-up separately.
            min_ready_seconds: Some(2),
            revision_history_limit: Some(5),
            // The operator deletes claims itself, by the retention policy and only after the member has left the group.
            persistent_volume_claim_retention_policy: Some(
                StatefulSetPersistentVolumeClaimRetentionPolicy {
                    when_deleted: retain(),
                    when_scaled: retain(),
                },
            ),
            ..StatefulSetSpec::default()
        }),
        status: None,
    }
}

fn template(pool: &Pool, stage: &PoolStage, config: &ConfigMap, env: &Env) -> PodTemplateSpec {
    let release = match &stage.template {
        Template::Target => &pool.release,
        Template::Stable(stable) => stable,
    };
    let owner = &pool.owner;
    let selector = pool.selector();
    let mut labels = pool.pod_metadata.labels.clone();
    labels.extend(owner.labels(&pool.name.name));
    labels.insert(OWNER_UID.into(), owner.label_uid().into());
    if let Some(version) = &release.version {
        labels.insert("app.kubernetes.io/version".into(), version.clone());
    }
    let mut spec = pods::pod_spec(&pool.pods, &pool.set, &selector, env.platform);
    spec.automount_service_account_token = Some(pool.credentials.uses_api_server);
    spec.containers = vec![container(pool, release, env)];
    spec.volumes = Some(volumes(pool, config, env));
    tracing::add_to(&mut spec, pool);
    backup::add_to(&mut spec, &pool.backup, CONFIG);
    mounts::add_to(&mut spec, &pool.mounts);
    overlap::mount::add_to(&mut spec, owner);
    let template = PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(labels),
            annotations: Some(annotations(pool, release, env).into_iter().collect()),
            ..ObjectMeta::default()
        }),
        spec: Some(spec),
    };
    let mut template = pool.overrides.merge_into(template);
    identity::add_to_pod(template.metadata.get_or_insert_default(), pool);
    // These two come after the overrides: a merge would replace the list of terms, and would give the hook two handlers.
    if let Some(spec) = &mut template.spec {
        if pool.pods.spread == Spread::Required && !stage.defers_anti_affinity {
            pods::require_anti_affinity(spec, &selector);
        }
        if env.platform != Platform::Local {
            delay_shutdown(spec);
        }
    }
    template
}

/// Adds a `preStop` sleep, unless the member has a hook already. The kubelet does the sleeping, so it works with every image.
/// The hook counts against the grace period, which is extended so that the member keeps its time to drain.
fn delay_shutdown(spec: &mut PodSpec) {
    let mut containers = spec.containers.iter_mut();
    let Some(member) = containers.find(|container| container.name == MEMBER) else {
        return;
    };
    let lifecycle = member.lifecycle.get_or_insert_default();
    if lifecycle.pre_stop.is_some() {
        return;
    }
    lifecycle.pre_stop = Some(LifecycleHandler {
        sleep: Some(SleepAction {
            seconds: PRE_STOP_SECONDS,
        }),
        ..LifecycleHandler::default()
    });
    if let Some(seconds) = &mut spec.termination_grace_period_seconds {
        *seconds += PRE_STOP_SECONDS;
    }
}

fn has_zone_file(pool: &Pool, env: &Env) -> bool {
    pool.program.is_zone_aware && env.platform != Platform::Local
}

fn has_data_parent(pool: &Pool, env: &Env) -> bool {
    pool.storage.is_some() && env.platform != Platform::Local
}

fn annotations(pool: &Pool, release: &Release, env: &Env) -> Vec<(String, String)> {
    let mut annotations = Vec::from_iter(pool.pod_metadata.annotations.clone());
    annotations.push((CONFIG_HASH.into(), config::hash(pool, env)));
    annotations.push((IMAGE.into(), release.image.clone()));
    if let Some(health) = pool
        .port("health")
        .filter(|_| pool.monitoring.scrape_annotations)
    {
        annotations.push(("prometheus.io/scrape".into(), "true".into()));
        annotations.push(("prometheus.io/port".into(), health.to_string()));
        annotations.push(("prometheus.io/path".into(), "/metrics".into()));
    }
    annotations
}

fn container(pool: &Pool, release: &Release, env: &Env) -> Container {
    let ports = pool.program.ports.iter().map(|port| ContainerPort {
        name: Some(port.name.into()),
        container_port: port.number,
        protocol: Some("TCP".into()),
        ..ContainerPort::default()
    });
    Container {
        name: MEMBER.into(),
        image: Some(release.image.clone()),
        image_pull_policy: Some("IfNotPresent".into()),
        // One image holds the binaries of all kinds.
        command: Some(vec![pool.program.binary.into()]),
        args: (!pool.flags.is_empty()).then(|| pool.flags.clone()),
        ports: Some(ports.collect()),
        env: Some(environment(pool, env)),
        resources: Some(pods::requirements(&pool.resources)),
        startup_probe: Some(probe("/livez", 1, 2, pool.program.startup_timeout_seconds)),
        // Restarts are disruptive, so a member counts as hung only after a minute.
        liveness_probe: Some(probe("/livez", 10, 5, 6)),
        readiness_probe: Some(probe("/readyz", 2, 2, 2)),
        security_context: Some(pods::restricted_security_context()),
        // Conditions quote the last log line of a crashed container.
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        volume_mounts: Some(mounts(pool, env)),
        ..Container::default()
    }
}

/// Per-pod values and paths. The order matters: a variable may only reference earlier ones.
fn environment(pool: &Pool, env: &Env) -> Vec<EnvVar> {
    let mut variables = vec![
        of_pod("QUORATE_NAME", "metadata.name"),
        of_pod("QUORATE_BIND_ADDRESS", "status.podIP"),
    ];
    if env.platform != Platform::Local {
        // `kubectl port-forward` and mesh proxies connect to the pod's loopback.
        variables.push(plain("QUORATE_BIND_ALL", "true"));
    }
    if let Some(address) = pool.peer_address(env, "$(QUORATE_NAME)") {
        variables.push(plain("QUORATE_PEER_ADDRESS", &address));
    }
    let mut ports = pool.program.ports.iter();
    if ports.any(|port| port.audience == Audience::External) {
        variables.push(of_pod("QUORATE_NODE_IP", "status.hostIP"));
    }
    if pool.program.is_zone_aware {
        // Empty if the pod lacks the label, which means that the zone is unknown.
        let label = format!("metadata.labels['{}']", pods::ZONE);
        variables.push(of_pod("QUORATE_ZONE", &label));
    }
    if has_zone_file(pool, env) {
        // A variable is fixed when the container starts, which may be before the operator has annotated the pod.
        let file = format!("{ZONE_DIR}/{ZONE_FILE}");
        variables.push(plain("QUORATE_ZONE_FILE", &file));
    }
    if pool.storage.is_some() {
        variables.push(plain("QUORATE_DATA_DIR", DATA));
    }
    variables.push(plain(
        "QUORATE_CONFIG",
        &format!("{CONFIG}/{}", config::FILE),
    ));
    if let Some(live) = &pool.program.live_file {
        variables.push(plain(live.variable, &format!("{CONFIG}/{}", live.name)));
    }
    if pool.tls.is_some() {
        variables.push(match pool.credentials.runs_user_code {
            true => plain("QUORATE_CA_FILE", &format!("{TLS}/{CA_FILE}")),
            false => plain("QUORATE_TLS_DIR", TLS),
        });
    }
    if allowed_peers::is_needed(pool) {
        let file = format!("{CONFIG}/{}", allowed_peers::FILE);
        variables.push(plain("QUORATE_ALLOWED_PEERS_FILE", &file));
    }
    if !pool.credentials.tokens.is_empty() {
        variables.push(plain("QUORATE_TOKEN_DIR", tokens::DIR));
    }
    if let Some(name) = pool.image_variable {
        variables.push(of_pod(name, &format!("metadata.annotations['{IMAGE}']")));
    }
    let own = pool.program.environment.iter();
    variables.extend(own.map(|(name, value)| plain(name, value)));
    if let Some((name, port)) = pool.client_url_variable.zip(pool.port("client")) {
        let scheme = if pool.tls_state.clients_use_tls() {
            "https"
        } else {
            "http"
        };
        let host = format!("{}{CLIENT}.{}.svc", pool.set, pool.owner.namespace());
        variables.push(plain(name, &format!("{scheme}://{host}:{port}")));
    }
    variables
}

fn plain(name: &str, value: &str) -> EnvVar {
    EnvVar {
        name: name.into(),
        value: Some(value.into()),
        value_from: None,
    }
}

fn pod_field(path: &str) -> ObjectFieldSelector {
    ObjectFieldSelector {
        api_version: Some("v1".into()),
        field_path: path.into(),
    }
}

fn of_pod(name: &str, field: &str) -> EnvVar {
    let source = EnvVarSource {
        field_ref: Some(pod_field(field)),
        ..EnvVarSource::default()
    };
    EnvVar {
        name: name.into(),
        value: None,
        value_from: Some(source),
    }
}

fn mounts(pool: &Pool, env: &Env) -> Vec<VolumeMount> {
    let mount = |name: &str, path: &str, read_only: bool| VolumeMount {
        name: name.into(),
        mount_path: path.into(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    };
    let mut mounts = Vec::new();
    if has_data_parent(pool, env) {
        mounts.push(mount(DATA_PARENT_VOLUME, DATA_PARENT, false));
    }
    if pool.storage.is_some() {
        mounts.push(mount(VOLUME, DATA, false));
    }
    mounts.push(mount("config", CONFIG, true));
    mounts.push(mount("tmp", "/tmp", false));
    if pool.tls.is_some() {
        mounts.push(mount("tls", TLS, true));
    }
    if has_zone_file(pool, env) {
        mounts.push(mount(pods::ZONE_VOLUME, ZONE_DIR, true));
    }
    if !pool.credentials.tokens.is_empty() {
        mounts.push(mount(tokens::VOLUME, tokens::DIR, true));
    }
    let secrets = pool.program.secrets.iter();
    mounts.extend(secrets.map(|secret| mount(secret.volume, secret.path, true)));
    mounts
}

fn volumes(pool: &Pool, config: &ConfigMap, env: &Env) -> Vec<Volume> {
    let runs_user_code = pool.credentials.runs_user_code;
    let mut volumes = vec![
        Volume {
            name: "config".into(),
            config_map: Some(ConfigMapVolumeSource {
                name: config.metadata.name.clone().unwrap_or_default(),
                ..ConfigMapVolumeSource::default()
            }),
            ..Volume::default()
        },
        empty_dir("tmp", (!runs_user_code).then_some("64Mi")),
    ];
    if has_data_parent(pool, env) {
        volumes.push(empty_dir(DATA_PARENT_VOLUME, Some("1Mi")));
    }
    if has_zone_file(pool, env) {
        volumes.push(zone_volume());
    }
    volumes.extend(tokens::volume(pool));
    let with_bundle = tls_transition::volume(pool);
    let tls_secret = pool
        .tls_secret_name()
        .filter(|_| pool.tls.is_some() && with_bundle.is_none());
    volumes.extend(with_bundle);
    let tls = tls_secret.iter().map(|name| ("tls", name));
    let own = pool.program.secrets.iter();
    let own = own.map(|secret| (secret.volume, &secret.name));
    volumes.extend(tls.chain(own).map(|(volume, name)| Volume {
        name: volume.into(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(name.clone()),
            items: tls_files(pool).filter(|_| volume == "tls"),
            // Readable only by the owner and the member's group.
            default_mode: Some(0o440),
            ..SecretVolumeSource::default()
        }),
        ..Volume::default()
    }));
    volumes
}

/// The keys of the TLS Secret that a pod may read; `None` for all. The operator's own Secret also has the CA's private key.
fn tls_files(pool: &Pool) -> Option<Vec<KeyToPath>> {
    let keys: &[&str] = match pool.credentials.runs_user_code {
        true => &[CA_FILE],
        false => pool
            .tls
            .as_ref()?
            .is_issued_by_operator()
            .then_some(&[CA_FILE, "tls.crt", "tls.key"])?,
    };
    Some(
        keys.iter()
            .map(|&key| KeyToPath {
                key: key.into(),
                path: key.into(),
                mode: None,
            })
            .collect(),
    )
}

fn empty_dir(name: &str, size_limit: Option<&str>) -> Volume {
    Volume {
        name: name.into(),
        empty_dir: Some(EmptyDirVolumeSource {
            size_limit: size_limit.map(|size| Quantity(size.into())),
            medium: None,
        }),
        ..Volume::default()
    }
}

fn zone_volume() -> Volume {
    let annotation = format!("metadata.annotations['{}']", pods::ZONE_ANNOTATION);
    Volume {
        name: pods::ZONE_VOLUME.into(),
        downward_api: Some(DownwardAPIVolumeSource {
            items: Some(vec![DownwardAPIVolumeFile {
                path: ZONE_FILE.into(),
                field_ref: Some(pod_field(&annotation)),
                ..DownwardAPIVolumeFile::default()
            }]),
            default_mode: None,
        }),
        ..Volume::default()
    }
}

fn probe(path: &str, period: i32, timeout: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.into()),
            port: IntOrString::String("health".into()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        timeout_seconds: Some(timeout),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}

//! The validated specification of a pool (one StatefulSet of a resource), from which the operator builds its Kubernetes objects.

use std::collections::BTreeSet;
use std::ops::Deref;

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube::core::Resource;
use quorate_api as api;
use quorate_api::spec::CommonFields;
use quorate_api::{Release, Resources, Storage, quantity};
use quorate_wire::BackupLocation;
use serde_json::json;

use super::rollout_plan::RolloutPlan;
use crate::common::backup::BackupPlan;
use crate::common::check::{Checked, ValidationErrors};
use crate::common::claim_owner::ADOPT_CLAIMS;
use crate::common::hosts::pod_host;
use crate::common::location::{BackupMount, StoreAccess};
use crate::common::names::{KindNames, PoolName, Port};
use crate::common::overrides::Overrides;
use crate::common::owner::Owner;
use crate::common::tracing::Tracing;
use crate::common::{canonical, network_policy, pods, tls};
use crate::overlap::Upstream;
use crate::reason::Reason;
use crate::{Env, PoolStage, Template, TlsState};

/// The validated spec fields common to all kinds.
#[derive(Clone, Debug, PartialEq)]
pub struct CommonSpec {
    /// The resource that owns the objects.
    pub owner: Owner,
    /// The image and version to run.
    pub release: Release,
    /// Each member's volume. `None` for stateless members.
    pub storage: Option<Checked<Storage>>,
    pub(crate) resources: Checked<Resources>,
    /// `spec.tls`, until `tls_transition::apply` replaces it with what the pods mount.
    pub(crate) tls: Option<api::Tls>,
    /// Set by `tls_transition::apply`.
    pub(crate) tls_state: TlsState,
    /// `spec.tls.allowedPeers`. Unlike the rest of `tls`, a rollback does not restore it.
    pub(crate) allowed_peers: Vec<String>,
    /// `spec.allowedHosts`. Members accept their own DNS names too.
    pub(crate) allowed_hosts: Vec<String>,
    pub(crate) allowed_origins: Vec<String>,
    pub(crate) network_policy: api::NetworkPolicy,
    pub(crate) backup: BackupPlan,
    pub(crate) service: api::Service,
    pub(crate) monitoring: api::Monitoring,
    pub(crate) slo: api::Slo,
    pub(crate) logging: api::Logging,
    pub(crate) tracing: Option<Tracing>,
    /// `spec.rollout`.
    pub(crate) rollout: api::RolloutSpec,
    /// `spec.paused`.
    pub paused: bool,
    pub(crate) pods: Checked<api::Pods>,
    /// `spec.inheritedMetadata`, for the pod template. Unlike the owner's copy, a rollback restores it.
    pub(crate) pod_metadata: api::InheritedMetadata,
    pub(crate) overrides: Overrides,
    /// Whether [`IGNORE_BLOCKERS`] is set.
    pub ignores_blockers: bool,
    /// Whether the resource may adopt the claims of an earlier one.
    pub(crate) adopts_claims: bool,
}

/// Annotation of a resource: `true` ignores the members' restart blockers and the error budget. Quorum checks still apply.
pub const IGNORE_BLOCKERS: &str = "quorate.dev/ignore-restart-blockers";

impl CommonSpec {
    pub(crate) fn tls_secret_name(&self) -> Option<String> {
        Some(self.tls_state.mounted(false)?.secret.clone())
    }

    /// Validates what CRD rules cannot check. `raw` is the resource's [`KindSpec::common`], with the kind's adjustments.
    ///
    /// [`KindSpec::common`]: quorate_api::spec::KindSpec::common
    pub(crate) fn checked<K: Resource<DynamicType = ()>>(
        names: KindNames,
        resource: &K,
        raw: CommonFields<'_>,
        storage: Option<&Storage>,
        env: &Env,
        errors: &mut ValidationErrors,
    ) -> Self {
        let meta = resource.meta();
        let annotations = meta.annotations.as_ref();
        let ignores_blockers = annotations.and_then(|annotations| annotations.get(IGNORE_BLOCKERS));
        let adopt = annotations.and_then(|annotations| annotations.get(ADOPT_CLAIMS));
        let adopts_claims = adopt.map_or(Ok(false), |value| value.parse::<bool>());
        if adopts_claims.is_err() {
            let field = format!("metadata.annotations.{ADOPT_CLAIMS}");
            errors.add(field, "must be \"true\" or \"false\"");
        }
        errors.annotations("spec.service.annotations", &raw.service.annotations);
        tls::check(raw.tls, env, errors);
        let mut owner = Owner::checked::<K>(names, meta, raw.inherited_metadata, errors);
        owner.retains_claims =
            storage.is_some_and(|it| it.retention.when_deleted == api::RetentionPolicy::Retain);
        CommonSpec {
            owner,
            release: Release {
                image: raw.image.unwrap_or(&env.default_image).to_owned(),
                version: raw.version.map(str::to_owned),
            },
            storage: storage.map(|storage| {
                Checked::new(Storage {
                    size: quantity::canonical(&storage.size),
                    ..storage.clone()
                })
            }),
            resources: pods::checked_resources("spec.resources", raw.resources, errors),
            tls: Some(raw.tls.clone()),
            tls_state: TlsState::default(),
            backup: BackupPlan::default(),
            service: raw.service.clone(),
            allowed_peers: raw.tls.allowed_peers.clone(),
            allowed_hosts: canonical::set(raw.allowed_hosts.unwrap_or_default()),
            allowed_origins: canonical::set(raw.allowed_origins),
            network_policy: raw
                .network_policy
                .inspect(|spec| network_policy::check(spec, errors))
                .cloned()
                .unwrap_or_default(),
            monitoring: raw.monitoring.clone(),
            slo: raw.slo.clone(),
            logging: raw.logging.clone(),
            tracing: raw
                .tracing
                .and_then(|spec| Tracing::checked(spec, raw.network_policy, errors)),
            rollout: raw.rollout.cloned().unwrap_or_default(),
            paused: raw.paused,
            pods: pods::checked(raw.pods, errors),
            pod_metadata: raw.inherited_metadata.cloned().unwrap_or_default(),
            overrides: Overrides::checked(raw.pod_overrides, names, errors),
            ignores_blockers: ignores_blockers
                .is_some_and(|ignores_blockers| ignores_blockers == "true"),
            adopts_claims: adopts_claims.unwrap_or(false),
        }
    }
}

/// What runs in a pool's pods.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    /// The binary, which an image has on its PATH.
    pub binary: &'static str,
    /// Its ports. The operator itself uses `peer`, `admin` and `health`.
    pub ports: Vec<Port>,
    /// Whether it receives its node's zone, to spread replicas across zones.
    pub is_zone_aware: bool,
    /// Kind-specific environment variables, in addition to the common ones.
    pub environment: Vec<(&'static str, String)>,
    /// Kind-specific Secrets.
    pub secrets: Vec<Secret>,
    /// Kind-specific lines of the configuration file.
    pub config: String,
    /// A file that it reloads on change.
    pub live_file: Option<LiveFile>,
    /// How long a start may take, in seconds.
    pub startup_timeout_seconds: i32,
    /// Kind-specific problems that members may report.
    pub problems: &'static [Problem],
}

/// A kind-specific problem that a member may report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The code in the member's status, which the operator reports as the reason.
    pub code: Reason,
    /// Whether it makes the resource not Ready. False for problems that clients cause.
    pub affects_readiness: bool,
}

/// A file that a program reloads at run time. Changing it restarts no pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveFile {
    /// Its name, beside the configuration file.
    pub name: &'static str,
    /// The variable that has its path.
    pub variable: &'static str,
    pub content: String,
}

/// A Secret whose keys a program reads as files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Secret {
    /// The volume's name, `quorate-` and another word.
    pub volume: &'static str,
    pub name: String,
    /// The folder of the files, which begins with `/etc/quorate-`.
    pub path: &'static str,
}

/// A user's Secret or claim in the member's container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    pub path: String,
    pub source: MountSource,
}

/// The content of a [`Mount`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MountSource {
    /// The folder is empty while the Secret is missing.
    OptionalSecret(String),
    Secret(String),
    SecretKeys(Vec<SecretKey>),
    Claim(String),
    EmptyDir,
}

/// One key of a Secret, mounted as a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SecretKey {
    pub secret: String,
    pub key: String,
    pub file: &'static str,
}

/// A port on which other resources or outside clients reach individual members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalPort {
    /// The port. It must require authentication, unless the spec waives that.
    pub port: Port,
    /// The settings of a Service per member. `None` if peers reach the pods directly.
    pub service: Option<api::Service>,
}

/// The credentials that a pool's pods get.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    /// The names of bearer tokens that the operator generates.
    pub tokens: BTreeSet<String>,
    /// Whether the service account's token is mounted.
    pub uses_api_server: bool,
    /// Whether the pods run users' commands. They then get the CA without the members' private key, and an unlimited `/tmp`.
    pub runs_user_code: bool,
}

/// One StatefulSet of members, as specified.
#[derive(Clone, Debug, PartialEq)]
pub struct Pool {
    /// The spec fields shared by all pools.
    pub common: CommonSpec,
    pub name: PoolName,
    /// Its StatefulSet's name, at most 48 characters: 52 leave room for the label that names a revision.
    pub set: String,
    /// How many members are wanted.
    pub members: i32,
    /// The claims from this ordinal on may be deleted after a scale-in. `None` while a cluster that
    /// drains its members has not reported which of them hold no data.
    pub(crate) drained_from: Option<i32>,
    /// What they run.
    pub program: Program,
    /// Flags, only for settings that the previous release's image must refuse rather than ignore.
    pub(crate) flags: Vec<String>,
    /// Kind-specific mounts, parents first.
    pub(crate) mounts: Vec<Mount>,
    /// Reloaded files that members find beside their configuration, so adding one restarts no pod.
    pub(crate) optional_files: Vec<(String, String)>,
    /// The variable that tells a member its own image.
    pub(crate) image_variable: Option<&'static str>,
    /// The variable that tells a member the URL of its client Service.
    pub(crate) client_url_variable: Option<&'static str>,
    /// The URLs that members call, for the egress rules.
    pub(crate) egress_urls: Vec<String>,
    /// The clients that the kind itself starts, in addition to `spec.networkPolicy.clients`.
    pub(crate) own_clients: Vec<NetworkPolicyPeer>,
    pub(crate) upstream: Option<Upstream>,
    /// Whether any member serves any client. If not, there is no client Service.
    pub(crate) has_shared_address: bool,
    /// Whether clients rely on one address, so that `quorate up` must proxy the client Service.
    pub(crate) needs_service_proxy: bool,
    /// What they can authenticate with.
    pub credentials: Credentials,
    /// The port for other resources or outside clients, if any.
    pub external_port: Option<ExternalPort>,
    /// The `HOST:PORT` of each member of other resources that replicates with this pool.
    pub(crate) remote_endpoints: Vec<String>,
    /// Where those members connect from. `None` admits every source.
    pub(crate) remote_peers: Option<Vec<NetworkPolicyPeer>>,
    /// The member ID that a rebuild is starting from.
    pub(crate) survivor: Option<String>,
    /// The rollout plan, if spec or status has one.
    pub(crate) rollout_plan: Option<RolloutPlan>,
    /// Whether the resource is [held](crate::hold), so that the live pod template stays.
    pub(crate) is_held: bool,
    /// What the manifest must state before it adopts [unmarked claims](crate::lost_status).
    pub(crate) missing_for_old_claims: Vec<String>,
    /// The resource's `status.storedDefaults`.
    pub(crate) stored_defaults: Vec<String>,
}

impl Deref for Pool {
    type Target = CommonSpec;

    fn deref(&self) -> &CommonSpec {
        &self.common
    }
}

impl Pool {
    /// A pool of a resource.
    pub fn new(common: &CommonSpec, name: PoolName, members: i32, program: Program) -> Self {
        Pool {
            common: common.clone(),
            name,
            set: common.owner.set(name),
            members,
            drained_from: Some(0),
            program,
            flags: Vec::new(),
            mounts: Vec::new(),
            optional_files: Vec::new(),
            image_variable: None,
            client_url_variable: None,
            egress_urls: Vec::new(),
            own_clients: Vec::new(),
            upstream: None,
            has_shared_address: true,
            needs_service_proxy: false,
            credentials: Credentials::default(),
            external_port: None,
            remote_endpoints: Vec::new(),
            remote_peers: None,
            survivor: None,
            rollout_plan: None,
            is_held: false,
            missing_for_old_claims: Vec::new(),
            stored_defaults: Vec::new(),
        }
    }

    /// Gives the members a bucket or a shared volume, through the variables of its location, its
    /// folder and its credentials' folder. They belong to the template, like the mounts.
    pub(crate) fn add_object_store(
        &mut self,
        name: &str,
        [location_variable, dir, credentials_dir]: [&'static str; 3],
        location: &BackupLocation,
        access: &StoreAccess,
    ) {
        let environment = &mut self.program.environment;
        environment.push((location_variable, json!(location).to_string()));
        self.egress_urls.extend(location.url());
        let (variable, parent, source) = match access.mount.clone() {
            None => return,
            Some(BackupMount::Claim(claim)) => (dir, "/var", MountSource::Claim(claim)),
            Some(BackupMount::Credentials(secret)) => {
                (credentials_dir, "/etc", MountSource::Secret(secret))
            }
        };
        let path = format!("{parent}/quorate-{name}");
        environment.push((variable, path.clone()));
        self.mounts.push(Mount { path, source });
    }

    /// The steady-state stage.
    pub fn specified(&self) -> PoolStage {
        PoolStage {
            replicas: self.members,
            partition: 0,
            template: Template::Target,
            claim_size: None,
            claim_metadata: None,
            defers_anti_affinity: false,
        }
    }

    /// Takes the pod template from `before`. Size, storage, Service, policies and the file that is reloaded at run time stay as
    /// specified.
    pub(super) fn with_revision_of(self, before: Pool, release: Release) -> Self {
        let own = self.common;
        Pool {
            common: CommonSpec {
                owner: own.owner,
                release,
                storage: own.storage,
                service: own.service,
                allowed_peers: own.allowed_peers,
                network_policy: own.network_policy,
                slo: own.slo,
                rollout: own.rollout,
                paused: own.paused,
                ignores_blockers: own.ignores_blockers,
                adopts_claims: own.adopts_claims,
                ..before.common
            },
            flags: before.flags,
            mounts: before.mounts,
            upstream: before.upstream,
            image_variable: before.image_variable,
            client_url_variable: before.client_url_variable,
            credentials: before.credentials,
            // Pods of both revisions run until the rollback is complete.
            egress_urls: [before.egress_urls, self.egress_urls].concat(),
            program: Program {
                // Whether there is such a file is part of the template.
                live_file: (before.program.live_file)
                    .map(|file| self.program.live_file.unwrap_or(file)),
                ..before.program
            },
            ..self
        }
    }

    /// The pool during a scale-in that moves data first. All `current` members stay until the cluster reports how many it
    /// still `needs`.
    pub(crate) fn keeping(&self, current: Option<i32>, needs: Option<u32>) -> Self {
        let current = current.unwrap_or(0);
        let needs = needs.and_then(|needs| i32::try_from(needs).ok());
        Pool {
            members: self
                .members
                .max(needs.map_or(current, |needs| needs.min(current))),
            drained_from: needs,
            ..self.clone()
        }
    }

    /// The settings of the Service per member, if it has them.
    pub(crate) fn member_service(&self) -> Option<&api::Service> {
        self.external_port.as_ref()?.service.as_ref()
    }

    /// The name of the Secret in a volume. After a rollback it is not the one in the spec.
    pub(crate) fn secret(&self, volume: &str) -> Option<&str> {
        let mut secrets = self.program.secrets.iter();
        Some(&secrets.find(|it| it.volume == volume)?.name)
    }

    pub(crate) fn port(&self, name: &str) -> Option<i32> {
        let mut ports = self.program.ports.iter();
        ports.find(|port| port.name == name).map(|port| port.number)
    }

    /// The address at which peers reach this pod.
    pub fn peer_address(&self, env: &Env, pod: &str) -> Option<String> {
        let port = self.port("peer")?;
        let host = pod_host(&self.owner, self.name, env, pod);
        Some(format!("{host}:{port}"))
    }
}

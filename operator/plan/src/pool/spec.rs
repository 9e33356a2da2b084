//! A pool as a kind specifies it: everything that its objects are built of, checked.

use std::ops::Deref;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::core::Resource;
use quorate_api as api;
use quorate_api::{Release, Resources, Storage, quantity};

use super::course::Course;
use crate::common::check::{Checked, Faults};
use crate::common::claim_owner::ADOPT_CLAIMS;
use crate::common::hosts::pod_host;
use crate::common::names::{KindNames, PoolName, Port};
use crate::common::overrides::Overrides;
use crate::common::owner::Owner;
use crate::common::pods;
use crate::{Env, PoolStage, Template};

/// The fragments that every kind's spec has, checked.
#[derive(Clone, Debug, PartialEq)]
pub struct Basics {
    /// Whose the objects are.
    pub owner: Owner,
    /// What the members shall run.
    pub release: Release,
    /// The volume of each; none of members that keep nothing.
    pub storage: Option<Checked<Storage>>,
    pub(crate) resources: Checked<Resources>,
    pub(crate) tls: Option<api::Tls>,
    pub(crate) service: api::Service,
    pub(crate) monitoring: api::Monitoring,
    pub(crate) slo: api::Slo,
    pub(crate) logging: api::Logging,
    /// How members come to another revision.
    pub(crate) rollout: Option<api::RolloutSpec>,
    /// Whether nothing may be changed.
    pub paused: bool,
    pub(crate) pods: Checked<api::Pods>,
    pub(crate) overrides: Overrides,
    /// Whether members are restarted whatever they say that it interrupts.
    pub heedless: bool,
    /// Whether the resource may adopt the claims of an earlier one.
    pub(crate) adopts_claims: bool,
}

/// Annotation of a resource: `true` restarts its members whatever they say that it interrupts. What the others of a group
/// need still counts.
pub const IGNORE_BLOCKERS: &str = "quorate.dev/ignore-restart-blockers";

/// The same fragments as they stand in a spec.
pub(crate) struct Given<'s> {
    pub image: Option<&'s str>,
    pub version: Option<&'s str>,
    pub storage: Option<&'s Storage>,
    pub resources: &'s Resources,
    pub tls: Option<&'s api::Tls>,
    pub service: &'s api::Service,
    pub monitoring: &'s api::Monitoring,
    pub slo: &'s api::Slo,
    pub logging: &'s api::Logging,
    pub rollout: Option<&'s api::RolloutSpec>,
    pub paused: bool,
    pub pods: &'s api::Pods,
    pub pod_overrides: Option<&'s api::PodOverrides>,
}

impl Basics {
    /// Checks what the rules of a CRD cannot see.
    pub(crate) fn checked<K: Resource<DynamicType = ()>>(
        names: KindNames,
        meta: &ObjectMeta,
        given: &Given<'_>,
        env: &Env,
        faults: &mut Faults,
    ) -> Self {
        let annotations = meta.annotations.as_ref();
        let heedless = annotations.and_then(|annotations| annotations.get(IGNORE_BLOCKERS));
        let adopt = annotations.and_then(|annotations| annotations.get(ADOPT_CLAIMS));
        let adopts_claims = adopt.map_or(Ok(false), |value| value.parse::<bool>());
        if adopts_claims.is_err() {
            let field = format!("metadata.annotations.{ADOPT_CLAIMS}");
            faults.add(field, "must be \"true\" or \"false\"");
        }
        faults.annotations("spec.service.annotations", &given.service.annotations);
        Basics {
            owner: Owner::checked::<K>(names, meta, faults),
            release: Release {
                image: given.image.unwrap_or(&env.default_image).to_owned(),
                version: given.version.map(str::to_owned),
            },
            storage: given.storage.map(|storage| {
                Checked::new(Storage {
                    size: quantity::canonical(&storage.size),
                    ..storage.clone()
                })
            }),
            resources: pods::checked_resources(given.resources, faults),
            tls: given.tls.cloned(),
            service: given.service.clone(),
            monitoring: given.monitoring.clone(),
            slo: given.slo.clone(),
            logging: given.logging.clone(),
            rollout: given.rollout.cloned(),
            paused: given.paused,
            pods: pods::checked(given.pods, faults),
            overrides: Overrides::checked(given.pod_overrides, given.tls.is_some(), names, faults),
            heedless: heedless.is_some_and(|heedless| heedless == "true"),
            adopts_claims: adopts_claims.unwrap_or(false),
        }
    }
}

/// What runs in a pool's pods.
#[derive(Clone, Debug, PartialEq)]
pub struct Program {
    /// The binary, which an image has on its PATH.
    pub binary: &'static str,
    /// Where it listens. `peer`, `admin` and `health` have a meaning to the operator.
    pub ports: Vec<Port>,
    /// Whether it is told the zone of its node: members that share out what they keep do so over zones.
    pub heeds_zones: bool,
    /// Variables of its own; those that every member gets are added.
    pub environment: Vec<(&'static str, String)>,
    /// Secrets of its own.
    pub secrets: Vec<Secret>,
    /// Lines of its configuration file; those that every member gets are added.
    pub config: String,
    /// What it reads again when it changes.
    pub live: Option<LiveFile>,
    /// How long a start may take, in seconds.
    pub starts_within: i32,
    /// What its members may tell beside what those of every kind can.
    pub problems: &'static [Problem],
}

/// Something that may be wrong with a member of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Problem {
    /// As the member calls it.
    pub code: &'static str,
    /// Whether the resource is not as specified then; else clients do it to themselves.
    pub is_grave: bool,
}

/// A file that a program reads again while it runs: to change it restarts nobody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveFile {
    /// Its name, beside the configuration file.
    pub name: &'static str,
    /// The variable that has its path.
    pub variable: &'static str,
    /// What it says.
    pub content: String,
}

/// A Secret whose keys a program reads as files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Secret {
    /// The volume's name, `quorate-` and another word.
    pub volume: &'static str,
    /// The Secret's.
    pub name: String,
    /// The folder of the files, which begins with `/etc/quorate-`.
    pub path: &'static str,
}

/// One StatefulSet of members, as specified.
#[derive(Clone, Debug, PartialEq)]
pub struct Pool {
    /// What the resource says of all its members.
    pub basics: Basics,
    /// How the pool is called.
    pub name: PoolName,
    /// Its StatefulSet's name, at most 48 characters: 52 leave room for the label that names a revision.
    pub set: String,
    /// How many members are wanted.
    pub members: i32,
    /// What they run.
    pub program: Program,
    /// How they come to it; none where nothing is said of that.
    pub(crate) course: Option<Course>,
}

impl Deref for Pool {
    type Target = Basics;

    fn deref(&self) -> &Basics {
        &self.basics
    }
}

impl Pool {
    /// A pool of a resource.
    pub fn new(basics: &Basics, name: PoolName, members: i32, program: Program) -> Self {
        Pool {
            basics: basics.clone(),
            name,
            set: basics.owner.set(name),
            members,
            program,
            course: None,
        }
    }

    /// The stage in which nothing is under way.
    pub fn specified(&self) -> PoolStage {
        PoolStage {
            replicas: self.members,
            partition: 0,
            template: Template::Target,
            claim_size: None,
            defers_anti_affinity: false,
        }
    }

    /// Its members run what another spec says of them. How many they are, what they keep, how they are reached and what they read
    /// while they run stays.
    pub(super) fn running(self, before: Pool, release: Release) -> Self {
        let own = self.basics;
        Pool {
            basics: Basics {
                owner: own.owner,
                release,
                storage: own.storage,
                service: own.service,
                slo: own.slo,
                rollout: own.rollout,
                paused: own.paused,
                heedless: own.heedless,
                adopts_claims: own.adopts_claims,
                ..before.basics
            },
            program: Program {
                live: self.program.live,
                ..before.program
            },
            ..self
        }
    }

    pub(crate) fn port(&self, name: &str) -> Option<i32> {
        let mut ports = self.program.ports.iter();
        ports.find(|port| port.name == name).map(|port| port.number)
    }

    /// Where the peers of this pod find it.
    pub fn peer_address(&self, env: &Env, pod: &str) -> Option<String> {
        let port = self.port("peer")?;
        let host = pod_host(&self.owner, self.name, env, pod);
        Some(format!("{host}:{port}"))
    }
}

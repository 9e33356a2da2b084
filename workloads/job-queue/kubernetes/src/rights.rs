//! The RBAC rights in each tenant's namespace. A missing optional one turns off only its feature.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::PostParams;
use kube::runtime::events::EventType;
use kube::{Api, Client, Error};
use quorate_wire::job_queue::Policy;

use crate::events::{EVENT_INTERVAL, publish_on};
use crate::names::SHARED_NAME;

const REVIEW_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Right {
    DeletePods,
    BindPods,
    PodStatus,
    PatchPods,
    Service,
    BatchJobs,
}

impl Right {
    const REQUIRED: [Self; 2] = [Self::DeletePods, Self::BindPods];
    const ALL: [Self; 6] = [
        Self::DeletePods,
        Self::BindPods,
        Self::PodStatus,
        Self::PatchPods,
        Self::Service,
        Self::BatchJobs,
    ];

    /// The API group, the resource and the verbs.
    fn rule(self) -> (&'static str, &'static str, &'static [&'static str]) {
        match self {
            Self::DeletePods => ("", "pods", &["get", "delete"]),
            Self::BindPods => ("", "pods/binding", &["create"]),
            Self::PodStatus => ("", "pods/status", &["patch"]),
            Self::PatchPods => ("", "pods", &["patch"]),
            Self::Service => ("", "services", &["create", "patch"]),
            Self::BatchJobs => ("batch", "jobs", &["get", "list", "watch", "patch"]),
        }
    }

    /// Says what the right is for, and where to get it.
    pub fn missing(self) -> String {
        let feature = match self {
            Self::DeletePods | Self::BindPods => "jobs that run in Pods",
            Self::PodStatus => "the conditions PodScheduled and DisruptionTarget",
            Self::PatchPods => "scheduling gates, volumes, output files and long item lists",
            Self::Service => "the DNS names in QUORATE_HOSTS",
            Self::BatchJobs => "queued batch/v1 Jobs",
        };
        let (_, resource, verbs) = self.rule();
        format!(
            "{feature} need the schedulers' right to {} {resource}; see the Role in \
             examples/job-queue/pods.yaml",
            verbs.join(", ")
        )
    }

    async fn is_granted(self, client: &Client, namespace: &str) -> Result<bool, Error> {
        let (group, resource, verbs) = self.rule();
        let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
        let api = Api::<SelfSubjectAccessReview>::all(client.clone());
        for verb in verbs {
            let mut review = SelfSubjectAccessReview::default();
            review.spec.resource_attributes = Some(ResourceAttributes {
                namespace: Some(namespace.into()),
                group: Some(group.into()),
                resource: Some(resource.into()),
                subresource: Some(subresource.into()),
                name: (self == Self::Service).then(|| SHARED_NAME.into()),
                verb: Some((*verb).into()),
                ..ResourceAttributes::default()
            });
            let is_allowed = match api.create(&PostParams::default(), &review).await {
                Err(Error::Api(status)) if status.code == 403 => false,
                result => result?.status.is_some_and(|status| status.allowed),
            };
            if !is_allowed {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

struct Review {
    granted: BTreeSet<Right>,
    at: Instant,
}

/// The latest review of each namespace.
#[derive(Default)]
pub(crate) struct Rights {
    reviews: BTreeMap<String, Review>,
    reported: BTreeMap<(String, Right), Instant>,
}

impl Rights {
    pub fn has(&self, namespace: &str, right: Right) -> bool {
        self.reviews
            .get(namespace)
            .is_some_and(|it| it.granted.contains(&right))
    }

    /// Names the first tenant namespace that lacks a required right.
    pub fn problem(&self, policy: &Policy) -> Option<String> {
        policy.tenants.iter().find_map(|tenant| {
            let namespace = tenant.namespace.as_ref()?;
            let granted = &self.reviews.get(namespace)?.granted;
            let right = Right::REQUIRED.iter().find(|it| !granted.contains(*it))?;
            Some(format!("in the namespace {namespace}, {}", right.missing()))
        })
    }

    /// Reviews new namespaces, and at most one outdated one, so that a pass stays short.
    pub async fn refresh(&mut self, client: &Client, policy: &Policy) -> Result<(), Error> {
        self.reported.retain(|_, at| at.elapsed() < EVENT_INTERVAL);
        let namespaces = policy.tenants.iter().filter_map(|it| it.namespace.as_ref());
        let (known, mut due): (Vec<_>, Vec<_>) =
            namespaces.partition(|it| self.reviews.contains_key(*it));
        let oldest = known.into_iter().min_by_key(|it| self.reviews[*it].at);
        due.extend(oldest.filter(|it| self.reviews[*it].at.elapsed() > REVIEW_INTERVAL));
        for namespace in due {
            let results =
                try_join_all(Right::ALL.map(|it| it.is_granted(client, namespace))).await?;
            let mut granted = BTreeSet::new();
            for (right, is_granted) in Right::ALL.into_iter().zip(results) {
                if is_granted {
                    granted.insert(right);
                } else {
                    self.report(client, namespace, right).await;
                }
            }
            self.reviews.insert(
                namespace.clone(),
                Review {
                    granted,
                    at: Instant::now(),
                },
            );
        }
        Ok(())
    }

    /// The event is on the namespace, because the backend may not see the objects that are affected.
    async fn report(&mut self, client: &Client, namespace: &str, right: Right) {
        let key = (namespace.to_owned(), right);
        if self.reported.contains_key(&key) {
            return;
        }
        self.reported.insert(key, Instant::now());
        let note = right.missing();
        tracing::info!(namespace, "{note}");
        let object = ObjectReference {
            api_version: Some("v1".into()),
            kind: Some("Namespace".into()),
            name: Some(namespace.into()),
            namespace: Some(namespace.into()),
            ..ObjectReference::default()
        };
        publish_on(client, &object, EventType::Normal, "MissingRight", &note).await;
    }
}

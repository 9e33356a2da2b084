//! The operator's actions: side effects such as deleting a pod, executed one at a time. Each is idempotent and safe when delayed:
//! a deletion names a UID, and a Raft membership change names the configuration that it was decided on.

use std::collections::BTreeMap;

use quorate_wire::MemberRequest;
use serde::Serialize;
use serde_json::Value;
use strum::{IntoStaticStr, VariantNames};

use crate::MetadataPatch;
use crate::pool::Member;

/// A side effect other than applying objects and writing status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, IntoStaticStr, VariantNames)]
pub enum Action {
    /// Annotates a claim with its group membership, which is then known even if no member responds.
    MarkClaim {
        /// The claim's name.
        name: String,
        /// Precondition: the observed claim's UID.
        uid: String,
        /// Annotations to set; others stay.
        annotations: BTreeMap<String, String>,
        /// Whether the claim gets the resource as its only owner reference, and is garbage-collected with it.
        owned: bool,
    },
    /// Makes a claim follow `spec.inheritedMetadata`.
    LabelClaim {
        /// The claim's name.
        name: String,
        /// Precondition: the observed claim's UID.
        uid: String,
        patch: MetadataPatch,
    },
    /// Requests a volume expansion.
    GrowClaim {
        /// The claim's name.
        name: String,
        /// Precondition: the observed claim's UID.
        uid: String,
        /// The new size, larger than the volume. It may be below the current request.
        size: String,
    },
    /// Adds or removes the resource as a second owner of a pod. Without it, an orphaned pod would outlive the resource.
    OwnPod {
        /// The pod's name.
        name: String,
        /// Precondition: the observed pod's UID.
        uid: String,
        /// Whether the resource owns it from now on.
        owned: bool,
    },
    /// Deletes a StatefulSet and orphans its pods, which the next StatefulSet of that name adopts.
    OrphanSet {
        /// The StatefulSet's name.
        name: String,
        /// Precondition: the observed StatefulSet's UID.
        uid: String,
    },
    /// Deletes a claim (and with it the data).
    DeleteClaim {
        /// The claim's name.
        name: String,
        /// Precondition: the observed claim's UID.
        uid: String,
    },
    /// Deletes an object that the resource owns and no longer needs.
    DeleteObject {
        api_version: String,
        /// Its kind, such as `Service`.
        kind: &'static str,
        name: String,
        /// Precondition: the observed object's UID.
        uid: String,
    },
    /// Deletes a pod, which its StatefulSet recreates.
    DeletePod {
        /// The pod's name.
        name: String,
        /// Precondition: the observed pod's UID.
        uid: String,
    },
    /// Promotes, aborts or retries an Argo Rollout, whose controller takes commands from its status.
    PatchRolloutStatus {
        name: String,
        /// Precondition: the observed Rollout's version, so that a command applies to no later step.
        resource_version: String,
        /// A JSON merge patch of `status`.
        patch: Value,
    },
    /// Sends a request to a member's admin listener. It must stay the last variant, for [`Action::NAMES`].
    #[serde(rename = "Ask")]
    AdminRequest {
        /// The pod's name.
        pod: String,
        /// Precondition: the observed pod's UID.
        pod_uid: String,
        /// The request to send.
        request: MemberRequest,
    },
}

impl Action {
    /// A request to a member, if it has a pod.
    pub(crate) fn admin_request(
        pod: &str,
        member: &Member<'_>,
        request: MemberRequest,
    ) -> Option<Self> {
        Some(Action::AdminRequest {
            pod: pod.to_owned(),
            pod_uid: member.pod?.metadata.uid.clone()?,
            request,
        })
    }

    /// A stable name, for events, metric labels and counters.
    pub fn name(&self) -> &'static str {
        match self {
            Action::AdminRequest { request, .. } => request.name,
            other => other.into(),
        }
    }

    /// The values of [`Action::name`], except the names of member requests.
    pub const NAMES: [&'static str; Action::VARIANTS.len() - 1] =
        *Action::VARIANTS.first_chunk().expect("it is a prefix");
}

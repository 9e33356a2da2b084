//! `status.internal`: the operator's record of a resource's revisions.
//!
//! It is part of the status, so that one write changes it and the conditions. Before 0.7.0, its
//! fields were at the top of the status. The CRDs still declare them there, because the API server
//! would prune them before the operator has read them. They are read from there, and never written.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

const KEY: &str = "internal";

/// The specs and pod templates that a resource runs and has run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Revisions {
    /// Internal: the spec of the stable revision, as JSON, to which a rollback returns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stable_spec: Option<String>,
    /// Internal: the revision before that, as JSON, which `quorate rollout undo` restores.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_spec: Option<String>,
    /// Internal: the last applied spec, as JSON, if it differs from the stable one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_spec: Option<String>,
    /// Internal: the digest of each pool's pod template at the stable revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stable_templates: Vec<String>,
    /// Internal: the digests of the revision before that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_templates: Vec<String>,
}

impl Revisions {
    /// The fields, which releases before 0.7.0 wrote at the top of the status.
    pub const FIELDS: [&str; 5] = [
        "stableSpec",
        "previousSpec",
        "appliedSpec",
        "stableTemplates",
        "earlierTemplates",
    ];

    /// The object that has these fields, in a status of any release.
    pub fn json(status: &Value) -> &Value {
        status.get(KEY).unwrap_or(status)
    }

    /// See [`Self::json`].
    pub fn json_mut(status: &mut Value) -> &mut Value {
        if status.get(KEY).is_some() {
            &mut status[KEY]
        } else {
            status
        }
    }
}

// The fields of a status that hold its revisions.
#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct Stored {
    /// The operator's own records, for rollbacks and for the check of edits. They are no API, and change between releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "opaque_object")]
    internal: Option<Revisions>,
    #[serde(flatten)]
    former: Revisions,
}

fn opaque_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true,
        "x-kubernetes-map-type": "atomic",
    })
}

pub(super) fn serialize<S: Serializer>(revisions: &Revisions, to: S) -> Result<S::Ok, S::Error> {
    let former = Revisions::default();
    let internal = (*revisions != former).then(|| revisions.clone());
    Stored { internal, former }.serialize(to)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Revisions, D::Error> {
    let stored = Stored::deserialize(from)?;
    Ok(stored.internal.unwrap_or(stored.former))
}

#[cfg(test)]
mod tests {
    use kube::CustomResourceExt;
    use serde_json::json;

    use super::*;
    use crate::{RaftCluster, RaftClusterStatus};

    #[test]
    fn the_fields_of_an_earlier_release_are_declared_read_and_moved() {
        let old = json!({
            "stableSpec": "a", "previousSpec": "b", "appliedSpec": "c",
            "stableTemplates": ["d"], "earlierTemplates": ["e"],
        });
        let new = json!(RaftClusterStatus::deserialize(&old).unwrap());
        assert_eq!(new[KEY], old);
        assert_eq!(Revisions::json(&new), Revisions::json(&old));
        assert_eq!(json!(RaftClusterStatus::deserialize(&new).unwrap()), new);

        let version = json!(RaftCluster::crd().spec.versions[0]);
        let status = &version["schema"]["openAPIV3Schema"]["properties"]["status"];
        let declared = &status["properties"];
        assert_eq!(declared[KEY]["x-kubernetes-preserve-unknown-fields"], true);
        for field in Revisions::FIELDS {
            assert!(new[field].is_null(), "{field}");
            assert!(declared[field]["type"].is_string(), "{field}");
        }
    }
}

//! Keys and errors of the object store of `quorate up`.

use std::path::PathBuf;

use quorate_plan::is_dns_subdomain;
use serde_json::Value;

use crate::state_dir::StateDirError;

/// The resource type whose objects represent data on disk.
pub(super) const CLAIMS: &str = "persistentvolumeclaims";

/// Identifies an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectKey {
    /// Its resource type, such as `pods`.
    pub plural: String,
    pub namespace: String,
    pub name: String,
}

impl ObjectKey {
    /// The key of these parts.
    pub fn new(plural: &str, namespace: &str, name: &str) -> Self {
        Self {
            plural: plural.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// The key of an object of this type, from its metadata.
    pub fn of(plural: &str, object: &Value) -> Result<Self, StoreError> {
        let metadata = &object["metadata"];
        let name = metadata["name"].as_str().unwrap_or_default();
        let namespace = metadata["namespace"].as_str().unwrap_or("default");
        for (field, label) in [("metadata.name", name), ("metadata.namespace", namespace)] {
            // This check also prevents path traversal.
            if !is_dns_subdomain(label) {
                return Err(StoreError::Invalid(format!(
                    "{field}: `{label}` is not a DNS name: lower-case letters, digits, `-` and `.`, at most 253"
                )));
            }
        }
        Ok(Self::new(plural, namespace, name))
    }
}

impl std::fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}/{}", self.plural, self.namespace, self.name)
    }
}

/// Why a store operation failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The object does not exist.
    #[error("{0} not found")]
    NotFound(ObjectKey),
    /// The object already exists.
    #[error("{0} already exists")]
    Exists(ObjectKey),
    /// A uid or resourceVersion precondition failed.
    #[error("{0} changed meanwhile; read it again and retry the change")]
    Conflict(ObjectKey),
    /// The object is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The object's file is quarantined, and its data may still exist.
    #[error("{key} cannot be recreated: its file is damaged and was moved to {}; remove that file, or restore it from a backup and \
     restart `quorate up`", file.display())]
    Quarantined {
        /// The object.
        key: ObjectKey,
        /// The damaged file.
        file: PathBuf,
    },
    /// The object could not be persisted.
    #[error(transparent)]
    State(#[from] StateDirError),
}

/// Pods can be rebuilt from their StatefulSet and process, and events are only informational.
pub(super) fn is_transient(plural: &str) -> bool {
    matches!(plural, "pods" | "events")
}

/// A missing version counts as the oldest.
pub(super) fn version_of(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"]
        .as_str()
        .and_then(|version| version.parse().ok())
        .unwrap_or(0)
}

//! The status fields through which a resource and its bound clients agree on a changed binding.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::topic_access::TopicAccess;

/// The default of `spec.clientOverlapSeconds`.
pub const DEFAULT_CLIENT_OVERLAP_SECONDS: u32 = 3600;

/// A resource that this one is a bound client of.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct UsedResource {
    /// Its kind.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The user that the pods log in as, unless it is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Their tenant, unless it is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The rights that their generated user needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<TopicAccess>,
    /// The binding that all pods use. Absent while they differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loaded: Option<LoadedBinding>,
}

/// Identifies a binding without revealing its credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoadedBinding {
    /// The `status.overlap.revision` that its credentials come from, or 0.
    pub overlap_revision: i64,
    /// Whether it uses TLS.
    pub tls: bool,
    /// A digest of its CA bundle, or of the name of the bundle's Secret if the pods reload it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_digest: Option<String>,
}

/// The Secret with the credentials that bound clients hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverlapStatus {
    /// Its name.
    pub secret_name: String,
    /// Increases with each change of its content.
    pub revision: i64,
    /// Whether bindings still have no credentials, because some members cannot check them yet.
    #[serde(default)]
    pub anonymous_bindings: bool,
}

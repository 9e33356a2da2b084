//! `spec.tls` of the custom resources: where the TLS certificates come from.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// The name of a Secret is a DNS subdomain.
pub const SECRET_IS_A_NAME: Rule = (
    "!has(self.secretName) || self.secretName.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')",
    "tls.secretName must be the name of a Secret in the same namespace, with the keys tls.crt, tls.key and ca.crt",
);
const ONE_SOURCE: Rule = (
    "[has(self.secretName), has(self.issuer), has(self.certManager)].filter(given, given).size() <= 1",
    "tls takes only one of secretName, issuer and certManager",
);
const SETTINGS_ARE_USED: Rule = (
    "(!has(self.secretName) || !has(self.altNames) && !has(self.lifetimeSeconds)) && (!has(self.caLifetimeSeconds) || !has(self.secretName) && !has(self.certManager))",
    "tls: altNames and lifetimeSeconds do not apply to secretName, and caLifetimeSeconds applies only to the operator's CA",
);

/// Certificates for every listener but the health one. By default the operator issues them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct Tls {
    /// Whether the client ports use TLS. Members always use mutual TLS with each other and with the operator.
    #[serde(default)]
    pub clients: TlsClients,
    /// A Secret with `tls.crt`, `tls.key` and `ca.crt`. The certificate must allow server and client authentication and cover
    /// `*.NAME-TAG-peers.NAMESPACE.svc.DOMAIN` and `NAME-TAG-client.NAMESPACE.svc`, where TAG is the kind's short name (`rcl`,
    /// `che`). A client that connects by IP address verifies the second name (curl: `--connect-to`). Members reload the Secret
    /// when it changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,
    /// With `Operator`, which is the default, the operator issues and rotates a CA and the certificate. The CA is in the ConfigMap `NAME-TAG-ca`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<TlsIssuer>,
    /// Creates a cert-manager Certificate. The CA is in the ConfigMap `NAME-TAG-ca`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert_manager: Option<CertManager>,
    /// More DNS names and IP addresses for an issued certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 253)))]
    pub alt_names: Vec<String>,
    /// DNS names and IP addresses whose certificates open the peer and admin ports, besides the resource's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 253)))]
    pub allowed_peers: Vec<String>,
    /// The lifetime of an issued certificate, by default 90 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 60, max = 1_000_000_000))]
    pub lifetime_seconds: Option<i64>,
    /// The lifetime of the operator's CA, by default 10 years.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 120, max = 2_000_000_000))]
    pub ca_lifetime_seconds: Option<i64>,
}

impl Tls {
    /// Whether the operator's own CA issues the certificate.
    #[must_use]
    pub fn is_issued_by_operator(&self) -> bool {
        self.secret_name.is_none() && self.cert_manager.is_none()
    }
}

/// What the client ports speak.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsClients {
    /// Only TLS.
    #[default]
    Tls,
    /// Only plaintext, so passwords and data cross the network unencrypted.
    Plaintext,
}

/// A built-in issuer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TlsIssuer {
    /// The operator.
    Operator,
}

/// The settings of a cert-manager Certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CertManager {
    /// The issuer, which must provide `ca.crt`.
    pub issuer_ref: IssuerRef,
}

/// A cert-manager issuer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IssuerRef {
    /// Its name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Its kind, by default `Issuer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub kind: Option<String>,
    /// Its API group, by default `cert-manager.io`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub group: Option<String>,
}

/// The certificates that the members use, and the progress of a change to `spec.tls`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsStatus {
    /// What members and bindings connect with. Absent while members from before 0.7.0 have no certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<TlsSource>,
    /// The other side of a change: the next until `Switching`, then the previous.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<TlsSource>,
    /// The phase of a change. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<TlsPhase>,
    /// Since when the phase has waited only for bound clients, or for the old CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_since: Option<Time>,
}

/// A certificate's Secret and its issuer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsSource {
    /// The Secret with the certificate.
    pub secret_name: String,
    /// The `spec.tls` that asked for it, as JSON.
    pub spec: String,
}

/// A phase of changing the issuer, or the clients' transport.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, strum::AsRefStr,
)]
pub enum TlsPhase {
    /// The new certificate is issued and validated.
    Preparing,
    /// Members restart to accept both sides.
    Accepting,
    /// Members restart to connect with the new side.
    Switching,
    /// Members restart to refuse the old side.
    Closing,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[SECRET_IS_A_NAME, ONE_SOURCE, SETTINGS_ARE_USED]);
}

//! The brokers and schema registries of a StreamProcessor, and the Secrets that each of them gets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A CommitLog in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CommitLogReference {
    /// Its name.
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// A user in its `auth.usersSecretName`, instead of a generated one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub user: Option<String>,
    /// Whether to generate the user `streamprocessor/NAME` with the rights that the script needs,
    /// and to admit the members in the CommitLog's NetworkPolicy. The default is true, unless `user`
    /// or `certificateSecretName` is set. With `false` alone, the job logs in as the first super user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generate_user: Option<bool>,
    /// A Secret with `tls.crt` and `tls.key`, to authenticate by certificate instead of as `user`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub certificate_secret_name: Option<String>,
}

/// The security settings of one Kafka cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KafkaCluster {
    /// Each server as `HOST:PORT`. The entry applies to a table whose
    /// `properties.bootstrap.servers` are all listed here.
    #[schemars(length(min = 1, max = 16), inner(length(max = 260)))]
    pub bootstrap_servers: Vec<String>,
    /// Turns TLS on. `{}` trusts the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ClientTls>,
    /// Turns SASL on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sasl: Option<Sasl>,
}

/// The security settings of one schema registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SchemaRegistry {
    /// The URL, as the tables' `avro-confluent.url` has it.
    #[schemars(length(min = 1, max = 512))]
    pub url: String,
    /// The certificates for an `https` URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ClientTls>,
    /// A Secret with `username` and `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub basic_auth_secret_name: Option<String>,
}

/// A TLS client's certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientTls {
    /// A Secret whose `ca.crt` is trusted instead of the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub ca_secret_name: Option<String>,
    /// A Secret with `tls.crt` and `tls.key`, for mutual TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub certificate_secret_name: Option<String>,
}

/// A SASL login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Sasl {
    /// The mechanism. `PLAIN` without `tls` sends the password unencrypted.
    pub mechanism: SaslMechanism,
    /// A Secret with `username` and `password`.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
}

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SaslMechanism {
    /// RFC 4616.
    #[serde(rename = "PLAIN")]
    Plain,
    /// RFC 7677.
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    /// SCRAM with SHA-512.
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
}

//! The members' `connections` setting. It binds TLS settings and credentials to named servers, and
//! holds only paths. A member reads those files for each new connection.

use serde::{Deserialize, Serialize};

/// All connections. Servers that none of them names get no credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Connections {
    /// Kafka clusters. An entry applies to a table if it lists all of its bootstrap servers.
    pub kafka: Vec<Connection>,
    /// Schema registries.
    pub registries: Vec<Connection>,
}

/// How to connect to one Kafka cluster or schema registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Connection {
    /// Each bootstrap server as `HOST:PORT`, or the URLs of a registry.
    pub servers: Vec<String>,
    /// Whether to use TLS. A registry also uses it if its URL starts with `https`.
    pub tls: bool,
    /// A directory with `ca.crt`, or `tls.crt` and `tls.key` for mutual TLS, or all three. Without
    /// `ca.crt` the public CAs are trusted.
    pub tls_dir: Option<String>,
    /// `PLAIN`, `SCRAM-SHA-256` or `SCRAM-SHA-512`. A registry uses basic authentication.
    pub sasl_mechanism: Option<String>,
    /// The user's name.
    pub username: Option<String>,
    /// A file with the user's name, if `username` is absent.
    pub username_file: Option<String>,
    /// A file with the password. Without it, the member does not authenticate.
    pub password_file: Option<String>,
}

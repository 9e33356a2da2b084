//! The entries and variables that the client libraries of each protocol expect.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{Auth, Binding, CA_ENTRY};
use crate::APP;

/// The entry that tells a Kafka client which of the other entries it needs.
pub(crate) const SECURITY_PROTOCOL_ENTRY: &str = "security-protocol";

/// The protocol of a client port.
#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Http,
    /// With the start of its variables' names.
    Redis(&'static str),
    Kafka,
    DynamoDb,
    Etcd,
}

impl Binding {
    pub(super) fn add_port(&mut self, protocol: Protocol, host: &str, port: i32, auth: &Auth) {
        let is_tls = self.entries.contains_key(CA_ENTRY);
        let (secure, address) = (if is_tls { "s" } else { "" }, format!("{host}:{port}"));
        let mut uri = format!("http{secure}://{address}");
        let (user, password) = match auth {
            Auth::Anonymous | Auth::NeedsUser => (None, None),
            Auth::Password(password)
            | Auth::Tenant {
                token: password, ..
            } => (None, Some(password)),
            Auth::User { name, password } => (Some(name.as_str()), Some(password)),
        };
        let (type_, ca_variable) = match protocol {
            Protocol::Http => {
                let kind = self.servers.selector[APP]
                    .to_ascii_uppercase()
                    .replace('-', "_");
                self.add_http(&kind, &uri, auth);
                ("http", kind + "_CA_FILE")
            }
            Protocol::Redis(prefix) => {
                let mut user_info = String::new();
                if let Some(password) = password {
                    let user = user.unwrap_or("default");
                    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
                    user_info = format!("{}:{}@", encode(user), encode(password));
                    self.set(format!("{prefix}_USERNAME"), "username", user);
                    self.set(format!("{prefix}_PASSWORD"), "password", password);
                }
                uri = format!("redis{secure}://{user_info}{address}");
                self.set(format!("{prefix}_URL"), "redis-uri", &uri);
                self.set(format!("{prefix}_HOST"), "host", host);
                self.set(format!("{prefix}_PORT"), "redis-port", &port.to_string());
                ("redis", format!("{prefix}_CA_FILE"))
            }
            Protocol::Kafka => {
                uri = format!("kafka://{address}");
                self.add_kafka(&address, is_tls, auth);
                ("kafka", "KAFKA_CA_FILE".into())
            }
            Protocol::DynamoDb => {
                self.set("AWS_ENDPOINT_URL_DYNAMODB", "dynamodb-uri", &uri);
                self.set("AWS_ENDPOINT_URL_DYNAMODB_STREAMS", "dynamodb-uri", &uri);
                // An access key's ID is its key in the Secret. AWS clients need a key and a
                // region, even if the server checks neither.
                self.set("AWS_ACCESS_KEY_ID", "access-key-id", "password");
                self.set(
                    "AWS_SECRET_ACCESS_KEY",
                    "secret-access-key",
                    password.map_or("unused", String::as_str),
                );
                self.set("AWS_REGION", "region", "us-east-1");
                self.set("AWS_DEFAULT_REGION", "region", "us-east-1");
                ("dynamodb", "AWS_CA_BUNDLE".into())
            }
            Protocol::Etcd => {
                self.set("ETCD_ENDPOINTS", "endpoints", &uri);
                self.set("ETCDCTL_ENDPOINTS", "endpoints", &uri);
                if let Some(password) = password {
                    self.set("ETCD_USERNAME", "username", "root");
                    self.set("ETCD_PASSWORD", "password", password);
                    self.set("ETCDCTL_USER", "username", "root");
                    self.set("ETCDCTL_PASSWORD", "password", password);
                }
                ("etcd", "ETCDCTL_CACERT".into())
            }
        };
        if is_tls {
            self.variables.insert(ca_variable, CA_ENTRY.into());
        }
        if self.servers.ports.first() == Some(&port) {
            let well_known = [
                ("type", type_.into()),
                ("provider", "quorate".into()),
                ("host", host.into()),
                ("port", port.to_string()),
                ("ssl", is_tls.to_string()),
                ("uri", uri),
            ];
            self.entries
                .extend(well_known.map(|(key, text)| (key.into(), text)));
        }
    }

    /// Replaces the one address by the hosts of members that each have their own keys.
    pub(super) fn list_members(&mut self, hosts: &[String]) {
        self.entries
            .retain(|entry, _| entry != "host" && !entry.ends_with("uri"));
        self.variables
            .retain(|_, entry| self.entries.contains_key(entry));
        self.set("REDIS_HOSTS", "hosts", &hosts.join(","));
    }

    fn add_http(&mut self, kind: &str, uri: &str, auth: &Auth) {
        self.set(format!("{kind}_URL"), "http-uri", uri);
        match auth {
            Auth::Anonymous | Auth::NeedsUser => {}
            Auth::Password(password) => self.set(format!("{kind}_TOKEN"), "password", password),
            Auth::User { name, password } => {
                self.set(format!("{kind}_USERNAME"), "username", name);
                self.set(format!("{kind}_PASSWORD"), "password", password);
            }
            Auth::Tenant { name, token, .. } => {
                self.set(format!("{kind}_TENANT"), "tenant", name);
                self.set(format!("{kind}_TOKEN"), "password", token);
            }
        }
    }

    fn add_kafka(&mut self, address: &str, is_tls: bool, auth: &Auth) {
        let mut security = if is_tls { "SSL" } else { "PLAINTEXT" }.to_owned();
        if !matches!(auth, Auth::Anonymous) {
            security.insert_str(0, "SASL_");
            self.set("KAFKA_SASL_MECHANISM", "sasl-mechanism", "SCRAM-SHA-512");
        }
        if let Auth::User { name, password } = auth {
            self.set("KAFKA_USERNAME", "username", name);
            self.set("KAFKA_PASSWORD", "password", password);
        }
        self.set("KAFKA_BOOTSTRAP_SERVERS", "bootstrap-servers", address);
        self.set(
            "KAFKA_SECURITY_PROTOCOL",
            SECURITY_PROTOCOL_ENTRY,
            &security,
        );
    }

    fn set(&mut self, variable: impl Into<String>, entry: &str, value: &str) {
        self.variables.insert(variable.into(), entry.into());
        self.entries.insert(entry.into(), value.into());
    }
}

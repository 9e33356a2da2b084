//! Binds Secrets to brokers and schema registries.
//!
//! The bindings are a variable of the pod, so they change together with its mounts. A reloaded file
//! could send a Secret that is still mounted to the servers of a newer spec.

use quorate_api::UsedResource;
use quorate_api::stream_processor::{
    ClientTls, KafkaCluster, SaslMechanism, SchemaRegistry, StreamProcessor,
};
use quorate_stream_sql::{Format, KafkaTable, Plan};
use quorate_wire::stream_processor::{Connection, Connections};
use serde_json::json;

use super::{access, commit_log};
use crate::binding::generated_user;
use crate::common::check::{ValidationErrors, is_dns_subdomain};
use crate::common::endpoint::locate;
use crate::overlap::{CONNECTIONS_VARIABLE, Upstream};
use crate::pool::{Mount, MountSource, Pool, SecretKey};
use crate::{Env, Owner, TokenSecret};

/// The validated connections, and what the pods need for them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Bindings {
    connections: Connections,
    mounts: Vec<Mount>,
    egress_urls: Vec<String>,
    upstream: Option<Upstream>,
}

/// A Secret with a password. Its key is the user's name, or else the Secret has `username` and
/// `password`.
type Login<'a> = (&'a str, Option<&'a str>);

impl Bindings {
    /// `plan` is absent if there is no valid script.
    pub fn checked(
        resource: &StreamProcessor,
        owner: &Owner,
        plan: Option<&Plan>,
        env: &Env,
        errors: &mut ValidationErrors,
    ) -> Self {
        let (spec, mut bindings) = (&resource.spec, Self::default());
        let tables = plan.map(Plan::kafka_tables).unwrap_or_default();
        bindings.add_commit_log(resource, owner, plan, env, errors);
        for (index, cluster) in spec.kafka.iter().enumerate() {
            let field = format!("spec.kafka[{index}]");
            let lists_all = |servers: &[String]| {
                !servers.is_empty()
                    && servers
                        .iter()
                        .all(|it| cluster.bootstrap_servers.contains(it))
            };
            // A misspelled server would otherwise be reached without TLS.
            if plan.is_some()
                && !tables
                    .iter()
                    .any(|table| lists_all(&table.bootstrap_servers))
            {
                errors.add(&field, "applies to no table: list all of a table's 'properties.bootstrap.servers', or remove the entry");
            }
            bindings.add_cluster(&field, cluster, errors);
        }
        let urls: Vec<_> = tables
            .iter()
            .flat_map(|table| registries(table))
            .flatten()
            .collect();
        for (index, registry) in spec.schema_registries.iter().enumerate() {
            let field = format!("spec.schemaRegistries[{index}]");
            let is_used = urls
                .iter()
                .any(|url| url.trim_end_matches('/') == registry.url.trim_end_matches('/'));
            if plan.is_some() && !is_used {
                errors.add(
                    &field,
                    "applies to no table: give a table's 'avro-confluent.url', or remove the entry",
                );
            }
            bindings.add_registry(&field, registry, errors);
        }
        // A table may name servers that need no entry, because they take no TLS or password.
        let servers = tables.iter().flat_map(|table| &table.bootstrap_servers);
        let servers = servers.map(|server| format!("kafka://{server}"));
        (bindings.egress_urls).extend(servers.chain(urls.into_iter().map(str::to_owned)));
        if spec.commit_log.is_none()
            && let Some(error) = tables.iter().find_map(|table| missing_address(table))
        {
            errors.add("spec.sql", error);
        }
        if spec.dead_letter.is_some()
            && spec.commit_log.is_none()
            && plan.is_some()
            && tables.is_empty()
        {
            errors.add("spec.deadLetter", "needs brokers: set spec.commitLog");
        }
        bindings
    }

    pub fn add_to(&self, pool: &mut Pool) {
        if self.connections != Connections::default() {
            let connections = json!(self.connections).to_string();
            pool.program
                .environment
                .push((CONNECTIONS_VARIABLE, connections));
        }
        pool.upstream.clone_from(&self.upstream);
        pool.mounts.extend_from_slice(&self.mounts);
        pool.egress_urls.extend_from_slice(&self.egress_urls);
    }

    fn add_commit_log(
        &mut self,
        resource: &StreamProcessor,
        owner: &Owner,
        plan: Option<&Plan>,
        env: &Env,
        errors: &mut ValidationErrors,
    ) {
        let Some((reference, [brokers, registry])) = resource
            .spec
            .commit_log
            .as_ref()
            .zip(commit_log::addresses(resource, env))
        else {
            return;
        };
        let log = commit_log::resolved(resource);
        let access = access::requested(resource, owner, plan, &brokers);
        let user = owner.qualified_name();
        let generated_secret = access
            .as_ref()
            .map(|_| generated_user::secret_name(&user, &reference.name));
        let has_passwords = log.is_some_and(|it| it.users_secret_name.is_some());
        let generated = generated_secret.as_deref().filter(|_| has_passwords);
        let login = commit_log::checked_login(reference, log, errors)
            .or(generated.map(|secret| (secret, TokenSecret::KEY)))
            .map(|(secret, user)| (secret, Some(user)));
        let tls = log
            .and_then(|log| log.ca_secret_name.clone())
            .map(|name| ClientTls {
                ca_secret_name: Some(name),
                certificate_secret_name: reference.certificate_secret_name.clone(),
            });
        let mut connection = self.mount("spec.commitLog", tls.as_ref(), login, errors);
        if generated.is_some() {
            connection.username = Some(user);
        }
        self.egress_urls
            .extend([format!("kafka://{brokers}"), format!("http://{registry}")]);
        self.connections.kafka.push(Connection {
            servers: vec![brokers.clone()],
            sasl_mechanism: login.and_then(|_| mechanism_name(SaslMechanism::ScramSha512)),
            ..connection.clone()
        });
        let servers = vec![format!("http://{registry}"), format!("https://{registry}")];
        self.upstream = Some(Upstream {
            plural: commit_log::REFERENCE.plural,
            used: UsedResource {
                kind: "CommitLog".into(),
                name: reference.name.clone(),
                user: connection.username.clone(),
                access,
                ..UsedResource::default()
            },
            servers: servers.iter().cloned().chain([brokers]).collect(),
            ca_secret: tls.and_then(|it| it.ca_secret_name),
            generated_secret,
            has_certificate: reference.certificate_secret_name.is_some(),
        });
        self.connections.registries.push(Connection {
            servers,
            ..connection
        });
    }

    fn add_cluster(&mut self, field: &str, cluster: &KafkaCluster, errors: &mut ValidationErrors) {
        for (index, server) in cluster.bootstrap_servers.iter().enumerate() {
            let (field, url) = (
                format!("{field}.bootstrapServers[{index}]"),
                format!("kafka://{server}"),
            );
            let has_port =
                locate(&url).is_some_and(|(_, port)| server.ends_with(&format!(":{port}")));
            if !has_port || server.contains(['/', '?', '#']) {
                errors.add(&field, "must be HOST:PORT");
            }
            check_unique(&field, server, &self.connections.kafka, errors);
            self.egress_urls.push(url);
        }
        let sasl = cluster.sasl.as_ref();
        let connection = self.mount(
            field,
            cluster.tls.as_ref(),
            sasl.map(|it| (&*it.secret_name, None)),
            errors,
        );
        self.connections.kafka.push(Connection {
            servers: cluster.bootstrap_servers.clone(),
            sasl_mechanism: sasl.and_then(|it| mechanism_name(it.mechanism)),
            ..connection
        });
    }

    fn add_registry(
        &mut self,
        field: &str,
        registry: &SchemaRegistry,
        errors: &mut ValidationErrors,
    ) {
        let url = registry.url.trim_end_matches('/');
        let is_https = url.starts_with("https://");
        // Kubernetes expands `$(NAME)` in a flag.
        if !(is_https || url.starts_with("http://")) || locate(url).is_none() || url.contains('$') {
            errors.add(
                format!("{field}.url"),
                "must be an http or https URL without credentials",
            );
        } else if registry.tls.is_some() && !is_https {
            errors.add(format!("{field}.tls"), "needs an https URL");
        }
        check_unique(field, url, &self.connections.registries, errors);
        let login = registry
            .basic_auth_secret_name
            .as_deref()
            .map(|secret| (secret, None));
        let connection = self.mount(field, registry.tls.as_ref(), login, errors);
        self.connections.registries.push(Connection {
            servers: vec![url.into()],
            ..connection
        });
        self.egress_urls.push(url.into());
    }

    /// Mounts only the keys that a connection needs: the Secrets may also hold a CA's private key
    /// and other users' passwords.
    fn mount(
        &mut self,
        field: &str,
        tls: Option<&ClientTls>,
        login: Option<Login<'_>>,
        errors: &mut ValidationErrors,
    ) -> Connection {
        let folder = format!("/etc/quorate-connection-{}", self.mounts.len());
        let mut connection = Connection {
            tls: tls.is_some(),
            ..Connection::default()
        };
        let mut keys = Vec::new();
        let mut add = |secret: &str, key: &str, file: &'static str| {
            keys.push(SecretKey {
                secret: secret.into(),
                key: key.into(),
                file,
            });
            Some(format!("{folder}/{file}"))
        };
        if let Some(tls) = tls {
            let (ca, certificate) = (&tls.ca_secret_name, &tls.certificate_secret_name);
            for (secret, key) in [
                (ca, "ca.crt"),
                (certificate, "tls.crt"),
                (certificate, "tls.key"),
            ] {
                if let Some(secret) = secret {
                    add(secret, key, key);
                    connection.tls_dir = Some(folder.clone());
                }
            }
        }
        if let Some((secret, user)) = login {
            connection.password_file = add(secret, user.unwrap_or("password"), "password");
            match user {
                Some(user) => connection.username = Some(user.into()),
                None => connection.username_file = add(secret, "username", "username"),
            }
        }
        if let Some(key) = keys.iter().find(|key| !is_dns_subdomain(&key.secret)) {
            errors.add(
                field,
                format!("{:?} is not the name of a Secret", key.secret),
            );
        }
        if !keys.is_empty() {
            self.mounts.push(Mount {
                path: folder,
                source: MountSource::SecretKeys(keys),
            });
        }
        connection
    }
}

fn mechanism_name(mechanism: SaslMechanism) -> Option<String> {
    json!(mechanism).as_str().map(Into::into)
}

fn check_unique(field: &str, server: &str, earlier: &[Connection], errors: &mut ValidationErrors) {
    if earlier
        .iter()
        .flat_map(|it| &it.servers)
        .any(|it| it == server)
    {
        errors.add(
            field,
            "this server already has an entry: remove one of them",
        );
    }
}

/// The registry URL of a table's Avro key and value. `None` stands for the default registry.
fn registries(table: &KafkaTable) -> impl Iterator<Item = Option<&str>> {
    table
        .key
        .iter()
        .chain([&table.value])
        .filter_map(|encoding| match &encoding.format {
            Format::Avro(options) => Some(options.url.as_deref()),
            _ => None,
        })
}

/// The error for a table that relies on `spec.commitLog`.
fn missing_address(table: &KafkaTable) -> Option<String> {
    let option = if table.bootstrap_servers.is_empty() {
        "properties.bootstrap.servers"
    } else {
        registries(table)
            .any(|url| url.is_none())
            .then_some("avro-confluent.url")?
    };
    let message = format!("the table has no '{option}': add it, or set spec.commitLog");
    Some(table.position.error(message).to_string())
}

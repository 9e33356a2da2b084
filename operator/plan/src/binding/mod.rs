//! Service Bindings (servicebinding.io): the addresses, client credentials and CA of a resource, as
//! the entries of a Secret and as environment variables.

mod clients;
pub(crate) mod generated_user;
pub(crate) mod preview;
mod protocol;

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use quorate_api::LoadedBinding;
use serde_json::Value;

pub use clients::BoundClient;
pub(crate) use clients::{ca_digest, lagging};
pub(crate) use protocol::{Protocol, SECURITY_PROTOCOL_ENTRY};

use crate::common::auth::PASSWORD_VOLUME;
use crate::common::hosts::pod_host;
use crate::common::names::CLIENT;
use crate::overlap::state::State as OverlapState;
use crate::{DependencyReader, Env, Owner, Platform, Pool, proxy_address};

/// The entry with the CA. Its variables hold the file's path, not its content.
pub(crate) const CA_ENTRY: &str = "ca.crt";
/// The component label of the Secrets.
pub(crate) const COMPONENT: &str = "binding";

/// How clients connect to a kind.
pub struct BindingSpec {
    /// The names and protocols of the client ports. The first that exists is the main one.
    pub(crate) ports: &'static [(&'static str, Protocol)],
    /// The fields of [`Login`] that apply.
    pub(crate) options: &'static [&'static str],
    pub(crate) authenticate: fn(&Request<'_>, &mut DependencyReader<'_>) -> Result<Auth, String>,
}

impl BindingSpec {
    /// One HTTP port, with the password of `spec.auth`.
    pub(crate) const HTTP: Self = Self {
        ports: &[("client", Protocol::Http)],
        options: &[],
        authenticate: shared_password,
    };
}

/// A client's choice among the identities and pools of a resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Login<'a> {
    pub(crate) user: Option<&'a str>,
    pub(crate) tenant: Option<&'a str>,
    pub(crate) region: Option<&'a str>,
    /// The kind and name of the application, if it logs in as its generated user.
    pub(crate) application: Option<(&'a str, &'a str)>,
    /// Only members of another resource may log in as one.
    pub(crate) allows_super_user: bool,
    /// The host in the client's last binding.
    pub(crate) last_host: Option<&'a str>,
}

/// A request for the credentials of a resource.
pub(crate) struct Request<'a> {
    pub spec: &'a Value,
    pub pools: &'a [Pool],
    pub login: Login<'a>,
    pub overlap: &'a OverlapState,
}

/// A client's credentials. It has no `Debug`, to keep them out of messages.
pub(crate) enum Auth {
    Anonymous,
    /// The resource needs credentials, and has no default that is safe to hand out.
    NeedsUser,
    Password(String),
    User {
        name: String,
        password: String,
    },
    Tenant {
        name: String,
        principal: String,
        token: String,
    },
}

impl Auth {
    /// The name under which members know the password, and the password.
    pub(crate) fn credentials(&mut self) -> Option<(String, &mut String)> {
        match self {
            Self::Anonymous | Self::NeedsUser => None,
            Self::Password(password) => Some(("default".into(), password)),
            Self::User { name, password } => Some((name.clone(), password)),
            Self::Tenant {
                principal, token, ..
            } => Some((principal.clone(), token)),
        }
    }
}

/// The password in `spec.auth.secretName`.
pub(crate) fn shared_password(
    request: &Request<'_>,
    reader: &mut DependencyReader<'_>,
) -> Result<Auth, String> {
    let Some(name) = request.pools[0].secret(PASSWORD_VOLUME) else {
        return Ok(Auth::Anonymous);
    };
    let password = match reader.secret_text(name, "password") {
        // Members keep the previous one, so clients must too.
        Ok(password) if password.is_empty() => {
            Err(format!("the password in the Secret {name} is empty"))
        }
        other => other,
    };
    reader.misses += usize::from(password.is_err());
    password.map(Auth::Password)
}

/// What a client needs to connect to one resource.
#[derive(Clone, Default)]
pub struct Binding {
    /// The content of its Secret.
    pub entries: BTreeMap<String, String>,
    /// The entry of each environment variable.
    pub(crate) variables: BTreeMap<String, String>,
    /// See [`Auth::NeedsUser`].
    pub(crate) needs_user: bool,
    pub(crate) servers: Servers,
    overlap_revision: i64,
}

/// The pods that serve a client, as a NetworkPolicy sees them.
#[derive(Clone, Default)]
pub struct Servers {
    /// Their labels.
    pub(crate) selector: BTreeMap<String, String>,
    pub(crate) ports: Vec<i32>,
    /// Whether a NetworkPolicy selects them.
    pub(crate) is_isolated: bool,
}

impl Servers {
    pub(crate) fn of(kind: &BindingSpec, pool: &Pool) -> Self {
        let ports = kind.ports.iter().filter_map(|(name, _)| pool.port(name));
        Self {
            selector: pool.selector(),
            ports: ports.collect(),
            is_isolated: pool.network_policy.enabled,
        }
    }
}

impl Login<'_> {
    /// See [`generated_user`].
    pub(crate) fn generated_user(&self) -> Option<String> {
        let (kind, name) = self.application?;
        Some(format!("{}/{name}", kind.to_ascii_lowercase()))
    }

    /// The pool that serves this login.
    pub(crate) fn pool<'a>(&self, pools: &'a [Pool]) -> Result<&'a Pool, String> {
        let Some(region) = self.region else {
            return Ok(&pools[0]);
        };
        let found = pools.iter().find(|pool| *pool.name.name == *region);
        found.ok_or_else(|| format!("it has no region {region}"))
    }
}

impl Binding {
    pub(crate) fn resolve(
        kind: &BindingSpec,
        request: &Request<'_>,
        env: &Env,
        reader: &mut DependencyReader<'_>,
    ) -> Result<Self, String> {
        let pool = request.login.pool(request.pools)?;
        let mut auth = if request.overlap.has_anonymous_bindings() {
            Auth::Anonymous
        } else {
            (kind.authenticate)(request, reader)?
        };
        if let Some((principal, password)) = auth.credentials()
            && let Some(accepted) = request.overlap.password(&principal)
        {
            password.clone_from(accepted);
        }
        // A local pod has no object while it is recreated, and then gets its address back.
        let host = host(pool, env, reader)
            .or_else(|cause| request.login.last_host.map(String::from).ok_or(cause))?;
        let mut binding = Self {
            needs_user: matches!(auth, Auth::NeedsUser),
            servers: Servers::of(kind, pool),
            overlap_revision: request.overlap.revision,
            ..Self::default()
        };
        if let Some(secret) = pool.tls_state.ca_secret() {
            let authority = authority(pool, &secret, reader)?;
            binding.entries.insert(CA_ENTRY.into(), authority + "\n");
        }
        for (name, protocol) in kind.ports {
            if let Some(port) = pool.port(name) {
                binding.add_port(*protocol, &host, port, &auth);
            }
        }
        if !pool.has_shared_address {
            binding.list_members(&member_hosts(pool, env, reader)?);
        }
        Ok(binding)
    }

    /// What a client reports once all its pods have this binding.
    pub fn loaded(&self) -> LoadedBinding {
        LoadedBinding {
            overlap_revision: self.overlap_revision,
            tls: self.entries.get("ssl").is_some_and(|it| it == "true"),
            ca_digest: self.entries.get(CA_ENTRY).map(|it| ca_digest(it)),
        }
    }

    /// The Secret with the entries.
    pub(crate) fn secret(&self, owner: &Owner, name: String) -> Secret {
        let entries = self.entries.clone().into_iter();
        Secret {
            metadata: owner.meta(name, COMPONENT),
            data: Some(
                entries
                    .map(|(key, text)| (key, ByteString(text.into())))
                    .collect(),
            ),
            ..Secret::default()
        }
    }
}

/// The name of the Secret that a resource publishes.
pub(crate) fn published_name(owner: &Owner) -> String {
    owner.base_name() + "-binding"
}

fn authority(
    pool: &Pool,
    secret: &str,
    reader: &mut DependencyReader<'_>,
) -> Result<String, String> {
    if pool.tls_state.bundle().is_some()
        || pool
            .tls
            .as_ref()
            .is_some_and(|tls| tls.cert_manager.is_none())
    {
        return reader.secret_text(secret, CA_ENTRY);
    }
    // Only the ConfigMap keeps a CA that cert-manager replaced, while members still serve under it.
    let name = pool.owner.base_name() + "-ca";
    let bundle = reader
        .get("configmaps", &name)
        .and_then(|map| map["data"][CA_ENTRY].as_str());
    bundle
        .map(Into::into)
        .ok_or_else(|| "cert-manager has not issued its certificate".into())
}

/// The client Service. `quorate up` has no DNS, so there it is its proxy or the first pod.
fn host(pool: &Pool, env: &Env, reader: &mut DependencyReader<'_>) -> Result<String, String> {
    if env.platform != Platform::Local {
        return Ok(format!(
            "{}{CLIENT}.{}.svc",
            pool.set,
            pool.owner.namespace()
        ));
    }
    if pool.needs_service_proxy {
        let name = format!("{}{CLIENT}", pool.set);
        let address = reader.get("services", &name).and_then(proxy_address);
        return address
            .map(Into::into)
            .ok_or_else(|| format!("the Service {name} has no address yet"));
    }
    pod_address(&format!("{}-0", pool.set), reader)
}

/// The host of each member, in order.
fn member_hosts(
    pool: &Pool,
    env: &Env,
    reader: &mut DependencyReader<'_>,
) -> Result<Vec<String>, String> {
    let pods = (0..pool.members).map(|ordinal| format!("{}-{ordinal}", pool.set));
    let hosts = pods.map(|pod| {
        if env.platform == Platform::Local {
            return pod_address(&pod, reader);
        }
        Ok(pod_host(&pool.owner, pool.name, env, &pod))
    });
    // Collected first, so that every pod is requested.
    Vec::from_iter(hosts).into_iter().collect()
}

fn pod_address(name: &str, reader: &mut DependencyReader<'_>) -> Result<String, String> {
    let address = reader
        .get("pods", name)
        .and_then(|pod| pod["status"]["podIP"].as_str());
    address
        .map(Into::into)
        .ok_or_else(|| format!("the pod {name} has no address yet"))
}

//! The stable URLs in `status.endpoints`. Unlike pod addresses, certificates cover them.

use quorate_api::Endpoints;

use super::build::proxy_address;
use super::spec::Pool;
use crate::binding::Protocol;
use crate::common::names::CLIENT;
use crate::{BindingSpec, Env, Observed, Platform};

/// Ends the name of the entry for a port other than `client`.
const SUFFIX: &str = "Service";

/// Adds the URL of each pool's client Service, for the ports that have an entry.
pub(crate) fn report(
    kind: &BindingSpec,
    pools: &[Pool],
    env: &Env,
    observed: &Observed,
    endpoints: &mut Endpoints,
) {
    let is_tls = pools[0].tls_state.clients_use_tls();
    for (name, protocol) in kind.ports {
        let scheme = scheme(*protocol, is_tls);
        let shared = pools.iter().filter(|pool| pool.has_shared_address);
        let urls = shared.filter_map(|pool| {
            Some(format!(
                "{scheme}://{}:{}",
                host(pool, env, observed)?,
                pool.port(name)?
            ))
        });
        if *name == "client" {
            endpoints.service = urls.collect();
        } else if endpoints.other.contains_key(*name) {
            endpoints
                .other
                .insert(format!("{name}{SUFFIX}"), urls.collect());
        }
    }
}

/// Keeps the URLs while the spec is invalid, since the Services stay too.
pub(crate) fn keep(old: Endpoints, endpoints: &mut Endpoints) {
    endpoints.service = old.service;
    endpoints.other.extend(
        old.other
            .into_iter()
            .filter(|(name, _)| name.ends_with(SUFFIX)),
    );
}

fn scheme(protocol: Protocol, is_tls: bool) -> &'static str {
    let (plain, secure) = match protocol {
        Protocol::Http | Protocol::DynamoDb | Protocol::Etcd => ("http", "https"),
        Protocol::Redis(_) => ("redis", "rediss"),
        Protocol::Kafka => ("kafka", "kafka+ssl"),
    };
    if is_tls { secure } else { plain }
}

/// `quorate up` has no DNS and proxies few Services, but its pods keep their addresses.
fn host(pool: &Pool, env: &Env, observed: &Observed) -> Option<String> {
    if env.platform != Platform::Local {
        return Some(format!(
            "{}{CLIENT}.{}.svc",
            pool.set,
            pool.owner.namespace()
        ));
    }
    if pool.needs_service_proxy {
        let name = format!("{}{CLIENT}", pool.set);
        let mut objects = observed.objects.iter();
        let service = objects.find(|it| it.kind() == "Service" && it.name() == name)?;
        return proxy_address(&serde_json::json!(service)).map(Into::into);
    }
    observed
        .pods
        .get(&format!("{}-0", pool.set))?
        .status
        .as_ref()?
        .pod_ip
        .clone()
}

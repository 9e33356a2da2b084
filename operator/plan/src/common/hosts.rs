//! The DNS names of the pods and Services that the operator creates.

use super::names::{CLIENT, PEERS, PoolName};
use super::owner::Owner;
use crate::Env;

/// The client Service's names, from short to fully qualified.
pub(crate) fn client_names(owner: &Owner, pool: PoolName, env: &Env) -> Vec<String> {
    names(&format!("{}{CLIENT}", owner.set(pool)), owner, env)
}

/// Patterns of the names of all pods.
pub(crate) fn pod_patterns(owner: &Owner, pool: PoolName, env: &Env) -> Vec<String> {
    names(&format!("*.{}{PEERS}", owner.set(pool)), owner, env)
}

/// The names of the pods and the client Service with `NAMESPACE.svc`, which no resource in another namespace has.
pub(crate) fn qualified_names(owner: &Owner, pool: PoolName, env: &Env) -> Vec<String> {
    let all = [
        pod_patterns(owner, pool, env),
        client_names(owner, pool, env),
    ];
    all.into_iter()
        .flat_map(|forms| forms.into_iter().skip(2))
        .collect()
}

/// All forms of a name, from short to fully qualified.
fn names(name: &str, owner: &Owner, env: &Env) -> Vec<String> {
    let (namespace, domain) = (owner.namespace(), &env.cluster_domain);
    let ends = [
        String::new(),
        format!(".{namespace}"),
        format!(".{namespace}.svc"),
        format!(".{namespace}.svc.{domain}"),
    ];
    ends.map(|end| format!("{name}{end}")).into()
}

/// A pod's stable DNS name. Its IP address changes when it is recreated.
pub(crate) fn pod_host(owner: &Owner, pool: PoolName, env: &Env, pod: &str) -> String {
    let (set, namespace) = (owner.set(pool), owner.namespace());
    let domain = &env.cluster_domain;
    format!("{pod}.{set}{PEERS}.{namespace}.svc.{domain}")
}

//! Builds the file of certificate names that open the members' peer and admin ports. Members reload it.

use std::collections::BTreeSet;

use serde_json::json;

use crate::Env;
use crate::common::hosts::qualified_names;
use crate::common::tls::identifies_peer;
use crate::pool::{Audience, Pool};

/// The file's name in the ConfigMap.
pub(super) const FILE: &str = "allowed-peers.json";

/// Whether the pool has a port with mutual TLS.
pub(super) fn is_needed(pool: &Pool) -> bool {
    let mut ports = pool.program.ports.iter();
    pool.tls.is_some()
        && ports.any(|port| matches!(port.audience, Audience::Members | Audience::Operator))
}

/// The file of `pool`, which is one of the resource's `pools`. The operator presents the members' certificate, so it needs no entry.
pub(super) fn content(pool: &Pool, pools: &[Pool], env: &Env) -> String {
    let serving = pools.iter().filter(|pool| !pool.credentials.runs_user_code);
    let own = serving.flat_map(|pool| qualified_names(&pool.owner, pool.name, env));
    let names: BTreeSet<_> = own.chain(pool.allowed_peers.iter().cloned()).collect();
    let hosts: BTreeSet<_> = pool
        .remote_endpoints
        .iter()
        .filter_map(|endpoint| Some(endpoint.rsplit_once(':')?.0.trim_matches(['[', ']'])))
        .filter(|host| identifies_peer(host, env))
        .collect();
    json!({ "hosts": hosts, "names": names }).to_string()
}

//! Builds the pool (StatefulSet) of each GeoStore region, with the members' configuration and topology files.

use std::fmt::Write as _;

use quorate_api::{GeoStoreSpec, Pods};
use quorate_wire::geo_store::{self as wire, ORDINAL, Topology};
use serde_json::json;

use super::constants::{BINARY, PORTS, TOPOLOGY_FILE};
use super::regions::Region;
use super::validate::ValidGeoStore;
use crate::Impact;
use crate::common::auth::{password_secret, with_password};
use crate::common::check::Checked;
use crate::common::hosts::pod_host;
use crate::impact::access::of_peers;
use crate::pool::{ExternalPort, LiveFile, Pool, Port, Problem, Program};
use crate::reason::Reason;

/// Opening a large database after a crash is slow on a slow disk.
const STARTUP_TIMEOUT_SECONDS: i32 = 600;

/// A member keeps serving while it cannot reach another region, or cannot load a new topology.
const PROBLEMS: [Problem; 4] = [
    Problem {
        code: Reason::AWAITING_FIRST_COPY,
        affects_readiness: true,
    },
    Problem {
        code: Reason::CORRUPTION_REPAIRED,
        affects_readiness: false,
    },
    Problem {
        code: Reason::BAD_TOPOLOGY,
        affects_readiness: false,
    },
    Problem {
        code: Reason::REGION_UNREACHABLE,
        affects_readiness: false,
    },
];

/// One pool per region. The topology is a live file, so changing it restarts no pod.
pub(super) fn pools(valid: &ValidGeoStore) -> Vec<Pool> {
    let spec = &valid.spec;
    let topology = LiveFile {
        name: TOPOLOGY_FILE,
        variable: "QUORATE_TOPOLOGY_FILE",
        content: serde_json::to_string(&topology(valid)).unwrap_or_default(),
    };
    let is_multi_cluster = spans_clusters(spec);
    let pools = valid.regions.iter().map(|region| {
        let program = Program {
            binary: BINARY,
            ports: PORTS.to_vec(),
            is_zone_aware: false,
            environment: Vec::new(),
            secrets: Vec::new(),
            config: config(valid, region),
            live_file: Some(topology.clone()),
            startup_timeout_seconds: STARTUP_TIMEOUT_SECONDS,
            problems: &PROBLEMS,
        };
        let password = password_secret(&spec.auth, &valid.common.owner.base_name());
        let mut program = with_password(program, password.as_ref());
        if valid.common.backup.is_enabled() {
            // The admin listener accepts only the member's own names.
            let host = pod_host(
                &valid.common.owner,
                region.pool,
                &valid.env,
                "$(QUORATE_NAME)",
            );
            program.environment.push((
                "QUORATE_PEER_ADDRESS",
                format!("{host}:{}", Port::BUS.number),
            ));
            program.ports.push(Port::ADMIN);
        }
        let mut pool = Pool::new(&valid.common, region.pool, region.members, program);
        let mut pods = Pods::clone(&pool.pods);
        pods.node_selector.extend(region.spec.node_selector.clone());
        pool.common.pods = Checked::new(pods);
        let remote = spec.remote_regions.iter();
        pool.remote_endpoints = remote.flat_map(|region| region.endpoints.clone()).collect();
        pool.remote_peers.clone_from(&spec.remote_peers);
        pool.external_port = is_multi_cluster.then(|| ExternalPort {
            port: Port::BUS,
            service: spec.member_service.clone(),
        });
        pool
    });
    pools.collect()
}

/// The kind-specific lines of the configuration file.
fn config(valid: &ValidGeoStore, region: &Region) -> String {
    let spec = &valid.spec;
    let mut file = format!("region: \"{}\"\n", region.spec.name);
    if let Some(store_id) = &spec.store_id {
        let _ = writeln!(file, "storeId: \"{store_id}\"");
    }
    if let Some(bytes) = valid.cache_bytes {
        let _ = writeln!(file, "cacheBytes: {bytes}");
    }
    let _ = writeln!(file, "maxHintBytes: {}", valid.max_hint_bytes);
    let _ = writeln!(file, "requestTimeoutMs: {}", spec.request_timeout_ms);
    let _ = writeln!(file, "sessionTimeoutMs: {}", spec.session_timeout_ms);
    let _ = writeln!(
        file,
        "divergenceObjectiveMs: {}",
        spec.divergence_objective_ms
    );
    if spec.has_strict_isolation() {
        file.push_str("strictIsolation: true\n");
    }
    // Members of 0.6.0 refuse this setting, and run what it would refuse.
    if !spec.allows_multiple_winners() {
        file.push_str("singleWinner: true\n");
    }
    file
}

/// All regions, sorted by name so that reordering the spec changes no file.
fn topology(valid: &ValidGeoStore) -> Topology {
    let owner = &valid.common.owner;
    let own = valid.regions.iter().map(|region| {
        let pod = format!("{}-{ORDINAL}", owner.set(region.pool));
        let host = pod_host(owner, region.pool, &valid.env, &pod);
        wire::Region {
            name: region.spec.name.clone(),
            members: region.ring_members.unsigned_abs(),
            leaving: region.leaving.unsigned_abs(),
            replication_factor: region.spec.replication_factor.unsigned_abs(),
            address_pattern: Some(format!("{host}:{}", Port::BUS.number)),
            ..wire::Region::default()
        }
    });
    let remote = valid.spec.remote_regions.iter().map(|region| wire::Region {
        name: region.name.clone(),
        members: u32::try_from(region.endpoints.len()).unwrap_or(u32::MAX),
        endpoints: region.endpoints.clone(),
        ..wire::Region::default()
    });
    let mut regions: Vec<_> = own.chain(remote).collect();
    regions.sort_by(|a, b| a.name.cmp(&b.name));
    Topology {
        regions,
        bootstrap: valid.bootstrap,
        hash_tags: valid.allows_migration,
    }
}

fn spans_clusters(spec: &GeoStoreSpec) -> bool {
    spec.member_service.is_some() || !spec.remote_regions.is_empty()
}

/// The impact of omitting `remotePeers` while the policy still has the rule that it narrows.
pub(super) fn opened_bus(old: &GeoStoreSpec, new: &GeoStoreSpec) -> Option<Impact> {
    if !spans_clusters(new) || json!(new)["networkPolicy"]["enabled"] == false {
        return None;
    }
    let [old, new] = [old, new].map(|it| json!(it.remote_peers));
    let effect = "any address could reach the replication port";
    of_peers("spec.remotePeers", &old, &new, effect)
}

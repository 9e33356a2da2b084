//! Validates a GeoStore.

use std::collections::BTreeSet;

use quorate_api::spec::{CommonFields, KindSpec};
use quorate_api::{GeoStore, GeoStoreRemoteRegion, GeoStoreSpec, quantity};

use super::constants::NAMES;
use super::isolation::allows_migration;
use super::regions::{Region, needs_bootstrap, regions};
use crate::common::backup::BackupPlan;
use crate::common::check::{Checked, ValidationErrors};
use crate::common::memory::{MIB, with_memory};
use crate::common::network_policy::check_peers;
use crate::common::rules::Rules;
use crate::pool::CommonSpec;
use crate::{Env, Invalid};

/// A GeoStore whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidGeoStore {
    pub(super) common: CommonSpec,
    pub(super) spec: Checked<GeoStoreSpec>,
    pub(super) regions: Vec<Region>,
    pub(super) bootstrap: bool,
    pub(super) allows_migration: bool,
    pub(super) cache_bytes: Option<u128>,
    pub(super) max_hint_bytes: u128,
    /// For the members' DNS names.
    pub(super) env: Env,
}

/// The rules of the CRD.
pub(super) static RULES: Rules<GeoStore> = Rules::new(&["/spec/cacheSize", "/spec/maxHintSize"]);

/// A member's memory besides its cache and hints: write buffers, connections and the program.
const BASE_MEMORY: u128 = 192 * MIB;
/// The least cache of a member without `cacheSize`.
const MIN_DERIVED_CACHE: u128 = 32 * MIB;
/// Explains a member's peak memory in an error message.
const MEMORY_BREAKDOWN: &str = "cacheSize, maxHintSize and 192Mi";

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(resource: &GeoStore, env: &Env) -> Result<ValidGeoStore, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut errors = ValidationErrors::from(RULES.validate(resource));
    for (index, region) in spec.regions.iter().enumerate() {
        let path = format!("spec.regions[{index}].nodeSelector");
        errors.labels(&path, &region.node_selector);
    }
    check_endpoints(&spec.remote_regions, &mut errors);
    if let Some(peers) = &spec.remote_peers {
        check_peers("spec.remotePeers", peers, &mut errors);
    }
    if let Some(service) = &spec.member_service {
        errors.annotations("spec.memberService.annotations", &service.annotations);
    }
    let bytes = |size| quantity::whole(size).unwrap_or(0);
    let cache_bytes = spec.cache_size.as_ref().map(bytes);
    let max_hint_bytes = bytes(&spec.max_hint_size);
    let needed = (cache_bytes.unwrap_or(MIN_DERIVED_CACHE) + max_hint_bytes).div_ceil(MIB) * MIB
        + BASE_MEMORY;
    let resources = with_memory(
        &spec.resources,
        needed,
        MEMORY_BREAKDOWN,
        "cacheSize",
        &mut errors,
    );
    let raw = CommonFields {
        resources: &resources,
        ..spec.common()
    };
    let status = resource
        .status
        .as_ref()
        .and_then(|status| status.backup.as_ref());
    let backup = BackupPlan::checked(
        spec.backup.as_ref(),
        spec.restore_from.as_ref(),
        // No setting expires, evicts or hides a key.
        quorate_wire::DataSettings::new(),
        &resource.metadata,
        status,
        &mut errors,
    );
    let valid = ValidGeoStore {
        common: CommonSpec {
            backup,
            ..CommonSpec::checked(NAMES, resource, raw, Some(&spec.storage), env, &mut errors)
        },
        spec: Checked::new(spec.clone()),
        regions: regions(resource),
        bootstrap: needs_bootstrap(resource),
        allows_migration: allows_migration(resource.status.as_ref()),
        cache_bytes,
        max_hint_bytes,
        env: env.clone(),
    };
    errors.into_result(valid)
}

/// Checks that every remote member has a valid port and an address of its own.
fn check_endpoints(regions: &[GeoStoreRemoteRegion], errors: &mut ValidationErrors) {
    let mut seen = BTreeSet::new();
    for (index, region) in regions.iter().enumerate() {
        for (ordinal, endpoint) in region.endpoints.iter().enumerate() {
            let field = format!("spec.remoteRegions[{index}].endpoints[{ordinal}]");
            let port = endpoint
                .rsplit(':')
                .next()
                .and_then(|port| port.parse::<u32>().ok());
            if port.is_some_and(|port| !(1..=65_535).contains(&port)) {
                errors.add(field, "the port must be 1 to 65535");
            } else if !seen.insert(endpoint) {
                errors.add(field, "is listed twice: each member needs its own address");
            }
        }
    }
}

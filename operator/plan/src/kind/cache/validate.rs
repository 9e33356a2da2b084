//! The operator's validation of a Cache spec: the CRD's CEL rules, and the checks that they cannot express.

use quorate_api::cache::{AppendFsync, CachePersistence, SHARDS_NEED_CLIENT_SHARDING};
use quorate_api::spec::{CommonFields, KindSpec};
use quorate_api::{
    Acknowledge, Cache, CacheAcl, CacheLimits, CacheMode, CacheOrigin, Eviction, Storage, quantity,
};
use quorate_wire::DataSettings;
use quorate_wire::cache::TRUNCATE_LOG;

use super::constants::NAMES;
use super::upgrade;
use crate::common::auth::password_secret;
use crate::common::backup::BackupPlan;
use crate::common::check::{Checked, ValidationErrors};
use crate::common::data_settings::{limit, ranked, size};
use crate::common::memory::{MIB, with_memory};
use crate::common::rules::Rules;
use crate::pool::CommonSpec;
use crate::{Env, Invalid};

/// A Cache whose every field was checked. Only [`validate`] makes one.
#[derive(Clone, Debug, PartialEq)]
pub struct ValidCache {
    pub(super) common: CommonSpec,
    pub(super) mode: CacheMode,
    pub(super) shards: i32,
    pub(super) is_sharded_by_clients: bool,
    pub(super) replicas: i32,
    pub(super) acknowledge: Acknowledge,
    /// In bytes.
    pub(super) memory: u128,
    pub(super) eviction: Eviction,
    pub(super) ttl_jitter_percent: i32,
    pub(super) hot_key_requests: i32,
    pub(super) limits: Checked<CacheLimits>,
    /// The Secret with the password. `None` if clients are anonymous.
    pub(super) auth: Option<String>,
    pub(super) acl: Option<CacheAcl>,
    pub(super) notify_keyspace_events: Option<String>,
    pub(super) tier_bytes: Option<u128>,
    pub(super) persistence: Option<CachePersistence>,
    /// `None` without a log.
    pub(super) append_fsync: Option<AppendFsync>,
    /// The value of [`TRUNCATE_LOG`].
    pub(super) logs_to_truncate: Option<String>,
    pub(super) sentinel_master_name: Option<String>,
    pub(super) is_sentinel_anonymous: bool,
    pub(super) origins: Vec<CacheOrigin>,
}

impl ValidCache {
    /// The number of members.
    pub(super) fn members(&self) -> i32 {
        match self.mode {
            CacheMode::Standalone => self.shards,
            CacheMode::Replicated | CacheMode::Cluster => self.shards * (1 + self.replicas),
        }
    }
}

/// The rules of the CRD.
pub(super) static RULES: Rules<Cache> = Rules::new(&["/spec/memory", "/spec/tier/size"]);

/// Explains [`required_memory`] in an error message.
const MEMORY_BREAKDOWN: &str = "memory plus one eighth, plus 64Mi";

/// Checks the CRD's rules and what they cannot express, and returns all errors.
pub fn validate(resource: &Cache, env: &Env) -> Result<ValidCache, Vec<Invalid>> {
    let spec = &resource.spec;
    let mut errors = RULES.validate(resource);
    errors.retain(|it| {
        it.message != SHARDS_NEED_CLIENT_SHARDING.1 || !upgrade::predates_sharding(resource)
    });
    let mut errors = ValidationErrors::from(errors);
    let memory = quantity::whole(&spec.memory).unwrap_or(0);
    let needed = required_memory(memory);
    let resources = with_memory(
        &spec.resources,
        needed,
        MEMORY_BREAKDOWN,
        "memory",
        &mut errors,
    );
    let raw = CommonFields {
        resources: &resources,
        ..spec.common()
    };
    let tier_bytes = spec
        .tier_size()
        .map(|size| quantity::whole(size).unwrap_or(0));
    let persistence = spec.persistence();
    let storage = storage(resource, memory, tier_bytes, &mut errors);
    upgrade::check_persistence_stays(resource, &mut errors);
    for (at, origin) in spec.origins.iter().enumerate() {
        if spec.origins[..at]
            .iter()
            .any(|other| other.prefix == origin.prefix)
        {
            errors.add(
                format!("spec.origins[{at}].prefix"),
                "another origin has the same prefix: remove one",
            );
        }
    }
    let storage = (spec.mode.has_controller() || tier_bytes.is_some() || persistence.is_some())
        .then_some(&storage);
    let mut common = CommonSpec::checked(NAMES, resource, raw, storage, env, &mut errors);
    let status = resource.status.as_ref().and_then(|it| it.backup.as_ref());
    common.backup = BackupPlan::checked(
        spec.backup.as_ref(),
        spec.restore_from.as_ref(),
        data_settings(spec),
        &resource.metadata,
        status,
        &mut errors,
    );
    // A backup holds keys, and nothing of the Raft group.
    common.backup.restores_at_startup = true;
    let annotations = resource.metadata.annotations.as_ref();
    let valid = ValidCache {
        auth: password_secret(&spec.auth, &common.owner.base_name()),
        common,
        mode: spec.mode,
        shards: spec.shards,
        is_sharded_by_clients: spec.sharding.is_some(),
        replicas: spec.replicas(),
        acknowledge: spec.acknowledge(),
        memory,
        eviction: spec.eviction,
        ttl_jitter_percent: spec.ttl_jitter_percent,
        hot_key_requests: spec.hot_key_requests,
        limits: Checked::new(spec.limits.clone()),
        acl: spec.acl.clone(),
        notify_keyspace_events: spec.notify_keyspace_events.clone(),
        tier_bytes,
        append_fsync: persistence.as_ref().and_then(CachePersistence::fsync),
        persistence,
        logs_to_truncate: annotations.and_then(|it| it.get(TRUNCATE_LOG)).cloned(),
        sentinel_master_name: spec.sentinel_master_name.clone(),
        is_sentinel_anonymous: spec.anonymous_sentinel == Some(true),
        origins: spec.origins.clone(),
    };
    errors.into_result(valid)
}

/// Each member's volume. A stated size must hold the tier, the snapshots and the log.
fn storage(
    resource: &Cache,
    memory: u128,
    tier_bytes: Option<u128>,
    errors: &mut ValidationErrors,
) -> Storage {
    let spec = &resource.spec;
    let persistence = spec.persistence();
    let (saved_bytes, breakdown, remedy) = match persistence.as_ref().map(CachePersistence::fsync) {
        None => (0, "", ""),
        Some(None) => (2 * memory, "twice memory", ""),
        Some(Some(_)) => (
            3 * memory + 256 * MIB,
            "three times memory, plus 256Mi",
            ". Raise it, unless the cache is to stay volatile (persistence: {enabled: false}) or \
             without a log (persistence: {appendOnly: false})",
        ),
    };
    let tier = tier_bytes.unwrap_or(0);
    let disk_bytes = saved_bytes + tier;
    let stated = spec.storage.size.as_ref().and_then(quantity::whole);
    if stated.is_some_and(|size| tier > size * 4 / 5) {
        errors.add(
            "spec.tier.size",
            "must be at most 80% of storage.size: raise storage.size",
        );
    }
    if persistence.is_some() && stated.is_some_and(|size| size < disk_bytes) {
        let size = disk_bytes.div_ceil(MIB);
        errors.add(
            "spec.storage.size",
            format!(
                "must be at least {size}Mi with persistence: {breakdown}, plus tier.size{remedy}"
            ),
        );
    }
    let needed = disk_bytes.max(tier * 5 / 4).max(512 * MIB);
    let status = resource.status.as_ref();
    let current = status.and_then(|it| it.common.storage_size.as_deref());
    spec.storage.sized(needed, current)
}

/// A member's peak memory: the keys, an eighth for tables and fragmentation, and 64 MiB for the program.
fn required_memory(memory: u128) -> u128 {
    (memory + memory / 8).div_ceil(MIB) * MIB + 64 * MIB
}

/// Keys are evicted beyond `memory`, and a key or a reply beyond its limit cannot be read.
fn data_settings(spec: &quorate_api::CacheSpec) -> DataSettings {
    // Existing backups rank `NoEviction` as 1, so the volatile policies share that rank.
    let keeps_keys = spec.eviction.protection() > 0;
    DataSettings::from([
        size("memory", &spec.memory),
        ranked(
            "eviction",
            keeps_keys.into(),
            format!("{:?}", spec.eviction),
        ),
        limit("limits.maxKeyBytes", spec.limits.max_key_bytes),
        limit("limits.maxValueBytes", spec.limits.max_value_bytes),
        limit("limits.maxOutputBytes", spec.limits.max_output_bytes),
    ])
}

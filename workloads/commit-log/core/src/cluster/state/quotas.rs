//! The client quotas in CommitLog's cluster metadata.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::{QuotaAlteration, QuotaComponent};

use super::ClusterMetadata;
use super::outcome::{Outcome, refuse};

/// The entity type of users.
pub const USER: &str = "user";
/// The entity type of client ids.
pub const CLIENT_ID: &str = "client-id";
/// The quota on Produce requests.
pub const PRODUCER_BYTE_RATE: &str = "producer_byte_rate";
/// The quota on Fetch responses.
pub const CONSUMER_BYTE_RATE: &str = "consumer_byte_rate";
const MAX_ENTITIES: usize = 10_000;
const MAX_NAME_BYTES: usize = 1024;

/// Bytes per second and broker, by entity and quota name.
pub type Quotas = BTreeMap<BTreeSet<QuotaComponent>, BTreeMap<String, i64>>;

/// Why a change is not valid, if so.
pub fn invalid_reason(
    QuotaAlteration { entity, operations }: &QuotaAlteration,
) -> Option<&'static str> {
    let kinds: Vec<_> = entity.iter().map(|one| one.kind.as_str()).collect();
    let mut rates = operations
        .iter()
        .filter(|one| !one.removes)
        .map(|one| f64::from_bits(one.value.0));
    if !matches!(
        kinds[..],
        [USER | CLIENT_ID] | [USER, CLIENT_ID] | [CLIENT_ID, USER]
    ) {
        Some("the entity must be a user, a client-id or both")
    } else if entity
        .iter()
        .flat_map(|one| &one.name)
        .any(|name| name.len() > MAX_NAME_BYTES)
    {
        Some("a name has at most 1024 bytes")
    } else if operations
        .iter()
        .any(|one| ![PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE].contains(&&*one.name))
    {
        Some("only producer_byte_rate and consumer_byte_rate are supported")
    } else {
        rates
            .any(|rate| rate < 1.0 || rate.fract() != 0.0)
            .then_some("a rate must be a positive whole number")
    }
}

impl ClusterMetadata {
    pub(super) fn alter_quota(&mut self, change: QuotaAlteration) -> Result<i64, Outcome> {
        let entity = BTreeSet::from_iter(change.entity);
        let mut rates = self.quotas.remove(&entity).unwrap_or_default();
        if self.quotas.len() >= MAX_ENTITIES {
            return refuse(
                ErrorCode::POLICY_VIOLATION,
                format!("at most {MAX_ENTITIES} entities can have quotas; use a default"),
            );
        }
        for operation in change.operations {
            match operation.removes {
                true => rates.remove(&operation.name),
                false => rates.insert(operation.name, f64::from_bits(operation.value.0) as i64),
            };
        }
        if !rates.is_empty() {
            self.quotas.insert(entity, rates);
        }
        Ok(0)
    }
}

//! Parses the options that several routes share: consistency levels, quorums and TTLs.

use std::time::{SystemTime, UNIX_EPOCH};

use http::HeaderMap;
use http::header::{IF_MATCH, IF_NONE_MATCH};
use quorate_kv_store_core::api::ReadLevel;
use quorate_server_base::http::parameters::Parameters;
use quorate_server_base::http::problem::{ApiError, bad_request};
use utoipa::ToSchema;

use crate::metrics::Class;

/// A hundred years.
const MAX_TTL_SECONDS: u64 = 100 * 365 * 86_400;

/// The consistency level. The default is `strong`.
#[derive(Clone, Copy, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum Consistency {
    Strong,
    Eventual,
    Local,
}

impl Consistency {
    pub fn of(parameters: &Parameters) -> Result<Self, ApiError> {
        match parameters.value("consistency") {
            None | Some(b"strong") => Ok(Self::Strong),
            Some(b"eventual") => Ok(Self::Eventual),
            Some(b"local") => Ok(Self::Local),
            Some(_) => Err(bad_request(
                "consistency",
                "It must be strong, eventual or local.",
            )),
        }
    }

    /// The number of replicas that must answer. `name` is `r` or `w`.
    pub fn quorum(
        self,
        parameters: &Parameters,
        name: &str,
        replicas: u32,
    ) -> Result<u32, ApiError> {
        match (self, parameters.number(name)?) {
            (Self::Local, None) => Ok(1),
            (_, None) => Ok(replicas / 2 + 1),
            (Self::Eventual, Some(count)) if (1..=replicas as usize).contains(&count) => {
                Ok(count as u32)
            }
            (Self::Eventual, Some(_)) => Err(bad_request(
                name,
                format!("It must be 1 to {replicas}, the replication factor."),
            )),
            (_, Some(_)) => Err(bad_request(name, "It needs consistency=eventual.")),
        }
    }
}

/// The level of a read, and its class in the metrics.
pub fn read_level(parameters: &Parameters, replicas: u32) -> Result<(ReadLevel, Class), ApiError> {
    let consistency = Consistency::of(parameters)?;
    let r = consistency.quorum(parameters, "r", replicas)?;
    Ok(match consistency {
        Consistency::Strong => (ReadLevel::Strong, Class::StrongRead),
        Consistency::Eventual => (ReadLevel::Eventual { r }, Class::EventualRead),
        Consistency::Local => (ReadLevel::Local, Class::EventualRead),
    })
}

/// When a value with this TTL expires, by this member's clock.
pub fn expires_at_ms(ttl_seconds: Option<u64>, field: &str) -> Result<Option<u64>, ApiError> {
    match ttl_seconds {
        None => Ok(None),
        Some(seconds @ 1..=MAX_TTL_SECONDS) => {
            let now = SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .expect("the clock is past 1970");
            Ok(Some(now.as_millis() as u64 + seconds * 1000))
        }
        Some(_) => Err(bad_request(
            field,
            format!("It must be 1 to {MAX_TTL_SECONDS} seconds."),
        )),
    }
}

/// Refuses entity tags, since ignoring them would make a write unconditional.
pub fn refuse_entity_tags(headers: &HeaderMap) -> Result<(), ApiError> {
    match [IF_MATCH, IF_NONE_MATCH]
        .iter()
        .find(|name| headers.contains_key(*name))
    {
        Some(name) => Err(bad_request(
            name.as_str(),
            "Entity tags are not supported. Use if-version, or the conditions of a batch.",
        )),
        None => Ok(()),
    }
}

//! Byte-rate quotas. As in Kafka, each broker measures its own traffic, and a client may burst for the length of the window.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka::apis::QuotaComponent;

use super::Identity;
use crate::Millis;
use crate::cluster::quotas::{CLIENT_ID, Quotas, USER};

/// Kafka's window of ten full samples of one second.
const WINDOW_MS: f64 = 10_000.0;
/// Client ids that agree in this many characters share a default quota. It bounds the memory per id.
const MAX_CLIENT_ID_CHARS: usize = 1024;

/// The quota's name, and the user and client id that share it.
type Key = (&'static str, Option<String>, Option<String>);

/// The quota that applies to a request.
#[derive(Debug)]
pub struct Quota {
    key: Key,
    bytes_per_ms: f64,
}

impl Quota {
    /// The most specific quota: by user, then by default user, then by client id alone.
    pub fn find(
        quotas: &Quotas,
        name: &'static str,
        identity: &Identity,
        client: &str,
    ) -> Option<Self> {
        if quotas.is_empty() {
            return None;
        }
        let has_quota = |name: &&String| {
            quotas
                .keys()
                .flatten()
                .any(|it| it.kind == USER && it.name.as_ref() == Some(*name))
        };
        let named = identity
            .alias
            .as_ref()
            .and_then(|_| identity.names().find(has_quota));
        let (user, client) = (
            named
                .or(identity.user.as_ref())
                .map_or("ANONYMOUS", String::as_str),
            String::from_iter(client.chars().take(MAX_CLIENT_ID_CHARS)),
        );
        let choices = |kind: &str, own: &str| {
            [Some(Some(own.to_owned())), Some(None), None].map(|name| {
                Some(QuotaComponent {
                    kind: kind.into(),
                    name: name?,
                })
            })
        };
        let by_clients = choices(CLIENT_ID, &client);
        choices(USER, user).iter().find_map(|by_user| {
            by_clients.iter().find_map(|by_client| {
                let entity: BTreeSet<_> = by_user.iter().chain(by_client).cloned().collect();
                let rate = *quotas.get(&entity)?.get(name)?;
                let key = (
                    name,
                    by_user.as_ref().map(|_| user.to_owned()),
                    by_client.as_ref().map(|_| client.clone()),
                );
                Some(Self {
                    key,
                    bytes_per_ms: rate as f64 / 1000.0,
                })
            })
        })
    }

    /// The bytes that one window allows.
    pub fn burst(&self) -> i32 {
        (self.bytes_per_ms * WINDOW_MS) as i32
    }
}

/// For each quota in use, its rate and the time at which its traffic so far is paid for.
#[derive(Debug, Default)]
pub struct QuotaUsage(BTreeMap<Key, (f64, f64)>);

impl QuotaUsage {
    /// Records traffic, and returns the throttle time.
    pub fn record(&mut self, quota: &Quota, bytes: usize, now: Millis) -> i32 {
        let (rate, paid_at) = self.0.entry(quota.key.clone()).or_default();
        if *rate != quota.bytes_per_ms {
            (*rate, *paid_at) = (quota.bytes_per_ms, f64::MIN);
        }
        *paid_at = paid_at.max(now as f64 - WINDOW_MS) + bytes as f64 / *rate;
        (*paid_at - now as f64).max(0.0) as i32
    }

    /// Forgets the clients that have their whole burst again.
    pub fn expire(&mut self, now: Millis) {
        self.0
            .retain(|_, (_, paid_at)| *paid_at > now as f64 - WINDOW_MS);
    }
}

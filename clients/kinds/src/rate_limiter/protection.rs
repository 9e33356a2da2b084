//! What a gateway must know about a RateLimiter resource.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use quorate_plan::{AnyKind, kinds};
use quorate_wire::rate_limiter::{
    Backpressure, DEGRADE_HEADER, OnPartition, ProtectedService, REQUEST_KEYS, Rule, SERVICE_HEADER,
};
use serde_json::Value;

use crate::credentials::Credentials;

/// The environment variable from which Envoy reads the clients' password.
pub const PASSWORD_VARIABLE: &str = "QUORATE_PASSWORD";
/// The port for gRPC and HTTP.
pub(super) const CLIENT_PORT: u16 = 8081;
/// Replaces Envoy's limit of 1,024 requests per cluster, which would shed without priorities.
pub(super) const MAX_REQUESTS: u32 = 1_000_000;
/// Added to the queue timeout. If Envoy gave up first and failed open, requests would skip the queue.
const TIMEOUT_MARGIN_MS: u32 = 1000;

/// A resource's rules, and one of its protected services.
pub struct Protection {
    pub(super) resource: Value,
    /// The rate limit rules.
    pub rules: Vec<Rule>,
    /// `None` if the resource protects no service.
    pub service: Option<ProtectedService>,
    /// The headers from which priorities and tenants are derived, and that clients may not set.
    pub untrusted_headers: BTreeSet<String>,
    /// Whether requests pass while no member responds.
    pub fails_open: bool,
    /// The value of `Authorization` in calls to the members, in Envoy's format syntax. `None` if
    /// clients are anonymous.
    pub(super) authorization: Option<String>,
}

impl Protection {
    /// Reads a stored resource. `service` may be omitted if it has only one.
    pub fn new(resource: &Value, service: Option<&str>) -> Result<Self> {
        let resource = &quorate_plan::with_defaults(resource);
        let spec = &resource["spec"];
        let unreadable = "cannot read the resource; upgrade the CLI";
        let backpressure: Option<Backpressure> =
            serde_json::from_value(spec["backpressure"].clone()).context(unreadable)?;
        let services = backpressure.unwrap_or_default().services;
        let names = Vec::from_iter(services.iter().map(|it| it.name.as_str())).join(", ");
        let service = match (service, &services[..]) {
            (None, [] | [_]) => services.first(),
            (None, _) => bail!("choose one of {names} with --service"),
            (Some(_), []) => bail!("--service needs a resource with spec.backpressure"),
            (Some(name), _) => {
                let found = services.iter().find(|it| it.name == name);
                Some(found.with_context(|| {
                    format!("no service is named {name}; choose one of {names}")
                })?)
            }
        };
        Ok(Self {
            resource: resource.clone(),
            rules: serde_json::from_value(spec["rules"].clone()).context(unreadable)?,
            untrusted_headers: service.map(header_keys).transpose()?.unwrap_or_default(),
            fails_open: service.is_none_or(|it| it.on_partition != OnPartition::Deny),
            service: service.cloned(),
            authorization: kind()
                .auth(resource)
                .is_object()
                .then(|| format!("Bearer %ENVIRONMENT({PASSWORD_VARIABLE})%")),
        })
    }

    /// Keeps a priority or tenant header, because something before the gateway has verified it.
    pub fn trust(&mut self, header: &str) -> Result<()> {
        ensure!(
            self.untrusted_headers.remove(&header.to_ascii_lowercase()),
            "no priority or tenant depends on the header {header}, so it needs no --trust-header"
        );
        Ok(())
    }

    /// Puts the password in the configuration. Otherwise Envoy reads [`PASSWORD_VARIABLE`].
    pub fn include(&mut self, credentials: &Credentials) {
        self.authorization = Some(credentials.authorization().replace('%', "%%"));
    }

    pub(super) fn removed_headers(&self) -> impl Iterator<Item = &str> {
        let untrusted = self.untrusted_headers.iter().map(String::as_str);
        untrusted.chain([DEGRADE_HEADER, SERVICE_HEADER])
    }

    pub(super) fn metadata(&self, field: &str) -> Result<&str> {
        self.resource["metadata"][field]
            .as_str()
            .with_context(|| format!("the resource has no {field}"))
    }
}

pub(super) fn kind() -> &'static dyn AnyKind {
    let found = kinds().iter().find(|it| it.names().kind == "RateLimiter");
    *found.expect("RateLimiter is a shipped kind")
}

/// How long Envoy waits for an admission decision, in whole seconds.
pub(super) fn message_timeout(service: &ProtectedService) -> String {
    format!(
        "{}s",
        (service.queue.timeout_ms + TIMEOUT_MARGIN_MS).div_ceil(1000)
    )
}

fn header_keys(service: &ProtectedService) -> Result<BTreeSet<String>> {
    let weights = service.tenants.iter().flat_map(|it| &it.weights);
    let conditions = service
        .priorities
        .iter()
        .flat_map(|it| &it.when)
        .chain(weights.flat_map(|it| &it.when));
    let keys = conditions
        .map(|it| &it.key)
        .chain(service.tenants.iter().map(|it| &it.key));
    let headers = keys.filter(|key| !REQUEST_KEYS.contains(&key.as_str()));
    headers
        .map(|key| {
            ensure!(
                http::HeaderName::from_lowercase(key.as_bytes()).is_ok(),
                "the key {key:?} never matches in Envoy: use a lowercase header name, or one of {}",
                REQUEST_KEYS.join(", ")
            );
            Ok(key.clone())
        })
        .collect()
}

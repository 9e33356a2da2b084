//! Validates `spec.tracing`, and finds out where its collector runs.

use std::net::IpAddr;

use quorate_api as api;

use super::check::{ValidationErrors, is_dns_subdomain};

/// A validated `spec.tracing`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tracing {
    pub spec: api::Tracing,
    pub host: CollectorHost,
    pub port: u16,
}

/// The collector's location, as far as a NetworkPolicy can select it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CollectorHost {
    Loopback,
    Address(IpAddr),
    OwnNamespace,
    Namespace(String),
    Unknown,
}

impl Tracing {
    pub fn checked(
        spec: &api::Tracing,
        policy: Option<&api::NetworkPolicy>,
        errors: &mut ValidationErrors,
    ) -> Option<Self> {
        for (field, name) in [
            ("headersSecretName", &spec.headers_secret_name),
            ("caSecretName", &spec.ca_secret_name),
        ] {
            if name.as_deref().is_some_and(|name| !is_dns_subdomain(name)) {
                errors.add(
                    format!("spec.tracing.{field}"),
                    "must be the name of a Secret",
                );
            }
        }
        if spec.ca_secret_name.is_some() && !spec.endpoint.starts_with("https:") {
            errors.add("spec.tracing.caSecretName", "needs an https endpoint");
        }
        if spec.endpoint.trim_end_matches('/').ends_with("/v1/traces") {
            errors.add(
                "spec.tracing.endpoint",
                "must not end in /v1/traces, which members append",
            );
        }
        let Some((host, port)) = locate(&spec.endpoint) else {
            errors.add("spec.tracing.endpoint", "has an invalid host or port");
            return None;
        };
        let egress = policy.and_then(|policy| policy.egress.as_ref());
        if host == CollectorHost::Unknown && egress.is_some_and(Vec::is_empty) {
            errors.add("spec.networkPolicy.egress", "needs a rule for the collector, unless tracing.endpoint names SERVICE.NAMESPACE.svc");
        }
        Some(Self {
            spec: spec.clone(),
            host,
            port,
        })
    }
}

fn locate(endpoint: &str) -> Option<(CollectorHost, u16)> {
    let (scheme, rest) = endpoint.split_once("://")?;
    let authority = rest.split('/').next()?.to_ascii_lowercase();
    let (host, port) = match authority
        .rsplit_once(':')
        .filter(|_| !authority.ends_with(']'))
    {
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port > 0)?),
        None => (&*authority, if scheme == "https" { 443 } else { 80 }),
    };
    let address = match host.strip_prefix('[') {
        Some(rest) => Some(IpAddr::V6(rest.strip_suffix(']')?.parse().ok()?)),
        None => host.parse().ok().map(IpAddr::V4),
    };
    let host = match (address, &host.split('.').collect::<Vec<_>>()[..]) {
        (Some(address), _) if address.is_loopback() => CollectorHost::Loopback,
        (Some(address), _) => CollectorHost::Address(address),
        _ if !is_dns_subdomain(host.strip_suffix('.').unwrap_or(host)) => return None,
        (_, ["localhost"]) => CollectorHost::Loopback,
        (_, [_]) => CollectorHost::OwnNamespace,
        (_, [_, namespace, "svc", ..]) if namespace.len() < 64 => {
            CollectorHost::Namespace((*namespace).into())
        }
        _ => CollectorHost::Unknown,
    };
    Some((host, port))
}

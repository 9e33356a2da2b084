//! The destination of a URL, for egress rules.

use std::net::IpAddr;

use super::check::is_dns_subdomain;

/// A server's location, as far as a NetworkPolicy can select it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EndpointHost {
    Loopback,
    Address(IpAddr),
    OwnNamespace,
    Namespace(String),
    Unknown,
}

/// The host and the port. `None` if either is invalid, or if the URL has credentials.
pub(crate) fn locate(endpoint: &str) -> Option<(EndpointHost, u16)> {
    let (scheme, rest) = endpoint.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?.to_ascii_lowercase();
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
        (Some(address), _) if address.is_loopback() => EndpointHost::Loopback,
        (Some(address), _) => EndpointHost::Address(address),
        _ if !is_dns_subdomain(host.strip_suffix('.').unwrap_or(host)) => return None,
        (_, ["localhost"]) => EndpointHost::Loopback,
        (_, [_]) => EndpointHost::OwnNamespace,
        (_, [_, namespace, "svc", ..]) if namespace.len() < 64 => {
            EndpointHost::Namespace((*namespace).into())
        }
        _ => EndpointHost::Unknown,
    };
    Some((host, port))
}

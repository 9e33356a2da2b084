//! Validates `spec.tls`, and names its Secret.

use std::net::IpAddr;

use quorate_api::Tls;

use super::check::{ValidationErrors, is_dns_subdomain};
use crate::{Env, Platform};

const DAY: i64 = 24 * 60 * 60;

/// The Secret with the members' certificates. `base` is the resource's name with its kind's tag.
pub(crate) fn secret_name(tls: &Tls, base: &str) -> String {
    tls.secret_name
        .clone()
        .unwrap_or_else(|| format!("{base}-tls"))
}

/// The lifetimes of an issued certificate and of the operator's CA, in seconds.
pub(crate) fn lifetimes(tls: &Tls) -> (i64, i64) {
    (
        tls.lifetime_seconds.unwrap_or(90 * DAY),
        tls.ca_lifetime_seconds.unwrap_or(3650 * DAY),
    )
}

/// Whether a name in a certificate can identify a peer. On Kubernetes, any certificate may have a loopback name for port forwarding.
pub(crate) fn identifies_peer(name: &str, env: &Env) -> bool {
    let is_loopback = name.trim_end_matches('.').eq_ignore_ascii_case("localhost")
        || name
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback());
    !is_loopback || env.platform == Platform::Local
}

pub(crate) fn check(tls: &Tls, env: &Env, errors: &mut ValidationErrors) {
    for (field, names) in [
        ("altNames", &tls.alt_names),
        ("allowedPeers", &tls.allowed_peers),
    ] {
        for (index, name) in names.iter().enumerate() {
            let mut labels = name.strip_prefix("*.").unwrap_or(name).split('.');
            if name.parse::<IpAddr>().is_err() && !labels.all(is_dns_subdomain) {
                errors.add(
                    format!("spec.tls.{field}[{index}]"),
                    "must be a DNS name in lower case, or an IP address",
                );
            }
        }
    }
    for (index, name) in tls.allowed_peers.iter().enumerate() {
        if !identifies_peer(name, env) {
            errors.add(
                format!("spec.tls.allowedPeers[{index}]"),
                "must not be a loopback name, which other resources' certificates have too",
            );
        }
    }
    let ((lifetime, ca_lifetime), is_local) = (lifetimes(tls), env.platform == Platform::Local);
    if tls.cert_manager.is_some() && is_local {
        errors.add(
            "spec.tls.certManager",
            "needs Kubernetes; under `quorate up`, use issuer: Operator",
        );
    } else if tls.cert_manager.is_some() && lifetime < 3600 {
        errors.add(
            "spec.tls.lifetimeSeconds",
            "must be at least 3600 for cert-manager",
        );
    } else if !is_local && lifetime < 300 {
        errors.add("spec.tls.lifetimeSeconds", "must be at least 300, because the kubelet takes over a minute to update a mounted Secret");
    } else if tls.is_issued_by_operator() && ca_lifetime / 2 < lifetime {
        errors.add(
            "spec.tls.caLifetimeSeconds",
            format!("must be at least twice lifetimeSeconds, which is {lifetime}"),
        );
    }
}

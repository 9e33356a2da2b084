//! Authorizes a client of a peer or admin port by the names in its certificate. A shared CA also signs for other workloads.

use std::net::IpAddr;

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use serde::Deserialize;

use crate::credentials::names;
use crate::validate::list_names;

/// The subject alternative names of which a client certificate needs one.
#[derive(Clone, Debug, Deserialize)]
pub struct AllowedPeers {
    /// DNS names and IP addresses that the certificate must list itself: one for `*.example.com` does not count as
    /// `admin.example.com`. A leading `*` here stands for any one label.
    names: Vec<String>,
    /// Hosts of remote members. Any certificate that could serve one counts, also by a wildcard.
    #[serde(default)]
    hosts: Vec<String>,
}

/// A trusted certificate without an allowed name.
#[derive(Debug, thiserror::Error)]
#[error(
    "the client's certificate (for {0}) has no name of this resource: to admit it, add one of its names to spec.tls.allowedPeers"
)]
pub struct PeerNotAllowed(String);

impl AllowedPeers {
    /// Checks the names of a certificate whose chain is already verified.
    ///
    /// # Errors
    /// It has no allowed name.
    pub fn authorize(&self, certificate: &CertificateDer<'_>) -> Result<(), PeerNotAllowed> {
        let (listed, parsed) = (names(certificate), ParsedCertificate::try_from(certificate));
        let covers = |host: &str| match (&parsed, ServerName::try_from(host)) {
            (Ok(parsed), Ok(host)) => verify_server_name(parsed, &host).is_ok(),
            _ => false,
        };
        let lists = |allowed: &String| {
            if allowed.parse::<IpAddr>().is_ok() {
                return covers(allowed);
            }
            // `listed` also has URIs, which could be spelled like a DNS name.
            listed
                .iter()
                .any(|name| matches(allowed, name) && covers(&name.replacen('*', "any", 1)))
        };
        if self.names.iter().any(lists) || self.hosts.iter().any(|host| covers(host)) {
            return Ok(());
        }
        let listed: Vec<_> = listed.iter().map(String::as_str).collect();
        Err(PeerNotAllowed(list_names(&listed)))
    }
}

fn matches(allowed: &str, name: &str) -> bool {
    match allowed.strip_prefix("*.") {
        Some(domain) => name
            .split_once('.')
            .is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(allowed),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, SanType};

    use super::*;

    fn is_allowed(params: &CertificateParams) -> bool {
        let allowed = AllowedPeers {
            names: ["*.a-peers.ns.svc", "a-client.ns.svc", "fd00::1"]
                .map(String::from)
                .into(),
            hosts: ["not..a.host", "US-0.example.com", "192.0.2.1"]
                .map(String::from)
                .into(),
        };
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        allowed.authorize(certificate.der()).is_ok()
    }

    #[test]
    fn one_allowed_name_is_needed() {
        for (name, expected) in [
            ("*.a-peers.ns.svc", true),
            ("A-7.a-peers.NS.svc", true),
            ("a-client.ns.svc", true),
            ("fd00:0::1", true),
            ("us-0.example.com", true),
            ("*.example.com", true),
            ("192.0.2.1", true),
            ("*.a-peers.other.svc", false),
            ("a-0.xa-peers.ns.svc", false),
            ("x.a-0.a-peers.ns.svc", false),
            ("a-client.ns.svc.other.svc", false),
            ("*.ns.svc", false),
            ("blog.example.com", false),
            ("192.0.2.2", false),
        ] {
            let names = ["localhost", "a-client", name].map(String::from);
            assert_eq!(
                is_allowed(&CertificateParams::new(names).unwrap()),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn a_common_name_or_a_uri_does_not_count() {
        let mut params = CertificateParams::default();
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, "a-client.ns.svc");
        assert!(!is_allowed(&params));
        params.subject_alt_names = vec![SanType::URI("a-client.ns.svc".try_into().unwrap())];
        assert!(!is_allowed(&params));
    }
}

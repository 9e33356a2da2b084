//! `spec.auth.oauth` of a CommitLog: its validation, and what it adds to the brokers' pods.

use std::fmt::Write as _;

use quorate_api::CommitLogSpec;
use quorate_api::commit_log::CommitLogOauth;
use serde_json::json;

use crate::common::check::{ValidationErrors, is_dns_subdomain};
use crate::common::endpoint::{EndpointHost, locate};
use crate::pool::{Program, Secret};

const CA_VOLUME: &str = "quorate-oauth-ca";
const CA_DIR: &str = "/etc/quorate-oauth-ca";

pub(super) fn check(spec: &CommitLogSpec, errors: &mut ValidationErrors) {
    let Some(oauth) = &spec.auth.oauth else {
        return;
    };
    let url = &oauth.jwks_url;
    let is_https = url.starts_with("https://");
    if let Some(name) = &oauth.ca_secret_name {
        let field = "spec.auth.oauth.caSecretName";
        if !is_dns_subdomain(name) {
            errors.add(field, "must be the name of a Secret");
        } else if !is_https {
            errors.add(field, "needs an https jwksUrl");
        }
    }
    let is_url_text = |it: char| it.is_ascii_graphic() && !"\"<>`".contains(it);
    let host = locate(url)
        .filter(|_| url.chars().all(is_url_text))
        .map(|(host, _)| host);
    let is_local = url.starts_with("http://") && host == Some(EndpointHost::Loopback);
    if host.is_none() || !is_https && !is_local {
        errors.add(
            "spec.auth.oauth.jwksUrl",
            "must be an https URL without credentials, or an http URL on loopback",
        );
    }
    let egress = spec
        .network_policy
        .as_ref()
        .and_then(|it| it.egress.as_ref());
    if host == Some(EndpointHost::Unknown) && egress.is_some_and(Vec::is_empty) {
        errors.add(
            "spec.networkPolicy.egress",
            "needs a rule for the issuer, unless auth.oauth.jwksUrl names SERVICE.NAMESPACE.svc",
        );
    }
}

/// Adds the settings and the CA.
pub(super) fn add_to(program: &mut Program, oauth: &CommitLogOauth) {
    for (key, value) in [
        ("oauthIssuer", Some(&oauth.issuer)),
        ("oauthJwksUrl", Some(&oauth.jwks_url)),
        ("oauthAudience", Some(&oauth.audience)),
        ("oauthPrincipalClaim", oauth.principal_claim.as_ref()),
    ] {
        if let Some(value) = value {
            let _ = writeln!(program.config, "{key}: {}", json!(value));
        }
    }
    if let Some(name) = &oauth.ca_secret_name {
        let file = format!("{CA_DIR}/ca.crt");
        program.environment.push(("QUORATE_OAUTH_CA_FILE", file));
        program.secrets.push(Secret {
            volume: CA_VOLUME,
            name: name.clone(),
            path: CA_DIR,
        });
    }
}

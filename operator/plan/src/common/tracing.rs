//! Validates `spec.tracing`, and finds out where its collector runs.

use quorate_api as api;

use super::check::{ValidationErrors, is_dns_subdomain};
use super::endpoint::{EndpointHost, locate};

/// A validated `spec.tracing`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tracing {
    pub spec: api::Tracing,
    pub host: EndpointHost,
    pub port: u16,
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
        if host == EndpointHost::Unknown && egress.is_some_and(Vec::is_empty) {
            errors.add("spec.networkPolicy.egress", "needs a rule for the collector, unless tracing.endpoint names SERVICE.NAMESPACE.svc");
        }
        Some(Self {
            spec: spec.clone(),
            host,
            port,
        })
    }
}

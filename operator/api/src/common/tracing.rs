//! `spec.tracing` of the custom resources: export of spans over OTLP/HTTP.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const ENDPOINT: Rule = (
    "self.endpoint.matches('^https?://[^/@?# ]+(/[-a-zA-Z0-9._~/]*)?$')",
    "tracing.endpoint must be http[s]://HOST[:PORT][/PATH]; gRPC is not supported",
);
const SAMPLING: Rule = (
    "!has(self.sampling) || self.sampling.matches('^(100|[0-9]{1,2}([.][0-9]+)?)%$')",
    "tracing.sampling must be from 0% to 100%",
);

/// Where members export their spans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct Tracing {
    /// The collector's OTLP/HTTP URL, without `/v1/traces`.
    #[schemars(length(max = 512))]
    pub endpoint: String,
    /// The share of requests without `traceparent` to trace. Defaults to `100%`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    pub sampling: Option<String>,
    /// A Secret whose key `headers` is `NAME=VALUE,NAME=VALUE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub headers_secret_name: Option<String>,
    /// A Secret whose key `ca.crt` verifies the collector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub ca_secret_name: Option<String>,
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[ENDPOINT, SAMPLING]);
}

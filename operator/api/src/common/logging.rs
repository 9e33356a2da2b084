//! `spec.logging` of the custom resources: log format and filter.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::Display;

use crate::rules::{Rule, attach};

/// Accepts a safe subset of tracing's filter grammar, because an invalid filter would stop members from starting.
pub const FILTER_SYNTAX: Rule = (
    "self.filter.matches('^([a-zA-Z0-9_:]+=)?(off|error|warn|info|debug|trace)(,([a-zA-Z0-9_:]+=)?(off|error|warn|info|debug|trace))*$')",
    "logging.filter must be levels by module, such as info,quorate_multi_raft=debug: off, error, warn, info, debug or trace, \
     alone or after MODULE=, separated by commas without spaces",
);

/// Logging settings. Members log to standard output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = rules)]
pub struct Logging {
    /// `Human` or `Json`.
    pub format: LogFormat,
    /// A filter in the syntax of tracing's EnvFilter: a default level and levels per module.
    #[schemars(length(max = 256))]
    pub filter: String,
}

/// The format of log lines.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Display,
)]
#[strum(serialize_all = "lowercase")]
pub enum LogFormat {
    /// Plain text.
    #[default]
    Human,
    /// One JSON object per line.
    Json,
}

impl Default for Logging {
    fn default() -> Self {
        Self {
            format: LogFormat::default(),
            filter: "info".into(),
        }
    }
}

fn rules(schema: &mut schemars::Schema) {
    attach(schema, &[FILTER_SYNTAX]);
}

//! Limits on availability that a plan may set. A run that exceeds one is invalid.

use std::time::Duration;

use serde::Deserialize;

use crate::duration::optional;

/// The `expect` section of a plan.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct Expect {
    /// The most operations that may end with an error.
    pub max_errors: Option<usize>,
    /// The lowest share of operations that must be served, in percent.
    pub min_availability: Option<f64>,
    /// The longest time in which no operation is served.
    #[serde(deserialize_with = "optional")]
    pub max_outage: Option<Duration>,
    /// The longest time in which no write is served.
    #[serde(deserialize_with = "optional")]
    pub max_write_outage: Option<Duration>,
    /// The longest time from the end of a fault until every node serves again.
    #[serde(deserialize_with = "optional")]
    pub max_recovery: Option<Duration>,
}

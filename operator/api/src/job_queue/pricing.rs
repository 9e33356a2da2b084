//! The prices in a JobQueue's chargeback report.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

const CURRENCY: Rule = (
    "self.currency.matches('^[A-Za-z]+$')",
    "pricing.currency must consist of letters, such as EUR or credits",
);

/// Prices of resources.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = rules)]
pub struct JobQueuePricing {
    /// The unit of the prices, such as `EUR`.
    #[schemars(length(max = 16))]
    pub currency: String,
    /// The hourly price of a core, a GiB of memory, or a unit of another resource, such as
    /// `cpu: "0.04"`. Unlisted resources are free.
    #[schemars(schema_with = "crate::quantity::map_schema")]
    pub per_hour: BTreeMap<String, Quantity>,
}

fn rules(schema: &mut Schema) {
    attach(schema, &[CURRENCY]);
}

//! The named values, such as the Raft term, that a cluster member reports for the CLI's tables.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One named value of a member's summary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SummaryPair {
    /// The column heading, such as `term`.
    pub name: String,
    /// The formatted value.
    pub value: String,
    /// Whether it changes constantly, so that a change alone is not worth reporting.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "moves")]
    pub is_volatile: bool,
}

impl SummaryPair {
    /// A value that rarely changes.
    pub fn steady(name: &str, value: impl ToString) -> Self {
        Self {
            name: name.to_owned(),
            value: value.to_string(),
            is_volatile: false,
        }
    }

    /// A value that changes constantly.
    pub fn volatile(name: &str, value: impl ToString) -> Self {
        Self {
            is_volatile: true,
            ..Self::steady(name, value)
        }
    }
}

//! The dashboard section with what the operator exports about resources.

use super::dashboard::{Panel, Section};
use super::status_series::{AVAILABILITY, CONDITION};

/// The matcher of [`status_section`] that selects all resources.
pub const ALL_RESOURCES: &str = "resource!=\"\"";

/// `quorate up` exports none of these series.
const NOT_SCRAPED: &str = "The operator is not scraped";

/// The section for the resources that these label matchers select.
pub fn status_section(matchers: &str) -> Section {
    let pods = |which: &str| {
        format!("sum(max by (resource) (quorate_operator_resource_{which}_pods{{{matchers}}}))")
    };
    let panels = vec![
        Panel::chart(
            "Not serving",
            "short",
            "Resources without a ready pod, and why. Only the state Down pages.",
        )
        .query(
            format!("max by (resource, state, reason) ({AVAILABILITY}{{{matchers},state!=\"Serving\"}})"),
            "{{resource}}: {{state}}, {{reason}}",
        )
        .when_empty("None")
        .alerts(&["QuorateDown"]),
        Panel::chart(
            "Conditions",
            "short",
            "The conditions that are true, other than Ready, with their reasons.",
        )
        .query(
            format!("max by (resource, type, reason) ({CONDITION}{{{matchers},type!=\"Ready\",status=\"True\"}})"),
            "{{resource}}: {{type}}, {{reason}}",
        )
        .when_empty("None")
        .alerts(&["QuorateDegraded", "QuorateDataReset", "QuorateRolloutAsks"]),
        Panel::chart("Pods", "short", "Ready pods, and those that the spec asks for.")
            .query(pods("ready"), "ready")
            .query(pods("wanted"), "wanted")
            .when_empty(NOT_SCRAPED),
    ];
    Section::new("Status", panels)
}

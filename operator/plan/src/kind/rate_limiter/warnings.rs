//! The operator's warning events for RateLimiter rules that are valid but probably do not mean what their author intended.

use quorate_api::{RateLimitCondition, RateLimiter};

use crate::Event;
use crate::reason::Reason;

/// Warns of conditions that contain `*`. Warns once per generation: not after the status has observed it.
pub(super) fn literal_wildcard(resource: &RateLimiter) -> Option<Event> {
    let status = resource.status.as_ref();
    let observed = status.and_then(|status| status.common.observed_generation);
    if observed.is_some() && observed == resource.metadata.generation {
        return None;
    }
    let mut fields = Vec::new();
    let mut check = |path: String, when: &[RateLimitCondition]| {
        for (number, condition) in when.iter().enumerate() {
            for (field, text) in [("value", &condition.value), ("prefix", &condition.prefix)] {
                if text.as_ref().is_some_and(|text| text.contains('*')) {
                    fields.push(format!("{path}.when[{number}].{field}"));
                }
            }
        }
    };
    for (index, rule) in resource.spec.rules.iter().enumerate() {
        check(format!("spec.rules[{index}]"), &rule.when);
    }
    let services = resource
        .spec
        .backpressure
        .iter()
        .flat_map(|it| &it.services);
    for (index, service) in services.enumerate() {
        let path = format!("spec.backpressure.services[{index}]");
        for (index, priority) in service.priorities.iter().enumerate() {
            check(format!("{path}.priorities[{index}]"), &priority.when);
        }
        for (index, weight) in service
            .tenants
            .iter()
            .flat_map(|it| &it.weights)
            .enumerate()
        {
            check(format!("{path}.tenants.weights[{index}]"), &weight.when);
        }
    }
    // Kubernetes limits an event's message to 1 KiB.
    let more = match fields.len().saturating_sub(1) {
        0 => String::new(),
        others => format!(" and {others} more"),
    };
    Some(Event {
        warning: true,
        reason: Reason::LITERAL_WILDCARD,
        message: format!(
            "{}{more}: '*' is matched literally, not as a wildcard. To match /api/*, write prefix: /api/",
            fields.first()?
        ),
    })
}

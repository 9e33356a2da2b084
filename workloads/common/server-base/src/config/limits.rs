//! Validates a server's settings against the allowed ranges that its resource kind defines.

use quorate_wire::{Constraint, Limit};

use super::{ConfigErrors, Settings};

/// Reports each setting that is out of range, and each violated constraint between two settings.
pub fn check_limits(
    settings: &impl Settings,
    limits: &[Limit],
    constraints: &[Constraint],
    errors: &mut ConfigErrors,
) {
    let given = serde_json::to_value(settings).unwrap_or_default();
    let number = |limit: &Limit| given[limit.key()].as_u64();
    for limit in limits {
        if !number(limit).is_some_and(|number| limit.range().contains(&number)) {
            errors.add(&limit.id(), limit.requirement());
        }
    }
    for constraint in constraints {
        let both = number(&constraint.larger).zip(number(&constraint.smaller));
        if !both.is_some_and(|(larger, smaller)| constraint.holds(larger, smaller)) {
            errors.add(&constraint.larger.id(), constraint.requirement());
        }
    }
}

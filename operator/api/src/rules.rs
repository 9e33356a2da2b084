//! CEL validation rules common to all CRDs, and helpers that add rules to a schema.

use quorate_wire::{Constraint, Limit};
use schemars::Schema;
use serde_json::{Value, json};

/// A CEL expression and its error message, which names the field and the fix.
pub type Rule = (&'static str, &'static str);

/// Pods, Services and claims carry the resource's name with a suffix, and each of those is one DNS label.
pub const NAME: Rule = (
    "size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    "metadata.name must be a DNS label of at most 40 characters that begins with a letter: pods and Services carry it with a suffix",
);

/// A host name or a wildcard domain.
pub const HOSTS: Rule = (
    "self.all(host, host.matches('^([*][.])?[a-z0-9]([-a-z0-9._]*[a-z0-9])?$'))",
    "allowedHosts must be names in lower case without a port, such as store.example.com or *.example.com",
);

/// A web origin, as browsers send it.
pub const ORIGINS: Rule = (
    "self.all(origin, origin.matches('^https?://([*][.])?[a-z0-9]([-a-z0-9._]*[a-z0-9])?(:[1-9][0-9]{0,4})?$'))",
    "allowedOrigins must be scheme, name and port (omit the default port), such as https://panel.example.com",
);

/// A rough syntax check that catches typos. The registry validates the rest.
pub const IMAGE: Rule = (
    "self.matches('^[a-zA-Z0-9][-a-zA-Z0-9._/:@]*$')",
    "image must be an image reference without spaces, such as registry.example.com/quorate:1.2.3; omit it to use the \
     operator's image",
);

/// The version becomes a label.
pub const VERSION: Rule = (
    "self.matches('^[a-zA-Z0-9]([-a-zA-Z0-9_.]*[a-zA-Z0-9])?$')",
    "version must be letters, digits, '-', '_' and '.', as the image's binary reports it (1.2.3); leave it out to accept any",
);

/// Adds rules to a schema. Used in `#[schemars(transform = ...)]` on a shared type, so that every kind gets them.
pub fn attach(schema: &mut Schema, rules: &[Rule]) {
    for (rule, message) in rules {
        add(schema.ensure_object(), rule, message);
    }
}

/// Adds a bounds rule for each limit in a block of the spec, for `#[schemars(transform = ...)]`.
pub fn attach_bounds(schema: &mut Schema, block: &str, limits: &[Limit]) {
    let Some(Value::Object(properties)) = schema.get_mut("properties") else {
        return;
    };
    for limit in limits.iter().filter(|limit| limit.block() == block) {
        if let Some(Value::Object(property)) = properties.get_mut(limit.key()) {
            let rule = match limit.max {
                i64::MAX => format!("self >= {}", limit.min),
                max => format!("self >= {} && self <= {max}", limit.min),
            };
            let default = limit.unit.format_amount(limit.default);
            let message = format!(
                "{} {}; leave it out for {default}",
                limit.field,
                limit.requirement()
            );
            add(property, &rule, &message);
        }
    }
}

/// Adds the rules that relate two limits in a block of the spec.
pub fn attach_constraints(schema: &mut Schema, block: &str, constraints: &[Constraint]) {
    for constraint in constraints.iter().filter(|it| it.larger.block() == block) {
        let message = format!("{} {}", constraint.larger.field, constraint.requirement());
        add(schema.ensure_object(), &constraint.rule(), &message);
    }
}

fn add(schema: &mut serde_json::Map<String, Value>, rule: &str, message: &str) {
    let rules = schema
        .entry("x-kubernetes-validations")
        .or_insert_with(|| Value::Array(Vec::new()));
    if let Value::Array(rules) = rules {
        rules.push(json!({ "rule": rule, "message": message }));
    }
}

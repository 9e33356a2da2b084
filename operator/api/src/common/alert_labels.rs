//! `spec.monitoring.alertLabels` of the custom resources.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};

/// A label that replaced one of an alert's own would misroute it, or merge two alerts into an error.
const NAME_RULES: [Rule; 2] = [
    (
        "self.all(key, key.matches('^[a-zA-Z][a-zA-Z0-9_]{0,62}$'))",
        "the names in alertLabels must begin with a letter and have at most 63 letters, digits and '_', such as team",
    ),
    (
        "self.all(key, !(key in ['alertname', 'alertstate', 'cause', 'class', 'kind', 'name', 'namespace', 'objective', \
         'peer', 'pod', 'pool', 'priority', 'protected_service', 'queue', 'reason', 'resource', 'severity', 'tenant']))",
        "alertLabels must not replace the alerts' own labels: alertname, alertstate, cause, class, kind, name, namespace, \
         objective, peer, pod, pool, priority, protected_service, queue, reason, resource, severity and tenant",
    ),
];

/// Prometheus expands a label's value as a template, so braces must stay out.
const VALUE_RULE: Rule = (
    "self.matches('^[-a-zA-Z0-9_.:/@# ]+$')",
    "the values in alertLabels must be letters, digits, spaces and any of -_.:/@#, such as payments",
);

/// Labels that a user adds to a resource's alerts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AlertLabels(pub BTreeMap<String, String>);

impl AlertLabels {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl JsonSchema for AlertLabels {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "AlertLabels".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let mut value = json_schema!({ "type": "string", "maxLength": 128 });
        attach(&mut value, &[VALUE_RULE]);
        let mut schema =
            json_schema!({ "type": "object", "maxProperties": 16, "additionalProperties": value });
        attach(&mut schema, &NAME_RULES);
        schema
    }
}

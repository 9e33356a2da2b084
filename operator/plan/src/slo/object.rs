//! Wraps Prometheus rules in a PrometheusRule or a ConfigMap.

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{Labels, Rules};
use crate::common::check::{is_label_key, is_label_value};
use crate::{APP, INSTANCE, Object, PrometheusRule};

/// The file's name in the ConfigMap.
const FILE: &str = "rules.yaml";

/// The type of object that holds the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RulesFormat {
    /// For the Prometheus operator.
    PrometheusRule,
    /// A rule file to mount into Prometheus.
    ConfigMap,
}

/// What an installation adds to the rules of every resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleOptions {
    /// Labels of the object that holds the rules, for a Prometheus' `ruleSelector`.
    pub labels: Labels,
    /// The URL of a copy of `docs/runbooks`. Without it, alerts have no `runbook_url`.
    pub runbook_url: Option<String>,
}

impl RuleOptions {
    /// Parses labels written as `KEY=VALUE,KEY=VALUE`.
    ///
    /// # Errors
    /// If one is not a Kubernetes label, or is a label by which the operator finds its objects.
    pub fn parse_labels(text: &str) -> Result<Labels, String> {
        let pairs = text.split(',').filter(|pair| !pair.is_empty());
        let labels = pairs.map(|pair| match pair.split_once('=') {
            Some((key @ (APP | INSTANCE | "app.kubernetes.io/managed-by"), _)) => Err(format!(
                "the operator sets the label {key} itself; choose another"
            )),
            Some((key, value))
                if is_label_key(key) && (value.is_empty() || is_label_value(value)) =>
            {
                Ok((key.to_owned(), value.to_owned()))
            }
            _ => Err(format!(
                "`{pair}` is not a Kubernetes label; write KEY=VALUE"
            )),
        });
        labels.collect()
    }
}

impl Rules {
    /// The object that holds them.
    pub(super) fn object(&self, metadata: ObjectMeta, form: RulesFormat) -> Object {
        match form {
            RulesFormat::PrometheusRule => {
                let spec = serde_json::to_value(self).unwrap_or_default();
                Object::PrometheusRule(PrometheusRule::new(metadata, spec))
            }
            RulesFormat::ConfigMap => {
                // Line folding would depend on the length of names.
                let whole = serde_saphyr::ser_options! { folded_wrap_chars: usize::MAX };
                let file = serde_saphyr::to_string_with_options(self, whole).unwrap_or_default();
                Object::ConfigMap(ConfigMap {
                    metadata,
                    data: Some([(FILE.to_owned(), file)].into()),
                    ..ConfigMap::default()
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::slo::{Record, Rule, RuleGroup};

    #[test]
    fn invalid_and_reserved_rule_labels_are_refused() {
        let parsed = RuleOptions::parse_labels("release=kps,example.com/empty=").unwrap();
        assert_eq!(
            json!(parsed),
            json!({ "release": "kps", "example.com/empty": "" })
        );
        assert_eq!(RuleOptions::parse_labels(""), Ok(Labels::new()));
        for text in [
            "release",
            "a b=c",
            "a=b c",
            "app.kubernetes.io/managed-by=Helm",
        ] {
            assert!(RuleOptions::parse_labels(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_config_map_and_the_prometheus_rule_have_the_same_rules() {
        let long = format!("sum({}) > 0", "a + ".repeat(100));
        let record = Record {
            record: "a:b".into(),
            expr: long.clone(),
            labels: [("c".to_owned(), "d".to_owned())].into(),
        };
        let rules = Rules {
            groups: vec![RuleGroup {
                name: "a, b".into(),
                interval: "30s".into(),
                rules: vec![Rule::Record(record)],
            }],
        };
        let object =
            |form| serde_json::to_value(rules.object(ObjectMeta::default(), form)).unwrap();
        let spec = object(RulesFormat::PrometheusRule)["spec"].take();
        assert_eq!(spec["groups"][0]["rules"][0]["expr"], json!(long));
        let file = object(RulesFormat::ConfigMap)["data"][FILE].take();
        let file = file.as_str().unwrap();
        assert_eq!(serde_saphyr::from_str::<Value>(file).unwrap(), spec);
        assert!(file.contains(&long), "no line is broken: {file}");
    }
}

//! Label selectors in kubectl's syntax: `a=b`, `a!=b`, `a in (b,c)`, `a notin (b,c)`, `a` and `!a`,
//! joined by commas.

use std::fmt;
use std::str::FromStr;

use serde::Deserialize;
use serde_json::Value;

/// Requirements that must all hold.
#[derive(Clone, Debug, Default)]
pub struct LabelSelector(Vec<Requirement>);

#[derive(Clone, Debug)]
struct Requirement {
    key: String,
    /// `None` accepts any value.
    values: Option<Vec<String>>,
    /// A negated requirement also matches objects without the label.
    negated: bool,
}

/// A requirement as manifests write it, like an entry of `matchExpressions`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expression {
    key: String,
    operator: Operator,
    #[serde(default)]
    values: Vec<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
enum Operator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
}

impl From<&[Expression]> for LabelSelector {
    fn from(expressions: &[Expression]) -> Self {
        let requirements = expressions.iter().map(|it| Requirement {
            key: it.key.clone(),
            values: matches!(it.operator, Operator::In | Operator::NotIn)
                .then(|| it.values.clone()),
            negated: matches!(it.operator, Operator::NotIn | Operator::DoesNotExist),
        });
        Self(requirements.collect())
    }
}

impl LabelSelector {
    /// Whether the labels of the object meet every requirement.
    pub fn matches(&self, object: &Value) -> bool {
        self.0.iter().all(|requirement| {
            let label = object["metadata"]["labels"][&requirement.key].as_str();
            let found = label.is_some_and(|label| match &requirement.values {
                Some(values) => values.iter().any(|value| value == label),
                None => true,
            });
            found != requirement.negated
        })
    }
}

impl fmt::Display for LabelSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let terms = self.0.iter().map(
            |Requirement {
                 key,
                 values,
                 negated,
             }| {
                match (values, negated) {
                    (None, false) => key.clone(),
                    (None, true) => format!("!{key}"),
                    (Some(values), false) => format!("{key} in ({})", values.join(",")),
                    (Some(values), true) => format!("{key} notin ({})", values.join(",")),
                }
            },
        );
        f.write_str(&terms.collect::<Vec<_>>().join(","))
    }
}

impl FromStr for LabelSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut in_set = false;
        let terms = text.split(|c| {
            in_set = (in_set || c == '(') && c != ')';
            c == ',' && !in_set
        });
        let requirements = terms.map(|term| {
            requirement(term.trim()).ok_or_else(|| {
                format!("`{term}` is not a label requirement; write KEY=VALUE, KEY!=VALUE, `KEY in (A,B)`, `KEY notin (A,B)`, KEY or !KEY")
            })
        });
        requirements.collect::<Result<_, _>>().map(Self)
    }
}

fn requirement(term: &str) -> Option<Requirement> {
    let (key, values, negated) = if let Some((head, set)) = term.split_once('(') {
        let (key, operator) = head.trim().split_once(' ')?;
        let negated = match operator.trim() {
            "in" => false,
            "notin" => true,
            _ => return None,
        };
        (key, Some(set.strip_suffix(')')?), negated)
    } else if let Some((key, value)) = term.split_once("!=") {
        (key, Some(value), true)
    } else if let Some((key, value)) = term.split_once("==").or_else(|| term.split_once('=')) {
        (key, Some(value), false)
    } else if let Some(key) = term.strip_prefix('!') {
        (key, None, true)
    } else {
        (term, None, false)
    };
    let key = key.trim().to_owned();
    let values: Option<Vec<_>> =
        values.map(|values| values.split(',').map(|v| v.trim().to_owned()).collect());
    let is_name = |text: &str| {
        text.chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    let is_valid = key
        .splitn(2, '/')
        .all(|part| !part.is_empty() && is_name(part))
        && values.iter().flatten().all(|value| is_name(value));
    is_valid.then_some(Requirement {
        key,
        values,
        negated,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn selectors_match_as_in_kubernetes() {
        let object = json!({ "metadata": { "labels": { "a": "1", "x.io/b": "2", "e": "" } } });
        let matches = |text: &str| {
            let printed = text.parse::<LabelSelector>().unwrap().to_string();
            printed.parse::<LabelSelector>().unwrap().matches(&object)
        };
        for text in [
            "a=1",
            "a == 1",
            "a!=2",
            "c!=2",
            "a",
            "!c",
            "e=",
            "a in (0, 1),x.io/b=2",
            "c notin (1)",
        ] {
            assert!(matches(text), "{text}");
        }
        for text in [
            "a=2",
            "a!=1",
            "c",
            "!a",
            "c=",
            "a=1,c",
            "a notin (0,1)",
            "c in (1)",
        ] {
            assert!(!matches(text), "{text}");
        }
    }

    #[test]
    fn a_malformed_selector_is_refused() {
        // An empty one too: `delete -l "$UNSET"` must not select everything.
        for text in [
            "", "a=1,", "=1", "a=b=c", "a b", "a in (1", "a of (1)", "a/b/c", "!a=1",
        ] {
            assert!(text.parse::<LabelSelector>().is_err(), "{text}");
        }
    }
}

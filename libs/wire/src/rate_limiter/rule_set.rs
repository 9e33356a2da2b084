//! RateLimiter's rules file, which the operator writes and the servers reload when it changes.

use serde::{Deserialize, Serialize};

use super::{Backpressure, Rule, validate_rules};

/// A versioned set of rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RuleSet {
    /// The resource's `metadata.generation`. Members use the highest version that any of them has seen.
    pub version: u64,
    /// All of them.
    pub rules: Vec<Rule>,
    /// Admission control.
    #[serde(default, skip_serializing_if = "Backpressure::is_empty")]
    pub backpressure: Backpressure,
}

impl RuleSet {
    /// Parses and validates a rules file. One invalid rule rejects the whole file.
    ///
    /// # Errors
    /// The errors, each with its field path.
    pub fn read(text: &str) -> Result<Self, String> {
        let set: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let errors = validate_rules(&set.rules).into_iter();
        let errors: Vec<_> = errors
            .chain(set.backpressure.validate(&set.rules))
            .map(|error| format!("{} {}", error.field, error.message))
            .collect();
        match errors.is_empty() {
            true => Ok(set),
            false => Err(errors.join("; ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_rules_are_refused_whole() {
        let read = |rules: &str| RuleSet::read(&format!(r#"{{"version": 3, "rules": {rules}}}"#));
        let set = read(r#"[{"name": "a", "limit": 1}]"#).unwrap();
        assert_eq!((set.version, set.rules.len()), (3, 1));
        let error = read(r#"[{"name": "a", "limit": 1}, {"name": "a"}]"#).unwrap_err();
        assert!(
            error.contains("rules[1].name") && error.contains("rules[1].limit"),
            "{error}"
        );
        assert!(read(r#"[{"name": "a", "limits": 1}]"#).is_err());
    }
}

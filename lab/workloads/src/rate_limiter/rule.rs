//! A rule of the spec, as the requests that match it and the limit that the checker applies.

use serde_json::{Map, Value, json};

const DAY: u64 = 86_400;

pub(super) struct Rule {
    pub name: String,
    domain: Option<Value>,
    /// The descriptor entries that satisfy the rule's conditions.
    conditions: Map<String, Value>,
    /// The other descriptor keys that select a counter.
    pub user_keys: Vec<String>,
    /// The requests that an unused counter allows at once.
    pub capacity: u64,
    /// The length of the window.
    pub seconds: u64,
    /// The value of each `take` in the history.
    pub limit: Value,
}

fn list(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}

impl Rule {
    /// The enforced rules of a spec, except those that another rule may replace.
    pub fn all(spec: &Value, tolerance: u64) -> Vec<Self> {
        let rules = list(&spec["rules"]).filter(|rule| rule["mode"] != "Shadow");
        let replaced: Vec<_> = rules
            .clone()
            .flat_map(|rule| list(&rule["replaces"]))
            .collect();
        let enforced =
            rules.filter(|rule| rule["mode"] != "Unlimited" && !replaced.contains(&&rule["name"]));
        enforced
            .filter_map(|rule| Self::new(rule, tolerance))
            .collect()
    }

    fn new(rule: &Value, mut tolerance: u64) -> Option<Self> {
        let unit = match rule["unit"].as_str() {
            Some("Minute") => 60,
            Some("Hour") => 3600,
            Some("Day") => DAY,
            Some("Week") => 7 * DAY,
            Some("Month") => 28 * DAY,
            Some("Year") => 365 * DAY,
            _ => 1,
        };
        // No run outlasts a year, and the checker's windows have 32 bits.
        let seconds = unit
            .saturating_mul(rule["every"].as_u64().unwrap_or(1))
            .min(365 * DAY);
        let mut capacity = rule["limit"].as_u64()?;
        let mut limit = json!({ "limit": capacity, "seconds": seconds });
        match rule["algorithm"].as_str() {
            Some("SlidingLog") => {}
            // Requests around a window's boundary are counted in two windows.
            Some("FixedWindow" | "SlidingWindow") => tolerance = tolerance.saturating_add(capacity),
            _ => {
                capacity = rule["burst"].as_u64().unwrap_or(capacity);
                limit["burst"] = capacity.into();
            }
        }
        if tolerance > 0 {
            limit["tolerance"] = tolerance.into();
        }
        let mut conditions = Map::new();
        if let Some(key) = rule["byNetwork"]["key"].as_str() {
            conditions.insert(key.into(), "192.0.2.1".into());
        }
        for condition in list(&rule["when"]) {
            let value = ["value", "prefix", "network"]
                .iter()
                .find_map(|it| condition[it].as_str());
            conditions.insert(
                condition["key"].as_str()?.into(),
                value.unwrap_or("any").into(),
            );
        }
        let keys = list(&rule["by"]).filter_map(Value::as_str);
        Some(Self {
            name: rule["name"].as_str()?.into(),
            domain: rule.get("domain").cloned(),
            user_keys: keys
                .filter(|key| !conditions.contains_key(*key))
                .map(Into::into)
                .collect(),
            conditions,
            capacity,
            seconds,
            limit,
        })
    }

    /// The body of a request that is charged to this user's counter.
    pub fn check(&self, user: &str) -> Value {
        let mut descriptor = self.conditions.clone();
        descriptor.extend(self.user_keys.iter().map(|key| (key.clone(), user.into())));
        let mut check = json!({ "descriptor": descriptor });
        if let Some(domain) = &self.domain {
            check["domain"] = domain.clone();
        }
        check
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enforced_rules_yield_matching_requests_and_their_bounds() {
        let rules = json!([
            { "name": "shadow", "limit": 1, "mode": "Shadow", "replaces": ["login"] },
            { "name": "general", "limit": 1 },
            { "name": "bucket", "limit": 5, "replaces": ["general"] },
            {
                "name": "login", "domain": "shop", "by": ["user", "path"],
                "when": [{ "key": "path", "prefix": "/login" }],
                "limit": 3, "unit": "Minute", "every": 2, "algorithm": "FixedWindow",
            },
        ]);
        let [bucket, login] = &Rule::all(&json!({ "rules": rules }), 0)[..] else {
            panic!("two rules are enforced");
        };
        assert_eq!(
            bucket.limit,
            json!({ "limit": 5, "seconds": 1, "burst": 5 })
        );
        assert_eq!(
            login.limit,
            json!({ "limit": 3, "seconds": 120, "tolerance": 3 })
        );
        let descriptor = json!({ "path": "/login", "user": "ann" });
        assert_eq!(
            login.check("ann"),
            json!({ "domain": "shop", "descriptor": descriptor })
        );
    }
}

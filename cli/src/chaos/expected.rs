//! `quorate chaos run`: compares the status conditions that an experiment expects with those observed on the resource.

use std::time::Duration;

use anyhow::Context;
use quorate_kind_clients::status::is_ready;
use serde_json::Value;

/// The outcome that an experiment's annotations promise.
#[derive(Debug)]
pub(super) struct Expectations {
    pub conditions: Vec<ExpectedCondition>,
    /// The alerts expected if the fault lasts for the file's duration, separated by commas.
    pub alerts: String,
}

impl Expectations {
    pub fn of(document: &Value) -> anyhow::Result<Self> {
        let annotation = |name: &str| {
            let value =
                &document["metadata"]["annotations"][format!("quorate.dev/expected-{name}")];
            value.as_str().unwrap_or_default()
        };
        Ok(Self {
            conditions: ExpectedCondition::parse_list(annotation("conditions"))?,
            alerts: annotation("alerts").to_owned(),
        })
    }
}

/// A condition, and its status or its reason: `Ready=False`, `Degraded=NoLeader`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ExpectedCondition {
    condition: String,
    status_or_reason: String,
}

impl ExpectedCondition {
    /// Parses a comma-separated list.
    pub fn parse_list(list: &str) -> anyhow::Result<Vec<Self>> {
        let all = list.split(',').map(str::trim);
        let all = all.filter(|text| !text.is_empty()).map(|text| {
            let (condition, word) = text
                .split_once('=')
                .with_context(|| format!("`{text}`: write it as Ready=False"))?;
            Ok(Self {
                condition: condition.to_owned(),
                status_or_reason: word.to_owned(),
            })
        });
        all.collect()
    }

    fn holds(&self, resource: &Value) -> bool {
        let (name, word) = (self.condition.as_str(), self.status_or_reason.as_str());
        let conditions = resource["status"]["conditions"].as_array();
        conditions.into_iter().flatten().any(|condition| {
            condition["type"] == name
                && (condition["status"] == word || condition["reason"] == word)
        })
    }
}

/// Tracks the expected conditions. One that held before the fault must hold throughout, and any other must appear.
#[derive(Debug)]
pub(super) struct ConditionTracker {
    rows: Vec<Row>,
    /// When the resource last became Ready, relative to the start of the fault.
    ready_since: Option<Duration>,
}

#[derive(Debug)]
struct Row {
    expected: ExpectedCondition,
    held_before: bool,
    /// When it was first seen to differ from its state before the fault.
    changed: Option<Duration>,
}

impl ConditionTracker {
    /// Records the state before the fault.
    pub fn new(expected: &[ExpectedCondition], resource: &Value) -> Self {
        let rows = expected.iter().map(|expected| Row {
            held_before: expected.holds(resource),
            expected: expected.clone(),
            changed: None,
        });
        Self {
            rows: rows.collect(),
            ready_since: is_ready(resource).then_some(Duration::ZERO),
        }
    }

    /// Records the resource's state at `at` after the start of the fault.
    pub fn observe(&mut self, at: Duration, resource: &Value) {
        for row in &mut self.rows {
            if row.expected.holds(resource) != row.held_before {
                row.changed.get_or_insert(at);
            }
        }
        self.ready_since = is_ready(resource).then(|| self.ready_since.unwrap_or(at));
    }

    pub fn is_ready(&self) -> bool {
        self.ready_since.is_some()
    }

    /// Whether the resource is Ready and every expected condition has appeared.
    pub fn is_complete(&self) -> bool {
        let mut rows = self.rows.iter();
        self.ready_since.is_some() && rows.all(|row| row.held_before || row.changed.is_some())
    }

    /// Whether every expectation was met.
    pub fn is_as_expected(&self) -> bool {
        let mut rows = self.rows.iter();
        self.is_complete() && rows.all(|row| row.held_before != row.changed.is_some())
    }

    /// The result table with its header. `over` is when the fault ended, relative to its start.
    pub fn table(&self, over: Duration) -> Vec<Vec<String>> {
        let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
        let mut table = vec![["EXPECTED", "SEEN", "AFTER"].map(str::to_owned).to_vec()];
        table.extend(self.rows.iter().map(|row| {
            let seen = match (row.held_before, row.changed) {
                (true, None) => "throughout",
                (true, Some(_)) => "lost",
                (false, None) => "no",
                (false, Some(_)) => "yes",
            };
            let name = format!(
                "{}={}",
                row.expected.condition, row.expected.status_or_reason
            );
            let after = row.changed.map(seconds).unwrap_or_default();
            vec![name, seen.to_owned(), after]
        }));
        let (seen, after) = match self.ready_since {
            None => ("no", String::new()),
            Some(Duration::ZERO) => ("throughout", String::new()),
            Some(since) => {
                let healed = seconds(since.saturating_sub(over));
                let after = format!("{}, {healed} after the fault was over", seconds(since));
                ("yes", after)
            }
        };
        table.push(vec!["Ready again".to_owned(), seen.to_owned(), after]);
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn resource(ready: &str, reason: &str) -> Value {
        let degraded = if ready == "True" { "False" } else { "True" };
        json!({ "status": { "conditions": [
            { "type": "Ready", "status": ready, "reason": reason },
            { "type": "Degraded", "status": degraded, "reason": reason },
        ] } })
    }

    /// The result for a resource that was Ready, became unready for `reason` after 1 s, and recovered after 3 s.
    fn outcome(expected: &str, reason: &str) -> (bool, String) {
        let mut watch = ConditionTracker::new(
            &ExpectedCondition::parse_list(expected).unwrap(),
            &resource("True", "Healthy"),
        );
        watch.observe(Duration::from_secs(1), &resource("False", reason));
        assert!(!watch.is_complete());
        watch.observe(Duration::from_secs(3), &resource("True", "Healthy"));
        watch.observe(Duration::from_secs(4), &resource("True", "Healthy"));
        let table = watch.table(Duration::from_secs(2));
        let lines = table.iter().map(|row| row.join("|"));
        (
            watch.is_as_expected(),
            lines.skip(1).collect::<Vec<_>>().join("\n"),
        )
    }

    #[test]
    fn new_conditions_must_appear_and_existing_ones_must_hold() {
        let again = "Ready again|yes|3.0 s, 1.0 s after the fault was over";
        for (expected, reason, is_good, seen) in [
            ("Degraded=NoLeader", "NoLeader", true, "yes|1.0 s"),
            ("Ready=False", "NoLeader", true, "yes|1.0 s"),
            ("Degraded=NoLeader", "DiskSlow", false, "no|"),
            ("Ready=True", "NoLeader", false, "lost|1.0 s"),
        ] {
            let reported = format!("{expected}|{seen}\n{again}");
            assert_eq!(outcome(expected, reason), (is_good, reported));
        }
        assert_eq!(outcome("", "NoLeader"), (true, again.to_owned()));
        assert!(ExpectedCondition::parse_list("Ready").is_err());
    }

    #[test]
    fn an_unchanged_condition_is_reported_as_held_throughout() {
        let healthy = resource("True", "Healthy");
        let mut watch = ConditionTracker::new(
            &ExpectedCondition::parse_list("Ready=True").unwrap(),
            &healthy,
        );
        watch.observe(Duration::from_secs(1), &healthy);
        assert!(watch.is_as_expected());
        let table = watch.table(Duration::from_secs(1));
        assert_eq!(table[1], ["Ready=True", "throughout", ""]);
        assert_eq!(table[2], ["Ready again", "throughout", ""]);
    }
}

//! The recent drift of one resource's objects. A single edit is only repaired. Repeated edits of
//! one object mean that another controller fights with the operator, which only the user can end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quorate_engine::HostError;

/// Drift is repeated once an object has drifted this often.
const MIN_REPEATS: usize = 3;

/// An object's drift is forgotten after this time without another one.
const QUIET_PERIOD: Duration = Duration::from_mins(5);

/// By the kind and name of the object.
#[derive(Clone, Debug, Default)]
pub(crate) struct DriftHistory(BTreeMap<String, ObjectDrift>);

#[derive(Clone, Debug)]
struct ObjectDrift {
    count: usize,
    last: Instant,
    /// The field managers of the latest edit that had any.
    managers: BTreeSet<String>,
}

impl DriftHistory {
    pub fn record(&mut self, object: String, managers: BTreeSet<String>, now: Instant) {
        self.expire(now);
        let drift = self.0.entry(object).or_insert(ObjectDrift {
            count: 0,
            last: now,
            managers: BTreeSet::new(),
        });
        drift.count += 1;
        drift.last = now;
        if !managers.is_empty() {
            drift.managers = managers;
        }
    }

    /// Fails if any drift is repeated. The message has no count, which would rewrite the status.
    pub fn check(&mut self, now: Instant) -> Result<(), HostError> {
        self.expire(now);
        let repeated = self.0.iter().filter(|(_, it)| it.count >= MIN_REPEATS);
        let causes: Vec<_> = repeated.map(|(object, it)| it.describe(object)).collect();
        if causes.is_empty() {
            return Ok(());
        }
        Err(HostError::RepeatedDrift(format!(
            "{}. The operator undoes each change. Stop that client, or point it at this resource",
            causes.join("; ")
        )))
    }

    fn expire(&mut self, now: Instant) {
        self.0
            .retain(|_, it| now.duration_since(it.last) < QUIET_PERIOD);
    }
}

impl ObjectDrift {
    fn describe(&self, object: &str) -> String {
        if self.managers.is_empty() {
            return format!(
                "another client keeps changing or deleting {object} (the audit log names it)"
            );
        }
        let managers: Vec<_> = self.managers.iter().map(String::as_str).collect();
        // It has no field manager of its own.
        let hint = if managers.contains(&"kube-controller-manager") {
            " (for example for a HorizontalPodAutoscaler)"
        } else {
            ""
        };
        let managers = managers.join(", ");
        format!("the field manager {managers} keeps changing {object}{hint}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_third_drift_of_one_object_is_an_error_until_it_has_stopped() {
        let start = Instant::now();
        let at = |minutes| start + Duration::from_mins(minutes);
        let autoscaler = || BTreeSet::from(["kube-controller-manager".to_owned()]);
        let mut history = DriftHistory::default();
        history.record("Service a".into(), BTreeSet::new(), at(0));
        for minutes in [0, 1, 2] {
            assert_eq!(history.check(at(minutes)), Ok(()));
            history.record("StatefulSet a".into(), autoscaler(), at(minutes));
        }
        let error = history.check(at(6)).unwrap_err().to_string();
        let cause = "the field manager kube-controller-manager keeps changing StatefulSet a";
        assert!(error.starts_with(cause), "{error}");
        assert!(!error.contains("Service"), "{error}");
        assert_eq!(history.check(at(7)), Ok(()));
        history.record("StatefulSet a".into(), autoscaler(), at(8));
        assert_eq!(history.check(at(8)), Ok(()));
    }
}

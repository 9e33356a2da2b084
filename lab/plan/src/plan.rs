//! A plan: the YAML file that describes one run of the lab.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_history::Checker;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::expect::Expect;
use crate::fault::FaultAction;
use crate::nemesis::{FaultSpec, Nemesis};
use crate::target::Target;
use crate::workload::{Workload, WorkloadName};
use crate::yaml;

const MAX_CONCURRENCY: usize = 1000;

/// What to start, how to load it, how to break it and what to check.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Plan {
    /// The system under test.
    pub target: Target,
    /// What the clients do.
    pub workload: Workload,
    /// The number of clients.
    #[serde(default = "count::<10>")]
    pub concurrency: usize,
    /// Operations per second, of all clients together.
    #[serde(default = "default_rate")]
    pub rate: u32,
    /// How long the load runs.
    #[serde(default = "seconds::<30>", with = "crate::duration")]
    pub duration: Duration,
    /// The faults. They take turns.
    #[serde(default)]
    pub nemeses: Vec<Nemesis>,
    /// Empty for the default checkers of the workload.
    #[serde(default)]
    pub checkers: Vec<Checker>,
    /// Determines the schedule and the requests.
    pub seed: Option<u64>,
    /// With fewer successful operations the verdict is `unknown`.
    #[serde(default = "count::<20>")]
    pub min_operations: usize,
    /// How long the target may take to become ready, at the start and after a fault.
    #[serde(default = "seconds::<120>", with = "crate::duration")]
    pub ready_timeout: Duration,
    /// Limits on availability.
    #[serde(default)]
    pub expect: Expect,
}

fn count<const N: usize>() -> usize {
    N
}

fn seconds<const N: u64>() -> Duration {
    Duration::from_secs(N)
}

fn default_rate() -> u32 {
    200
}

impl Plan {
    /// Parses and validates YAML. Each line of an error starts with a field or a position.
    pub fn parse(text: &str) -> Result<Self> {
        let mut document: Value = yaml::parse(text)?;
        ensure!(
            document.is_object(),
            "1:1: a plan is a map with at least `target` and `workload`"
        );
        for (field, key) in [("target", "kind"), ("workload", "type")] {
            // Serde would take a list for the fields in their order.
            ensure!(
                !document[field].is_array(),
                "{field}: must be a name or a map, not a list"
            );
            if let Some(name) = document.get_mut(field).filter(|value| value.is_string()) {
                *name = json!({ key: name.take() });
            }
        }
        stringify_commands(&mut document)?;
        let errors = field_errors(&document);
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        let plan: Self = serde_json::from_value(document)?;
        plan.validate()?;
        Ok(plan)
    }

    /// Checks the ranges of the fields.
    pub fn validate(&self) -> Result<()> {
        ensure!(
            (1..=MAX_CONCURRENCY).contains(&self.concurrency),
            "concurrency: must be from 1 to {MAX_CONCURRENCY}"
        );
        ensure!(self.rate > 0, "rate: must be at least 1");
        ensure!(!self.duration.is_zero(), "duration: must be positive");
        ensure!(self.min_operations > 0, "minOperations: must be at least 1");
        ensure!(
            self.expect
                .min_availability
                .is_none_or(|percent| percent > 1.0 && percent <= 100.0),
            "expect.minAvailability: must be a percentage above 1, such as 99.9"
        );
        ensure!(
            self.expect.max_recovery.is_none() || !self.nemeses.is_empty(),
            "expect.maxRecovery: the plan has no nemeses to recover from"
        );
        let workload = self.workload.name;
        for checker in &self.checkers {
            ensure!(
                applies(checker, workload),
                "checkers: `{checker}` cannot check the workload `{workload}`"
            );
        }
        Ok(())
    }

    /// The faults of all nemeses.
    pub fn faults(&self) -> impl Iterator<Item = &FaultSpec> {
        self.nemeses.iter().flat_map(|nemesis| &nemesis.faults)
    }

    /// The actions of all nemeses, so that a host can refuse them before it starts anything.
    pub fn actions(&self) -> Vec<FaultAction> {
        self.faults().map(|fault| fault.action.clone()).collect()
    }
}

/// The first error of each field, and of each entry of a list. Serde stops at one error, so each
/// is parsed as part of an otherwise valid plan.
fn field_errors(document: &Value) -> Vec<String> {
    let error = |field: &str, value: Value| {
        let mut plan = json!({ "target": { "kind": "" }, "workload": { "type": "set" } });
        plan[field] = value;
        let parsed: Result<Plan, _> = serde_path_to_error::deserialize(plan);
        parsed.err().map(|error| error.to_string())
    };
    let mut errors = Vec::new();
    for (field, value) in document.as_object().into_iter().flatten() {
        match (field.as_str(), value) {
            ("nemeses" | "checkers", Value::Array(entries)) => {
                for (index, entry) in entries.iter().enumerate() {
                    let error = error(field, json!([entry]));
                    errors.extend(error.map(|it| it.replacen("[0]", &format!("[{index}]"), 1)));
                }
            }
            _ => errors.extend(error(field, value.clone())),
        }
    }
    for (field, example) in [("target", "KIND"), ("workload", "register")] {
        if document.get(field).is_none() {
            errors.push(format!(
                "{field}: is missing; add a line such as `{field}: {example}`"
            ));
        }
    }
    errors
}

/// YAML reads `6379` as a number and `{port}` as a map, but arguments and variables are text.
fn stringify_commands(document: &mut Value) -> Result<()> {
    let nodes = document
        .pointer_mut("/target/nodes")
        .and_then(Value::as_array_mut);
    for node in nodes.into_iter().flatten() {
        for field in ["command", "env"] {
            let words: Vec<&mut Value> = match node.get_mut(field) {
                Some(Value::Array(arguments)) => arguments.iter_mut().collect(),
                Some(Value::Object(variables)) => variables.values_mut().collect(),
                _ => continue,
            };
            for word in words {
                if word.is_i64() {
                    *word = word.to_string().into();
                }
                ensure!(
                    word.is_string(),
                    "target.nodes: YAML reads a word of `{field}` as {word}; put it in quotes"
                );
            }
        }
    }
    Ok(())
}

/// Whether a checker knows the operations of a workload.
fn applies(checker: &Checker, workload: WorkloadName) -> bool {
    use WorkloadName::{
        Bank, Counter, Crdt, Jobs, ListAppend, Lock, Log, Mixed, Queue, Rate, Register, Set,
    };
    match checker {
        Checker::Linearizable => workload == Register,
        Checker::Sequential
        | Checker::Causal
        | Checker::Session
        | Checker::ReadYourWrites
        | Checker::MonotonicReads => matches!(workload, Register | Set),
        Checker::ReadCommitted
        | Checker::SnapshotIsolation
        | Checker::Serializable
        | Checker::StrictSerializable => workload == ListAppend,
        Checker::Counter | Checker::EventualCounter => workload == Counter,
        Checker::MixedLevels => workload == Mixed,
        Checker::Set => workload == Set,
        Checker::Bank => workload == Bank,
        Checker::Lock => workload == Lock,
        Checker::Watch => workload == WorkloadName::Watch,
        Checker::Crdt => workload == Crdt,
        Checker::Log => workload == Log,
        Checker::Queue => workload == Queue,
        Checker::Jobs => workload == Jobs,
        Checker::Rate => workload == Rate,
        Checker::Pipeline => workload == WorkloadName::Pipeline,
        Checker::Convergence | Checker::Command(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_takes_integers_but_no_unquoted_placeholder() {
        let plan = "workload: set\ntarget: {protocol: redis, nodes: [{name: a, port: 1, command: [b, 2]}]}";
        Plan::parse(plan).unwrap();
        let error = Plan::parse(&plan.replace('2', "{port}")).unwrap_err();
        assert!(error.to_string().contains("in quotes"), "{error}");
    }

    #[test]
    fn likely_mistakes_are_refused() {
        for (fields, cause) in [
            ("checkers: [bank]", "cannot check the workload `register`"),
            ("expect: {minAvailability: 0.99}", "percentage"),
            ("rate: 1, rate: 2", "duplicate"),
        ] {
            let plan = Plan::parse(&format!("{{target: Any, workload: register, {fields}}}"));
            let error = plan.unwrap_err().to_string();
            assert!(
                error.contains(cause) && !error.contains("Policy"),
                "{error}"
            );
        }
    }
}

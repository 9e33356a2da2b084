//! The spec of a workflow: a DAG of tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::dependency::Predecessor;
use super::job::{JobSpec, check_name, is_default};
use super::task::{TaskSpec, parse_field};
use super::webhook::WebhookSpec;
use crate::error::{Error, Result, require};

/// The most jobs in a workflow, after fan-out.
pub(crate) const MAX_WORKFLOW_JOBS: usize = 50_000;
const MAX_PARAMETER_BYTES: usize = 16 << 10;
const MAX_DEFAULTS_BYTES: usize = 32 << 10;

/// Values by parameter name.
pub(crate) type Parameters = BTreeMap<String, String>;

/// A new workflow, or tasks to add to a running one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WorkflowSpec {
    /// A name for display.
    #[serde(default)]
    pub name: String,
    /// The tasks, in any order.
    #[serde(deserialize_with = "read_tasks")]
    pub tasks: Vec<TaskSpec>,
    /// Values that each task gets as `QUORATE_PARAM_NAME`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub parameters: BTreeMap<String, String>,
    /// Job fields for the tasks that do not set them. Maps are merged key by key.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schema(value_type = JobSpec)]
    pub defaults: Map<String, Value>,
    /// The most jobs that are pending or running at once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub parallelism: Option<usize>,
    /// The webhooks to call when the workflow has finished.
    #[serde(default, skip_serializing_if = "is_default")]
    pub webhooks: Vec<WebhookSpec>,
    /// Earlier jobs and workflows that must finish before any task starts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub after: Vec<Predecessor>,
}

/// Stops at the limit, because a task takes a hundred times the memory of its shortest text.
fn read_tasks<'de, D: Deserializer<'de>>(input: D) -> std::result::Result<Vec<TaskSpec>, D::Error> {
    struct Tasks;

    impl<'de> Visitor<'de> for Tasks {
        type Value = Vec<TaskSpec>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a sequence")
        }

        fn visit_seq<A: SeqAccess<'de>>(
            self,
            mut items: A,
        ) -> std::result::Result<Self::Value, A::Error> {
            let mut tasks = Vec::new();
            while let Some(task) = items.next_element()? {
                if tasks.len() == MAX_WORKFLOW_JOBS {
                    let message = format!("a workflow may have {MAX_WORKFLOW_JOBS} jobs");
                    return Err(de::Error::custom(message));
                }
                tasks.push(task);
            }
            Ok(tasks)
        }
    }

    input.deserialize_seq(Tasks)
}

/// The variable in which jobs get a parameter.
pub(crate) fn parameter_variable(name: &str) -> String {
    format!(
        "QUORATE_PARAM_{}",
        name.to_ascii_uppercase().replace(['-', '.'], "_")
    )
}

pub(crate) fn check_parameters(field: &str, parameters: &Parameters) -> Result<()> {
    let (mut variables, mut bytes) = (BTreeSet::new(), 0);
    for (name, value) in parameters {
        let (path, variable) = (format!("{field}[{name:?}]"), parameter_variable(name));
        check_name(&path, name)?;
        require(!value.contains('\0'), &path, "must not contain NUL")?;
        require(
            variables.insert(variable.clone()),
            field,
            format_args!("two parameters would both set {variable}: rename one"),
        )?;
        bytes += variable.len() + value.len();
    }
    require(
        bytes <= MAX_PARAMETER_BYTES,
        field,
        format_args!("may have {MAX_PARAMETER_BYTES} bytes in all; send more as an input file"),
    )
}

impl WorkflowSpec {
    /// The bytes of the parameters and defaults, which count against the tenant's limit.
    pub(crate) fn settings_size(&self) -> usize {
        let parameters = self
            .parameters
            .iter()
            .map(|(name, value)| name.len() + value.len());
        let defaults = self.defaults.values().map(|value| value.to_string().len());
        parameters.chain(defaults).sum()
    }

    fn check_settings(&self) -> Result<()> {
        check_parameters("parameters", &self.parameters)?;
        require(
            self.parallelism != Some(0),
            "parallelism",
            "must be at least 1",
        )?;
        let defaults = Value::from(self.defaults.clone());
        require(
            defaults.to_string().len() <= MAX_DEFAULTS_BYTES,
            "defaults",
            format_args!("may have at most {MAX_DEFAULTS_BYTES} bytes as JSON"),
        )?;
        let job: JobSpec = parse_field("defaults", &defaults)?;
        require(
            job.after.is_empty(),
            "defaults.after",
            "set it on the workflow instead",
        )?;
        require(
            job.name.is_empty(),
            "defaults.name",
            "each task needs its own name",
        )
    }

    /// Checks the graph. `exists` says whether the workflow already has a task.
    pub(crate) fn check(&self, exists: impl Fn(&str) -> bool) -> Result<()> {
        if !self.name.is_empty() {
            check_name("name", &self.name)?;
        }
        self.check_settings()?;
        require(!self.tasks.is_empty(), "tasks", "must not be empty")?;
        let mut tasks = BTreeMap::new();
        for (index, task) in self.tasks.iter().enumerate() {
            let (name, field) = (task.job.name.as_str(), format!("tasks[{index}].name"));
            check_name(&field, name)?;
            require(
                tasks.insert(name, task).is_none(),
                &field,
                format_args!("there is another task {name}"),
            )?;
        }
        for (name, task) in &tasks {
            task.check(|name| tasks.contains_key(name) || exists(name))
                .map_err(|error| error.within(&format!("tasks[{name}]")))?;
        }
        find_cycle(&tasks).map_or(Ok(()), |cycle| {
            Err(Error::invalid(
                "tasks",
                format!("the dependencies form a cycle: {}", cycle.join(" -> ")),
            ))
        })
    }
}

/// A depth-first search without recursion, because a chain may have thousands of tasks.
fn find_cycle<'a>(tasks: &BTreeMap<&'a str, &'a TaskSpec>) -> Option<Vec<&'a str>> {
    let mut is_on_path = BTreeMap::new();
    for (&root, task) in tasks {
        is_on_path.insert(root, true);
        let mut path = vec![(root, task.depends_on.iter())];
        while let Some((name, dependencies)) = path.last_mut() {
            let Some(next) = dependencies.next().map(String::as_str) else {
                is_on_path.insert(*name, false);
                path.pop();
                continue;
            };
            match (is_on_path.get(next), tasks.get(next)) {
                (Some(true), _) => {
                    return Some(
                        path.iter()
                            .map(|(name, _)| *name)
                            .skip_while(|name| *name != next)
                            .chain([next])
                            .collect(),
                    );
                }
                (None, Some(task)) => {
                    is_on_path.insert(next, true);
                    path.push((next, task.depends_on.iter()));
                }
                _ => {}
            }
        }
    }
    None
}

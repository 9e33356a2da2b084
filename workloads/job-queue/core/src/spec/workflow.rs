//! The spec of a workflow: a DAG of tasks.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::job::{JobSpec, MAX_OUTPUT_BYTES, check_name};
use crate::error::{Error, Result, require};

/// The most jobs in a workflow, after fan-out.
pub(crate) const MAX_WORKFLOW_JOBS: usize = 10_000;
const MAX_DEPENDENCIES: usize = 256;

/// A new workflow, or tasks to add to a running one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WorkflowSpec {
    /// A name for display.
    #[serde(default)]
    pub name: String,
    /// The tasks, in any order.
    pub tasks: Vec<TaskSpec>,
}

/// When a task runs, once its dependencies have finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Condition {
    /// If all of them succeeded.
    #[default]
    Succeeded,
    /// If one of them failed, or did not run because of a failure.
    Failed,
    /// In any case.
    Always,
}

/// The fields of a job, and its place in the DAG.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", try_from = "Map<String, Value>")]
pub struct TaskSpec {
    /// Its name is the task's name.
    #[serde(flatten)]
    pub job: JobSpec,
    /// The tasks that must finish first. It includes `items_from`.
    pub depends_on: BTreeSet<String>,
    /// The condition on their outcomes.
    pub when: Condition,
    /// Fan-out: one job for each item.
    pub items: Option<Vec<String>>,
    /// Fan-out: one job for each line of this task's output.
    pub items_from: Option<String>,
}

/// `#[serde(flatten)]` would accept unknown fields.
impl TryFrom<Map<String, Value>> for TaskSpec {
    type Error = String;

    fn try_from(mut fields: Map<String, Value>) -> std::result::Result<Self, String> {
        fn take<T: DeserializeOwned + Default>(
            fields: &mut Map<String, Value>,
            name: &str,
        ) -> std::result::Result<T, String> {
            fields.remove(name).map_or_else(
                || Ok(T::default()),
                |value| serde_json::from_value(value).map_err(|error| format!("{name}: {error}")),
            )
        }
        let items: Option<Vec<Value>> = take(&mut fields, "items")?;
        if items.iter().flatten().any(Value::is_f64) {
            return Err(
                "items: put numbers such as 3.10 or 007 in quotes, so that they keep their form"
                    .into(),
            );
        }
        let text = |item: Value| {
            item.as_str()
                .map_or_else(|| item.to_string(), str::to_owned)
        };
        let mut task = Self {
            depends_on: take(&mut fields, "dependsOn")?,
            when: take(&mut fields, "when")?,
            items: items.map(|items| items.into_iter().map(text).collect()),
            items_from: take(&mut fields, "itemsFrom")?,
            job: serde_path_to_error::deserialize(Value::Object(fields))
                .map_err(|error| error.to_string())?,
        };
        task.depends_on.extend(task.items_from.clone());
        Ok(task)
    }
}

impl ToSchema for TaskSpec {}

/// A derived schema would be an `allOf` with that of a job, which refuses the task's own fields.
impl PartialSchema for TaskSpec {
    fn schema() -> RefOr<Schema> {
        let RefOr::T(Schema::Object(mut task)) = JobSpec::schema() else {
            unreachable!("the schema of a struct is an object");
        };
        task.description = Some("A job, and its place in the workflow.".into());
        task.required.push("name".into());
        task.properties.extend([
            ("dependsOn".into(), Vec::<String>::schema()),
            ("when".into(), Condition::schema()),
            ("items".into(), Vec::<String>::schema()),
            ("itemsFrom".into(), String::schema()),
        ]);
        task.into()
    }
}

/// The variable in which a task's dependents get its output.
pub(crate) fn input_variable(task: &str) -> String {
    format!(
        "QUORATE_INPUT_{}",
        task.to_ascii_uppercase().replace(['-', '.'], "_")
    )
}

impl TaskSpec {
    pub(crate) fn job_count(&self) -> usize {
        self.items.as_ref().map_or(1, Vec::len)
    }

    fn check(&self, exists: impl Fn(&str) -> bool) -> Result<()> {
        require(
            self.depends_on.len() <= MAX_DEPENDENCIES,
            "dependsOn",
            format_args!(
                "may list at most {MAX_DEPENDENCIES} tasks; use items for a wider fan-out"
            ),
        )?;
        let mut variables = BTreeSet::new();
        for name in &self.depends_on {
            require(
                exists(name),
                "dependsOn",
                format_args!("there is no task {name:?}"),
            )?;
            let variable = input_variable(name);
            require(
                variables.insert(variable.clone()),
                "dependsOn",
                format_args!("two dependencies would both set {variable}: rename one"),
            )?;
        }
        require(
            self.when == Condition::Succeeded || !self.depends_on.is_empty(),
            "when",
            "needs dependsOn",
        )?;
        require(
            self.items.is_none() || self.items_from.is_none(),
            "items",
            "cannot be combined with itemsFrom",
        )?;
        require(self.job_count() > 0, "items", "must not be empty")?;
        let are_valid = self
            .items
            .iter()
            .flatten()
            .all(|item| item.len() <= MAX_OUTPUT_BYTES && !item.contains('\0'));
        require(
            are_valid,
            "items",
            format_args!("an item may have at most {MAX_OUTPUT_BYTES} bytes, and no NUL"),
        )
    }
}

impl WorkflowSpec {
    /// Checks the graph. `exists` says whether the workflow already has a task.
    pub(crate) fn check(&self, exists: impl Fn(&str) -> bool) -> Result<()> {
        if !self.name.is_empty() {
            check_name("name", &self.name)?;
        }
        require(!self.tasks.is_empty(), "tasks", "must not be empty")?;
        let mut tasks = BTreeMap::new();
        for (index, task) in self.tasks.iter().enumerate() {
            let (name, field) = (task.job.name.as_str(), format!("tasks[{index}].name"));
            check_name(&field, name)?;
            require(
                tasks.insert(name, task).is_none() && !exists(name),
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

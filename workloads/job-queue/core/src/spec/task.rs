//! The spec of a workflow's task.

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::dependency::{Condition, MAX_DEPENDENCIES};
use super::job::{JobSpec, MAX_OUTPUT_BYTES, is_default};
use crate::error::{Error, Result, require};

/// The fields of a job, and its place in the DAG.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", try_from = "Map<String, Value>")]
pub struct TaskSpec {
    /// Its name is the task's name.
    #[serde(flatten)]
    pub job: JobSpec,
    /// The tasks that must finish first. It includes `items_from` and `follows`.
    pub depends_on: BTreeSet<String>,
    /// The condition on their outcomes.
    pub when: Condition,
    /// Fan-out: one job for each item.
    pub items: Option<Vec<String>>,
    /// Fan-out: one job for each line of this task's output, or each element if it is a JSON array.
    pub items_from: Option<String>,
    /// Fan-out: one job for each item of this task. Each waits only for its own item.
    #[serde(skip_serializing_if = "is_default")]
    pub follows: Option<String>,
    /// The most items that are pending or running at once.
    #[serde(skip_serializing_if = "is_default")]
    pub parallelism: Option<usize>,
    /// How many items may fail while the task still succeeds.
    #[serde(skip_serializing_if = "is_default")]
    pub tolerated_failures: usize,
    /// Whether the remaining items are cancelled once more have failed than are tolerated.
    #[serde(skip_serializing_if = "is_default")]
    pub fail_fast: bool,
    /// Whether the workflow continues if the task fails.
    #[serde(skip_serializing_if = "is_default")]
    pub allow_failure: bool,
    /// The job's fields as written, because an explicit `retries: 0` overrides a default.
    #[serde(skip)]
    written: Map<String, Value>,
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
            follows: take(&mut fields, "follows")?,
            fail_fast: take(&mut fields, "failFast")?,
            parallelism: take(&mut fields, "parallelism")?,
            tolerated_failures: take(&mut fields, "toleratedFailures")?,
            allow_failure: take(&mut fields, "allowFailure")?,
            written: fields.clone(),
            job: serde_path_to_error::deserialize(Value::Object(fields))
                .map_err(|error| error.to_string())?,
        };
        task.depends_on.extend(task.items_from.clone());
        task.depends_on.extend(task.follows.clone());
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
        task.properties.remove("after");
        task.properties.extend([
            ("dependsOn".into(), Vec::<String>::schema()),
            ("when".into(), Condition::schema()),
            ("items".into(), Vec::<String>::schema()),
            ("itemsFrom".into(), String::schema()),
            ("follows".into(), String::schema()),
            ("failFast".into(), bool::schema()),
            ("parallelism".into(), usize::schema()),
            ("toleratedFailures".into(), usize::schema()),
            ("allowFailure".into(), bool::schema()),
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

/// Puts the fields of a job over defaults. Maps such as `env` are merged key by key.
pub(crate) fn overlay(
    defaults: &Map<String, Value>,
    fields: &Map<String, Value>,
) -> Map<String, Value> {
    let mut merged = defaults.clone();
    for (name, value) in fields.clone() {
        match (merged.entry(name).or_insert(Value::Null), value) {
            (Value::Object(default), Value::Object(entries)) => default.extend(entries),
            (default, value) => *default = value,
        }
    }
    merged
}

/// Parses the value of `field`. The error has the path within it.
pub(super) fn parse_field<T: DeserializeOwned>(field: &str, value: &Value) -> Result<T> {
    serde_path_to_error::deserialize(value).map_err(|error| {
        let path = format!("{field}.{}", error.path());
        Error::invalid(path.trim_end_matches('.'), error.inner().to_string())
    })
}

impl TaskSpec {
    pub(crate) fn job_with_defaults(&self, defaults: &Map<String, Value>) -> Result<JobSpec> {
        if defaults.is_empty() {
            return Ok(self.job.clone());
        }
        parse_field("defaults", &overlay(defaults, &self.written).into())
    }

    pub(crate) fn is_fan_out(&self) -> bool {
        self.items.is_some() || self.items_from.is_some() || self.follows.is_some()
    }

    fn check_fan_out_limits(&self) -> Result<()> {
        let is_fan_out = self.is_fan_out();
        require(
            is_fan_out || !self.fail_fast,
            "failFast",
            "needs items, itemsFrom or follows",
        )?;
        require(
            !(self.fail_fast && self.allow_failure),
            "failFast",
            "cannot be combined with allowFailure, because a cancelled item fails the workflow",
        )?;
        require(
            self.parallelism != Some(0),
            "parallelism",
            "must be at least 1",
        )?;
        require(
            is_fan_out || self.parallelism.is_none(),
            "parallelism",
            "needs items, itemsFrom or follows",
        )?;
        require(
            is_fan_out || self.tolerated_failures == 0,
            "toleratedFailures",
            "needs items, itemsFrom or follows; use allowFailure for a single job",
        )
    }

    pub(crate) fn job_count(&self) -> usize {
        self.items.as_ref().map_or(1, Vec::len)
    }

    pub(super) fn check(&self, exists: impl Fn(&str) -> bool) -> Result<()> {
        self.check_fan_out_limits()?;
        require(
            self.job.after.is_empty(),
            "after",
            "set it on the workflow; a task has dependsOn",
        )?;
        if let Some(name) = &self.follows {
            require(
                exists(name),
                "follows",
                format_args!("there is no task {name:?}"),
            )?;
            require(
                self.items.is_none() && self.items_from.is_none(),
                "follows",
                format_args!("takes the items of {name}; remove items and itemsFrom"),
            )?;
        }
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

//! What a task gets from its workflow: parameters, its item, and its dependencies' text outputs.

use super::State;
use super::jobs::MAX_TENANT_BYTES;
use super::task_release::task_of;
use crate::job::{Job, JobState, WorkflowId};
use crate::spec::{MAX_OUTPUT_BYTES, input_variable, parameter_variable};

/// The limit on the outputs in a task's environment. Linux allows 128 KiB in a variable.
const MAX_INPUT_BYTES: usize = 64 << 10;
/// The limit on the output of a task that lists items.
const MAX_LIST_BYTES: usize = 2 << 20;

/// The output of a dependency.
pub(super) struct TextInput<'a> {
    pub task: &'a str,
    /// If not, the job gets it only as a file.
    pub is_in_environment: bool,
}

/// Whether the command names the variable with the output of `task`.
fn names_input(job: &Job, task: &str) -> bool {
    let variable = input_variable(task);
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let mut words = job
        .spec
        .command
        .iter()
        .flat_map(|it| it.split(is_separator));
    words.any(|word| word == variable)
}

impl State {
    /// The outputs of a task's successful jobs, in item order.
    pub(super) fn job_outputs(&self, id: WorkflowId, name: &str) -> impl Iterator<Item = &str> {
        let jobs = self.graphs[&id].tasks[name].jobs_with_output.iter();
        jobs.map(|job| self.job(*job).output.as_str())
    }

    /// The outputs of a task's successful jobs, one after another on separate lines.
    pub(super) fn task_output(&self, id: WorkflowId, name: &str) -> String {
        Vec::from_iter(self.job_outputs(id, name)).join("\n")
    }

    /// The output of the job's own item, if it follows this task.
    fn item_output(&self, job: &Job, name: &str) -> Option<&str> {
        let item = self.followed_item(job).filter(|it| it.spec.name == name)?;
        Some(if item.state == JobState::Succeeded {
            item.output.as_str()
        } else {
            ""
        })
    }

    /// The output of a dependency, as this job gets it.
    pub(super) fn input_text(&self, job: &Job, name: &str) -> String {
        match self.item_output(job, name) {
            Some(output) => output.to_owned(),
            None => self.task_output(task_of(job).workflow, name),
        }
    }

    /// The limit on a job's text output. The jobs of a task that lists items share a larger one.
    pub(super) fn max_output_bytes(&self, job: &Job) -> usize {
        let Some(task) = &job.task else {
            return MAX_OUTPUT_BYTES;
        };
        let index = &self.graphs[&task.workflow].tasks[&job.spec.name];
        let tenant = &self.tenants[&job.tenant];
        let has_room = tenant.size.bytes - tenant.history_size.bytes <= MAX_TENANT_BYTES;
        if index.lists_items && has_room {
            MAX_OUTPUT_BYTES.max(MAX_LIST_BYTES / index.jobs.len())
        } else {
            MAX_OUTPUT_BYTES
        }
    }

    /// The position of a job's item, from 0.
    pub(super) fn item_index(&self, job: &Job) -> Option<u64> {
        let task = job.task.as_ref().filter(|task| task.item.is_some())?;
        Some(self.graphs[&task.workflow].tasks[&job.spec.name].position(job.id))
    }

    /// The outputs that a job gets. Those that its command names go into the environment first,
    /// and then the shortest.
    pub(super) fn text_inputs<'a>(&self, job: &'a Job) -> Vec<TextInput<'a>> {
        let Some(task) = &job.task else {
            return Vec::new();
        };
        let tasks = &self.graphs[&task.workflow].tasks;
        // Sending a long list to each of its items would have quadratic cost.
        let long_list = task.items_from.as_ref().filter(|name| {
            let source = &tasks[*name];
            let short = MAX_INPUT_BYTES.min(source.jobs.len() * (MAX_OUTPUT_BYTES + 1));
            source.output_bytes > short && !names_input(job, name)
        });
        let names = task.depends_on.iter().filter(|it| Some(*it) != long_list);
        let size = |name: &str| {
            self.item_output(job, name)
                .map_or(tasks[name].output_bytes, str::len)
        };
        let mut inputs: Vec<_> = names.map(|name| (name, size(name))).collect();
        if inputs.iter().map(|(_, bytes)| bytes).sum::<usize>() > MAX_INPUT_BYTES {
            inputs.sort_by_cached_key(|(name, bytes)| (!names_input(job, name), *bytes));
        }
        let mut total = 0;
        let inputs = inputs.into_iter().map(|(task, bytes)| {
            total += bytes;
            TextInput {
                task,
                is_in_environment: total <= MAX_INPUT_BYTES,
            }
        });
        inputs.collect()
    }

    /// Fails if the job would mistake a missing variable for an empty output.
    pub(super) fn check_text_inputs(&self, job: &Job) -> Result<(), String> {
        let inputs = self.text_inputs(job);
        let Some(TextInput { task, .. }) = inputs.iter().find(|it| !it.is_in_environment) else {
            return Ok(());
        };
        let cause = format!("the outputs of its dependencies exceed {MAX_INPUT_BYTES} bytes");
        if !names_input(job, task) {
            return Ok(());
        }
        let is_own_list = job
            .task
            .as_ref()
            .is_some_and(|it| it.items_from.as_deref() == Some(*task));
        let instead = if is_own_list {
            "$QUORATE_ITEM".into()
        } else {
            format!("the file $QUORATE_INPUTS_DIR/{task}")
        };
        Err(format!(
            "{cause}: read {instead} instead of ${}",
            input_variable(task)
        ))
    }

    /// The variables of a job in a workflow.
    pub(super) fn task_environment(&self, job: &Job) -> Vec<(String, String)> {
        let Some(task) = &job.task else {
            return Vec::new();
        };
        let mut env = vec![("QUORATE_WORKFLOW_ID".into(), task.workflow.to_string())];
        if let Some((item, index)) = task.item.clone().zip(self.item_index(job)) {
            env.push(("QUORATE_ITEM".into(), item));
            env.push(("QUORATE_ITEM_INDEX".into(), index.to_string()));
        }
        for (name, value) in &self.rows.workflows[&task.workflow].parameters {
            env.push((parameter_variable(name), value.clone()));
        }
        for input in self.text_inputs(job) {
            if input.is_in_environment {
                let output = self.input_text(job, input.task);
                env.push((input_variable(input.task), output));
            }
        }
        env
    }
}

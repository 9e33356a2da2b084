//! Resolves the ID and the `--task` of `logs` and `download` to jobs.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use quorate_job_queue_formats::files::AttemptFiles;
use quorate_kind_clients::job_queue::client::is_workflow;
use quorate_kind_clients::job_queue::show::{cell, list};
use serde::Deserialize;
use serde_json::Value;

use super::args::JobSelection;

/// A job that the arguments select.
pub(super) struct SelectedJob {
    pub id: u64,
    /// Its task's name, if the whole workflow is selected.
    pub folder: PathBuf,
    /// Its position in its task, if it was selected through the workflow.
    pub index: Option<usize>,
}

impl JobSelection {
    /// The selected jobs of a job's or a workflow's document.
    pub fn jobs(&self, document: &Value) -> Result<Vec<SelectedJob>> {
        let id = self.id;
        if !is_workflow(document) {
            ensure!(
                self.task.is_none(),
                "--task needs a workflow, and {id} is a job"
            );
            for (flag, value, range) in [
                (
                    "attempt",
                    self.attempt,
                    1..document["attempt"].as_u64().unwrap_or(0) + 1,
                ),
                (
                    "rank",
                    self.rank,
                    0..document["replicas"].as_u64().unwrap_or(1),
                ),
            ] {
                if let Some(value) = value {
                    ensure!(
                        range.contains(&value.into()),
                        "job {id} has no {flag} {value}"
                    );
                }
            }
            return Ok(vec![SelectedJob {
                id,
                folder: PathBuf::new(),
                index: None,
            }]);
        }
        let mut jobs = Vec::new();
        for task in list(&document["tasks"]) {
            let folder = match &self.task {
                Some(name) if task["name"] == *name => PathBuf::new(),
                Some(_) => continue,
                None => cell(&task["name"]).into(),
            };
            let ids = list(&task["jobs"]).iter().filter_map(Value::as_u64);
            jobs.extend(ids.enumerate().map(|(index, id)| SelectedJob {
                id,
                folder: folder.clone(),
                index: Some(index),
            }));
        }
        ensure!(
            !jobs.is_empty(),
            "workflow {id} has no such task; `{} jobs get {id}` lists its tasks",
            crate::invocation::command()
        );
        Ok(jobs)
    }

    /// `--attempt`, or else the job's latest.
    pub fn attempt_of(&self, job: &Value) -> u32 {
        self.attempt
            .unwrap_or(job["attempt"].as_u64().unwrap_or(0) as u32)
    }
}

/// What a job's attempts have stored, by attempt and rank.
pub(super) fn stored_files(job: &Value) -> Result<Vec<AttemptFiles>> {
    let files: Result<Vec<_>, _> = list(&job["files"])
        .iter()
        .map(AttemptFiles::deserialize)
        .collect();
    let mut files = files.context("cannot read the job's list of files")?;
    files.sort_by_key(|it| (it.attempt, it.rank));
    Ok(files)
}

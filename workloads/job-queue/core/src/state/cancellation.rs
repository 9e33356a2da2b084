//! Cancels a set of jobs and workflows in one batch.
//!
//! Successors are released, and jobs are placed, only between requests. So no member of the set
//! starts because another one has ended, whatever their order. A workflow continues once for all
//! of its cancelled tasks, because each time can visit all of its tasks.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::State;
use crate::api::{Caller, MAX_CANCELLED_IDS, Request, Verb};
use crate::error::{Error, Result, require};

/// A document takes over 10 KiB of memory, so the items of a larger set have only [`BRIEF_FIELDS`].
const MAX_DOCUMENTS: usize = 1000;
const BRIEF_FIELDS: [&str; 4] = ["id", "state", "stopping", "exitCode"];

fn brief(document: &Value) -> Value {
    let field = |name| Some((name, document.get(name).filter(|it| !it.is_null())?.clone()));
    // Clients recognise a workflow by this field.
    let tasks = document.get("tasks").map(|_| ("tasks", json!([])));
    BRIEF_FIELDS
        .into_iter()
        .filter_map(field)
        .chain(tasks)
        .collect()
}

impl State {
    pub(super) fn cancel_ids(&mut self, caller: &Caller, mut ids: Vec<u64>) -> Result<Value> {
        require(
            ids.len() <= MAX_CANCELLED_IDS,
            "ids",
            format_args!("may have at most {MAX_CANCELLED_IDS} entries"),
        )?;
        let mut seen = BTreeSet::new();
        ids.retain(|id| seen.insert(*id));
        Ok(self.cancel_all(caller, ids))
    }

    /// An ID that cannot be cancelled is reported, and does not stop the others.
    pub(super) fn cancel_all(&mut self, caller: &Caller, ids: Vec<u64>) -> Value {
        let mut items = Vec::new();
        let mut errors = Vec::new();
        let is_brief = ids.len() > MAX_DOCUMENTS;
        for id in ids {
            match self.cancel(caller, id) {
                Ok(document) if is_brief => items.push(brief(&document)),
                Ok(document) => items.push(document),
                Err(error) => errors.push(json!({ "id": id, "message": error.to_string() })),
            }
        }
        self.advance_after_cancelled_tasks();
        // `json!` would copy both lists.
        Value::from_iter([("items", items), ("errors", errors)])
    }

    fn advance_after_cancelled_tasks(&mut self) {
        for (workflow, jobs) in self.cancelled_tasks.take().into_iter().flatten() {
            self.advance_after(workflow, jobs);
        }
    }

    fn cancel(&mut self, caller: &Caller, id: u64) -> Result<Value> {
        let is_workflow = self.rows.workflows.contains_key(&id)
            || !self.rows.jobs.contains_key(&id) && self.archived_workflow(id).is_some();
        let request = if is_workflow {
            // The response shows its state.
            self.advance_after_cancelled_tasks();
            Request::ChangeWorkflow(id, Verb::Cancel)
        } else {
            self.cancelled_tasks.get_or_insert_default();
            Request::ChangeJob(id, Verb::Cancel)
        };
        self.handle(caller, request).map_err(|error| match error {
            // The noun would reveal what another tenant has under this ID.
            Error::NotFound(_) => Error::NotFound(format!("job or workflow {id}")),
            other => other,
        })
    }
}

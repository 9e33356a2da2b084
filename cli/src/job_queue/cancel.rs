//! `quorate jobs cancel` for a set of jobs and workflows.
//!
//! Cancelling a job releases those that wait for it with `always`. So the set is cancelled in one
//! commit, or else in an order in which each job is cancelled before the one that it waits for.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use anyhow::{Context, Result};
use quorate_kind_clients::job_queue::client::{Client, is_missing_route, path_of};
use quorate_net_client::http::{escape, status_of};
use serde::Deserialize;
use serde_json::{Value, json};

/// The outcome for each ID.
#[derive(Default, Deserialize)]
pub(super) struct Cancelled {
    pub items: Vec<Value>,
    pub errors: Vec<Failure>,
}

/// An ID that does not exist, or whose state does not allow a cancellation.
#[derive(Deserialize)]
pub(super) struct Failure {
    pub id: u64,
    pub message: String,
}

pub(super) async fn backfill(client: &Client, cron: &str) -> Result<Cancelled> {
    let path = format!("crons/{}/backfill/cancel", escape(cron));
    let response = client.post(&path, &Value::Null).await.map_err(|error| {
        if is_missing_route(&error) || status_of(&error) == Some(400) {
            error.context(
                "cannot cancel the backfill by name; `jobs cancel` also takes its runs' IDs",
            )
        } else {
            error
        }
    })?;
    Ok(serde_json::from_value(response)?)
}

pub(super) async fn all(client: &Client, ids: &[u64]) -> Result<Cancelled> {
    match client.post("cancel", &json!({ "ids": ids })).await {
        Err(error) if is_missing_route(&error) => one_by_one(client, ids).await,
        response => Ok(serde_json::from_value(response?)?),
    }
}

/// For schedulers of release 0.5.0 and earlier.
async fn one_by_one(client: &Client, ids: &[u64]) -> Result<Cancelled> {
    let mut result = Cancelled::default();
    let mut documents = Vec::new();
    for &id in BTreeSet::from_iter(ids) {
        match client.try_find(id).await? {
            Some(document) => documents.push((id, document)),
            None => result.errors.push(Failure {
                id,
                message: format!("job or workflow {id} does not exist"),
            }),
        }
    }
    sort_successors_first(&mut documents);
    for (id, document) in documents {
        let path = format!("{}/cancel", path_of(&document));
        match client.post(&path, &Value::Null).await {
            Ok(document) => result.items.push(document),
            Err(error) if matches!(status_of(&error), Some(404 | 409)) => {
                let message = format!("{error:#}");
                result.errors.push(Failure { id, message });
            }
            // It may still be waiting, and the next cancellation would then start it.
            Err(error) => {
                return Err(error).with_context(|| {
                    let count = result.items.len();
                    format!("stopped at {id}, after {count} were cancelled; repeat the command")
                });
            }
        }
    }
    Ok(result)
}

/// `after` names only lower IDs. A task can also depend on a higher one, but the cancellation of a
/// waiting task takes effect only after its own dependencies.
fn sort_successors_first(documents: &mut [(u64, Value)]) {
    documents.sort_by_key(|(id, document)| (document["state"] != "Waiting", Reverse(*id)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_jobs_are_cancelled_first_and_newest_first() {
        let states = ["Running", "Waiting", "Waiting", "Pending"];
        let mut documents = Vec::from_iter((1..).zip(states.map(|it| json!({ "state": it }))));
        sort_successors_first(&mut documents);
        assert_eq!(
            Vec::from_iter(documents.iter().map(|it| it.0)),
            [3, 2, 4, 1]
        );
    }
}

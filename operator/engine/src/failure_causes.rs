//! Turns the failures of a resource's operations into causes for its conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_plan::{Health, Rank, ReasonMessage};
use serde_json::Value;

use crate::failures::{Failure, Failures};

/// How many failures a condition quotes, and how much of each.
const MAX_QUOTED: usize = 3;
const MAX_QUOTE_BYTES: usize = 2048;

/// The conditions in a resource's stored status.
pub(crate) fn stored_conditions(resource: &Value) -> Vec<Condition> {
    serde_json::from_value(resource["status"]["conditions"].clone()).unwrap_or_default()
}

pub(crate) fn add(failures: &Failures, health: &mut Health) {
    let reported = failures.reported();
    let blocks_spec = reported.first().is_some_and(|it| it.blocks_spec());
    let rank = if blocks_spec && !health.is_stalled() {
        Rank::BlockingFailure
    } else {
        Rank::OtherFailure
    };
    health.add(rank, summary(&reported));
    health.retried = failures.current().find(|it| it.blocks_spec()).map(quote);
}

/// The reason of the first failure, with the texts of several.
fn summary(failures: &[&Failure]) -> Option<ReasonMessage> {
    let quoted = failures.iter().take(MAX_QUOTED).map(|it| quote(it));
    let (reason, mut message) =
        quoted.reduce(|(reason, first), (_, next)| (reason, format!("{first}; {next}")))?;
    if failures.len() > MAX_QUOTED {
        message += &format!("; and {} more", failures.len() - MAX_QUOTED);
    }
    Some((reason, message))
}

fn quote(failure: &Failure) -> ReasonMessage {
    let mut event = failure.event();
    let end = event.message.floor_char_boundary(MAX_QUOTE_BYTES);
    event.message.truncate(end);
    (event.reason, event.message)
}

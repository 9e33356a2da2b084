//! Conditions on the outcome of other work: a task's `when`, and the entries of `after`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most entries in `dependsOn` or `after`.
pub(crate) const MAX_DEPENDENCIES: usize = 256;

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

/// An earlier job or workflow that must finish first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, expecting = "an entry such as {id: 12}")]
pub struct Predecessor {
    /// Its ID.
    pub id: u64,
    /// The condition on its outcome.
    #[serde(default)]
    pub when: Condition,
}

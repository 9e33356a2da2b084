//! The fixture that each CRD supplies to the operator's conformance tests: valid and invalid specs, and sizes.

use quorate_api::rules::Rule;
use quorate_wire::Limit;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::Voters;

/// The SLO classes of the test kinds.
pub(super) const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'request')",
    "slo.classes must be request",
);

/// One pool of an example.
#[derive(Clone, Copy, Debug)]
pub struct PoolSize {
    /// The field of the spec that says how many members it has, or a JSON pointer into `extra_spec`.
    pub field: &'static str,
    /// Valid sizes in ascending order.
    pub members: &'static [i32],
}

/// Valid and invalid specs of a kind.
#[derive(Clone, Copy, Debug)]
pub struct Example {
    /// Its pools, in the order of its `POOLS`.
    pub pools: &'static [PoolSize],
    /// Further spec fields, as JSON, that make every size valid.
    pub extra_spec: &'static str,
    /// Which members of the first pool vote. `None` if they form no Raft group.
    pub voters: Option<Voters>,
    /// Whether the leader drains the pods outside its group, so that several may leave at once.
    pub leader_drains: bool,
    /// The spec's numeric limits.
    pub limits: &'static [Limit],
    /// The default spec. See [`defaults`].
    pub defaults: fn() -> Value,
    /// Good, bad and changed resources, as YAML: a list of `quorate_api::cases::Case`.
    pub cases: &'static str,
    /// Named resources with golden files, in addition to the minimal one.
    pub golden: &'static [(&'static str, &'static str)],
}

impl Example {
    /// A spec with the given member count for each pool.
    ///
    /// # Panics
    /// If `extra_spec` is not JSON.
    #[must_use]
    pub fn sized(&self, members: &[i32]) -> Value {
        let mut spec: Value = serde_json::from_str(self.extra_spec).expect("an example is JSON");
        for (pool, members) in self.pools.iter().zip(members) {
            match spec.pointer_mut(pool.field) {
                Some(field) => *field = json!(members),
                None => spec[pool.field] = json!(members),
            }
        }
        spec
    }
}

/// An empty spec with all defaults filled in.
///
/// # Panics
/// When anything is required.
#[must_use]
pub fn defaults<Spec: DeserializeOwned + Serialize>() -> Value {
    let spec: Spec = serde_json::from_value(json!({})).expect("a spec may be empty");
    serde_json::to_value(spec).expect("a spec is JSON")
}

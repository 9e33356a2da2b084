//! Simulates the real engine and decisions against the StatefulSet model and an abstract Raft group, with faults between any
//! two effects of the operator.

pub(crate) mod api;
mod checker;
mod convergence;
mod faults;
mod host;
pub(crate) mod nodes;
mod simulation;
mod user;
pub(crate) mod world;

use std::sync::LazyLock;

use quorate_plan::{AnyKind, Voters, kinds};

/// The operator [`crate::Simulation`].
#[derive(Debug)]
pub struct Operator;

/// The resource's name.
const NAME: &str = "a";

/// Its StatefulSet's name.
static SET: LazyLock<String> = LazyLock::new(|| KIND.set_names(NAME).swap_remove(0));

/// The kind that is simulated: the first whose members all vote in one group.
static KIND: LazyLock<&'static dyn AnyKind> = LazyLock::new(|| {
    let is_group = |kind: &&&dyn AnyKind| kind.example().voters == Some(Voters::All);
    *kinds()
        .iter()
        .find(is_group)
        .expect("no built-in kind runs a Raft group")
});

/// The spec field with the member count, from the scale subresource.
static COUNT: LazyLock<String> = LazyLock::new(|| {
    let subresources = KIND.crd().spec.versions.remove(0).subresources;
    let scale = subresources.and_then(|those| those.scale);
    let path = scale
        .expect("the kind has no scale subresource")
        .spec_replicas_path;
    path.trim_start_matches(".spec.").to_owned()
});

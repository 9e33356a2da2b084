//! Replays reference traces of the StatefulSet controller on the StatefulSets that the operator builds for each resource kind.
//! They must behave like a plain StatefulSet, whose traces are checked against real Kubernetes.

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_statefulset_model::testing::{Replay, TRACES, Trace, View, plain};

use super::for_every_kind;
use crate::operator::cluster::NAME;
use crate::operator::world::World;

/// The set in a trace's initial state.
fn initial_set(set: &StatefulSet) -> StatefulSet {
    let mut set = set.clone();
    set.status = None;
    let spec = set.spec.as_mut().unwrap();
    spec.replicas = Some(3);
    let strategy = spec.update_strategy.get_or_insert_default();
    strategy.rolling_update.get_or_insert_default().partition = Some(0);
    spec.template.spec.as_mut().unwrap().containers[0].image = Some("a".into());
    set
}

/// The replay's view, without claims for a kind that has no volumes.
fn comparable_view(replay: &Replay, has_claims: bool) -> View {
    let mut view = replay.view();
    if !has_claims {
        view.claims.clear();
    }
    view
}

#[test]
fn every_kinds_stateful_sets_match_the_traces() {
    for_every_kind(|kind| {
        let traces: Vec<Trace> = serde_saphyr::from_str(TRACES).unwrap();
        let mut world = World::created(kind);
        world.reconcile();
        assert_eq!(world.cluster.api.sets.len(), kind.set_names(NAME).len());
        for (name, set) in &world.cluster.api.sets {
            let claims = set.spec.as_ref().unwrap().volume_claim_templates.as_ref();
            let has_claims = claims.is_some_and(|claims| !claims.is_empty());
            for trace in &traces {
                let mut own = Replay::of(initial_set(set));
                let mut other = Replay::of(plain("plain", "default"));
                for step in &trace.steps {
                    own.apply_step(step);
                    other.apply_step(step);
                    let (own, other) = (
                        comparable_view(&own, has_claims),
                        comparable_view(&other, has_claims),
                    );
                    assert_eq!(own, other, "{name}, {}: {step:?}", trace.name);
                }
            }
        }
    });
}

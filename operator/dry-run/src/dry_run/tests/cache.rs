//! The operator's decisions for a standalone Cache that gets a volume or replicas.

use super::*;

/// The dry run of a change to a Cache whose member has keys.
fn change(from: Value, to: Value, is_forced: bool) -> DryRunResult {
    let kind = all().find(|kind| kind.names().kind == "Cache").unwrap();
    let mut old = resource(kind, &[1], 1);
    old["spec"] = from;
    let (status, mut state) = settled(kind, old, InitialState::default());
    for member in state.observed.members.values_mut() {
        member.status.as_mut().unwrap().kind_status = Some(json!({ "keys": 7 }));
    }
    let mut new = resource(kind, &[1], 2);
    new["spec"] = to;
    new["status"] = status;
    new["metadata"]["annotations"][quorate_plan::IGNORE_BLOCKERS] = is_forced.to_string().into();
    of(kind, new, state)
}

#[test]
fn a_persistent_cache_gets_replicas() {
    let to = json!({ "persistence": {}, "mode": "Replicated", "replicas": 2 });
    let result = change(json!({ "persistence": {} }), to, false);
    assert!(result.final_state.is_ready, "{result:#?}");
    assert_eq!(
        targets(&result, &ActionKind::Start),
        ["a-che-0", "a-che-1", "a-che-2"]
    );
}

#[test]
fn keys_that_are_only_in_memory_are_not_dropped_unasked() {
    for to in [
        json!({ "persistence": {} }),
        json!({ "mode": "Replicated", "replicas": 2 }),
    ] {
        let result = change(json!({}), to.clone(), false);
        let kinds: Vec<_> = result.actions.iter().map(|action| &action.kind).collect();
        assert_eq!(kinds, [&ActionKind::Refuse("RestartBlocked".into())]);
        assert!(
            result.objects.is_empty() && !result.final_state.is_ready,
            "{result:#?}"
        );
        let result = change(json!({}), to, true);
        assert!(result.final_state.is_ready, "{result:#?}");
    }
}

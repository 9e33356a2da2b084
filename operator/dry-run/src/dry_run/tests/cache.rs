//! The operator's decisions for a standalone Cache that gets a volume or replicas, and for a RateLimiter that gets a volume.

use super::*;

fn volatile() -> Value {
    json!({ "persistence": { "enabled": false } })
}

/// The dry run of a change to a Cache whose member has keys, and cannot stage them.
fn change(from: Value, to: Value, is_forced: bool) -> DryRunResult {
    change_with(&json!({ "keys": 7 }), from, to, is_forced)
}

fn change_with(own: &Value, from: Value, to: Value, is_forced: bool) -> DryRunResult {
    let kind = all().find(|kind| kind.names().kind == "Cache").unwrap();
    let mut old = resource(kind, &[1], 1);
    old["spec"] = from;
    let (status, mut state) = settled(kind, old, InitialState::default());
    for member in state.observed.members.values_mut() {
        member.status.as_mut().unwrap().kind_status = Some(own.clone());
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
fn the_staging_pod_starts_before_a_member_without_persistence_is_replaced() {
    let own = json!({ "keys": 7, "staging": {} });
    let tier = json!({ "size": "64Mi" });
    for (from, to) in [
        (volatile(), json!({ "memory": "512Mi", "persistence": {} })),
        (
            volatile(),
            json!({ "mode": "Replicated", "persistence": {} }),
        ),
        (
            volatile(),
            json!({ "mode": "Replicated", "persistence": { "enabled": false } }),
        ),
        (
            json!({ "tier": tier, "eviction": "Lru", "persistence": { "enabled": false } }),
            json!({ "tier": tier, "eviction": "Lru", "persistence": {} }),
        ),
    ] {
        let result = change_with(&own, from, to, false);
        assert!(result.final_state.is_ready, "{result:#?}");
        assert_eq!(
            targets(&result, &ActionKind::Start)[..2],
            ["a-che-staging-0", "a-che-0"]
        );
    }
}

#[test]
fn keys_that_are_only_in_memory_are_not_dropped_unasked() {
    for to in [
        json!({ "persistence": {} }),
        json!({ "mode": "Replicated", "persistence": {} }),
    ] {
        let result = change(volatile(), to.clone(), false);
        let kinds: Vec<_> = result.actions.iter().map(|action| &action.kind).collect();
        assert_eq!(kinds, [&ActionKind::Refuse("RestartBlocked".into())]);
        assert!(
            result.objects.is_empty() && !result.final_state.is_ready,
            "{result:#?}"
        );
        let result = change(volatile(), to, true);
        assert!(result.final_state.is_ready, "{result:#?}");
    }
}

#[test]
fn a_rate_limiter_without_a_volume_gets_a_new_stateful_set() {
    let kind = all().find(|it| it.names().kind == "RateLimiter").unwrap();
    let mut old = resource(kind, &[1], 1);
    old["spec"] = volatile();
    let (status, state) = settled(kind, old, InitialState::default());
    let mut new = resource(kind, &[1], 2);
    new["spec"] = json!({});
    new["status"] = status;
    let result = of(kind, new, state);
    assert!(result.final_state.is_ready, "{result:#?}");
    assert_eq!(targets(&result, &ActionKind::Start), ["a-rlm-0"]);
}

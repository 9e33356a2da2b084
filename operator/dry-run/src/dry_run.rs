//! The dry run of `quorate plan`: reconciles a fake cluster until it reaches a steady state.

use jiff::Timestamp;
use quorate_engine::{Expectations, Key, ReconcileOutcome, reconcile};
use quorate_plan::{AnyKind, Env, ROLLOUT, Rejected, RolloutVerb, StoredObjects};
use serde_json::{Value, json};

use crate::changes::diff_objects;
use crate::fake_cluster::{FakeCluster, InitialState};
use crate::host::FakeHost;
use crate::planned_action::ActionKind;
use crate::pods::block_on;
use crate::result::{DryRunResult, FinalState};

/// Reconciles without a change that count as steady. After `QUICK_ROUNDS`, time advances faster to cover long waits.
const IDLE_ROUNDS: u32 = 30;
const QUICK_ROUNDS: u32 = 10;

/// An upper bound that no resource reaches.
const MAX_ROUNDS: u32 = 5000;

/// Predicts what the operator will do for this resource, assuming no new failures.
///
/// # Errors
/// If the resource is invalid.
pub fn dry_run(
    kind: &'static dyn AnyKind,
    mut resource: Value,
    before: InitialState,
    env: Env,
    now: Timestamp,
) -> Result<DryRunResult, Rejected> {
    if !kind.has_members() {
        return crate::application::dry_run(kind, resource, &env);
    }
    let stored = StoredObjects {
        stateful_sets: &before.observed.stateful_sets,
        claims: &before.observed.claims,
    };
    kind.migrate(&mut resource, stored);
    let desired = kind.validate(&resource, &env)?;
    let mut cluster = FakeCluster::new(kind, &*desired, resource, before, env, now);
    let old = cluster.objects();
    let ending = match run(&mut cluster, kind) {
        Ok(()) => final_state(&cluster),
        Err(message) => FinalState {
            is_ready: false,
            message,
        },
    };
    Ok(DryRunResult {
        fields: Vec::new(),
        warnings: Vec::new(),
        objects: diff_objects(&old, &cluster.objects()),
        actions: cluster.actions,
        final_state: ending,
    })
}

fn run(cluster: &mut FakeCluster, kind: &dyn AnyKind) -> Result<(), String> {
    let text = |field: &str| cluster.api.resource["metadata"][field].as_str();
    let key = Key {
        namespace: text("namespace").unwrap_or_default().to_owned(),
        name: text("name").unwrap_or_default().to_owned(),
    };
    let (mut expectations, mut idle_rounds) = (Expectations::default(), 0);
    let mut active_refusals = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let changes_before = cluster.changes;
        let mut host = FakeHost::new(cluster);
        let result = block_on(reconcile(&mut host, kind, &key, &mut expectations));
        if let Ok(ReconcileOutcome::Done { refusals, .. }) = result {
            active_refusals = refusals;
        }
        cluster.fill_reasons();
        if let ("Adopting", message) = cluster.progress() {
            return Err(format!(
                "{message}. The next steps depend on that data and cannot be predicted"
            ));
        }
        promote(cluster);
        cluster.advance(if idle_rounds < QUICK_ROUNDS { 1 } else { 30 })?;
        idle_rounds = if cluster.changes > changes_before {
            0
        } else {
            idle_rounds + 1
        };
        let phase = &cluster.api.resource["status"]["rollout"]["progress"]["phase"];
        if idle_rounds >= IDLE_ROUNDS && phase != "Analysing"
            || idle_rounds > 3 && final_state(cluster).is_ready
        {
            break;
        }
    }
    // Report only the last refusals. Earlier ones were transient.
    for refused in active_refusals {
        let action_kind = ActionKind::Refuse(refused.refusal.name().to_owned());
        cluster.record(action_kind, None, &refused.message);
    }
    Ok(())
}

/// Promotes a paused rollout, as the user would.
fn promote(cluster: &mut FakeCluster) {
    let progress = &cluster.api.resource["status"]["rollout"]["progress"];
    let Some(since) = progress["since"]
        .as_str()
        .filter(|_| progress["phase"] == "Paused")
    else {
        return;
    };
    let command = format!("{} {since}", RolloutVerb::Promote.name());
    if cluster.api.resource["metadata"]["annotations"][ROLLOUT] != json!(command) {
        let why = progress["message"].as_str().unwrap_or_default().to_owned();
        cluster.api.annotate(ROLLOUT, &command);
        cluster.record(ActionKind::AwaitApproval, None, &why);
    }
}

fn final_state(cluster: &FakeCluster) -> FinalState {
    let resource = &cluster.api.resource;
    let conditions = resource["status"]["conditions"].as_array();
    let condition = |type_: &str| {
        let mut conditions = conditions.into_iter().flatten();
        let found = conditions.find(|result| result["type"] == type_);
        let holds = found.is_some_and(|result| result["status"] == "True");
        let words = found.and_then(|result| result["message"].as_str());
        (holds, words.unwrap_or_default().to_owned())
    };
    let (progresses, ready, degraded) = (
        condition("Progressing"),
        condition("Ready"),
        condition("Degraded"),
    );
    let message = match (progresses.0, degraded.0) {
        (_, true) => degraded.1,
        (true, false) => progresses.1,
        (false, false) => ready.1,
    };
    FinalState {
        is_ready: ready.0 && !progresses.0 && !degraded.0,
        message,
    }
}

#[cfg(test)]
mod tests {
    mod cache;
    mod commit_log;
    mod geo_store;
    mod hold;
    mod inherited_metadata;
    mod job_queue;
    mod kubernetes;
    mod kv_store;
    mod stream_processor;
    mod tls;
    mod volumes;
    mod zones;

    use quorate_plan::testing::all;
    use quorate_plan::{ErrorBudget, Observed};

    use super::*;
    use crate::planned_action::PlannedAction;

    fn env() -> Env {
        Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member:1".into(),
            is_ipv6: false,
            operator_namespace: None,
            platform: quorate_plan::Platform::Kubernetes,
        }
    }

    fn resource(kind: &dyn AnyKind, members: &[i32], generation: i64) -> Value {
        let names = kind.names();
        json!({
            "apiVersion": names.api_version, "kind": names.kind,
            "metadata": {
                "name": "a", "namespace": "default", "uid": "resource",
                "generation": generation, "resourceVersion": "1",
            },
            "spec": kind.example().sized(members),
        })
    }

    /// The smallest size of each pool that tolerates a failure.
    fn sizes(kind: &dyn AnyKind) -> Vec<i32> {
        let pools = kind.example().pools.iter();
        let few = |members: &[i32]| members.iter().copied().find(|members| *members >= 3);
        pools.map(|pool| few(pool.members).unwrap_or(1)).collect()
    }

    /// The status and the objects of a newly created resource.
    fn running(kind: &'static dyn AnyKind, members: &[i32]) -> (Value, InitialState) {
        settled(kind, resource(kind, members, 1), InitialState::default())
    }

    /// The status and the objects once a resource has converged.
    fn settled(
        kind: &'static dyn AnyKind,
        resource: Value,
        before: InitialState,
    ) -> (Value, InitialState) {
        let desired = kind
            .validate(&resource, &env())
            .unwrap_or_else(|e| panic!("{e}"));
        let now = Timestamp::UNIX_EPOCH;
        let mut cluster = FakeCluster::new(kind, &*desired, resource, before, env(), now);
        run(&mut cluster, kind).unwrap();
        let before = InitialState {
            observed: FakeHost::new(&mut cluster).observed(),
            revisions: cluster.api.revisions,
        };
        (cluster.api.resource["status"].clone(), before)
    }

    /// A running resource whose spec names a new image.
    fn upgraded(kind: &'static dyn AnyKind, members: &[i32]) -> (Value, InitialState) {
        let (status, before) = running(kind, members);
        let mut next = resource(kind, members, 2);
        next["status"] = status;
        next["spec"]["image"] = json!("member:2");
        (next, before)
    }

    fn of(kind: &'static dyn AnyKind, resource: Value, before: InitialState) -> DryRunResult {
        let now = Timestamp::from_second(1_000_000).unwrap();
        let result = dry_run(kind, resource, before, env(), now);
        result.unwrap_or_else(|error| panic!("{error}"))
    }

    fn targets(result: &DryRunResult, action_kind: &ActionKind) -> Vec<String> {
        let actions = result
            .actions
            .iter()
            .filter(|action| action.kind == *action_kind);
        actions.filter_map(|action| action.target.clone()).collect()
    }

    #[test]
    fn a_new_resource_waits_for_no_upgrade() {
        for kind in all() {
            let new = resource(kind, &sizes(kind), 1);
            let desired = kind.validate(&new, &env()).unwrap();
            let decision = desired.decide(&Observed::default(), Timestamp::UNIX_EPOCH);
            for refused in decision.refusals {
                assert_ne!(
                    refused.refusal,
                    quorate_plan::Refusal::UpgradeFirst,
                    "{kind:?}"
                );
            }
        }
    }

    #[test]
    fn every_kind_is_created_and_then_needs_no_changes() {
        for kind in all() {
            let members = sizes(kind);
            let result = of(kind, resource(kind, &members, 1), InitialState::default());
            let name = &kind.names().kind;
            assert!(result.final_state.is_ready, "{name}: {result:#?}");
            let wanted: i32 = members.iter().sum();
            assert_eq!(
                targets(&result, &ActionKind::Start).len(),
                usize::try_from(wanted).unwrap()
            );
            assert!(result.objects.iter().all(|changed| changed.is_new));
            let refuses = |action: &PlannedAction| matches!(action.kind, ActionKind::Refuse(_));
            assert!(!result.actions.iter().any(refuses), "{name}: {result:#?}");
            let sets = result.objects.iter();
            let sets = sets.filter(|changed| changed.object.starts_with("StatefulSet "));
            assert_eq!(sets.count(), members.len(), "{name}");

            let (status, before) = running(kind, &members);
            let mut same = resource(kind, &members, 1);
            same["status"] = status;
            let result = of(kind, same, before);
            assert_eq!((result.objects, result.actions), (vec![], vec![]), "{name}");
        }
    }

    #[test]
    fn an_upgrade_restarts_every_member_once_and_says_what_it_waits_for() {
        for kind in all() {
            let members = sizes(kind);
            let (next, before) = upgraded(kind, &members);
            let result = of(kind, next, before);
            let name = &kind.names().kind;
            assert!(result.final_state.is_ready, "{name}: {result:#?}");
            let mut restarted = targets(&result, &ActionKind::Restart);
            let order = restarted.clone();
            restarted.sort();
            restarted.dedup();
            let wanted: i32 = members.iter().sum();
            assert_eq!(restarted.len(), usize::try_from(wanted).unwrap(), "{name}");
            assert_eq!(order.len(), restarted.len(), "{name}: {order:?}");
            let set = &kind.set_names("a")[0];
            let first = order.iter().find(|pod| pod.starts_with(set.as_str()));
            assert_eq!(first, Some(&format!("{set}-{}", members[0] - 1)), "{name}");
            let changed = result.objects.iter();
            let mut changed = changed.filter(|changed| changed.lines.contains("member:2"));
            assert!(changed.any(|changed| changed.lines.contains("-") && !changed.is_new));
        }
    }

    #[test]
    fn refusals_are_reported_by_name() {
        for kind in all() {
            let members = sizes(kind);
            let (next, before) = upgraded(kind, &members);
            let mut paused = next.clone();
            paused["spec"]["paused"] = json!(true);
            let result = of(kind, paused, before.clone());
            let is_paused =
                |action: &PlannedAction| action.kind == ActionKind::Refuse("Paused".into());
            assert!(result.actions.iter().all(is_paused) && result.actions.len() == 1);
            assert_eq!(result.objects, vec![], "{}", kind.names().kind);

            // One member of each pool is down, so no other may restart.
            let Observed {
                members: mut responses,
                ..
            } = before.observed.clone();
            for set in kind.set_names("a") {
                let pod = format!("{set}-0");
                responses.get_mut(&pod).unwrap().status = Err("it is away".into());
            }
            let mut before = before;
            before.observed.members = responses;
            let result = of(kind, next, before);
            let refuses = |action: &&PlannedAction| matches!(action.kind, ActionKind::Refuse(_));
            assert!(
                result.actions.iter().any(|action| refuses(&action)),
                "{result:#?}"
            );
            assert!(
                !result.final_state.is_ready,
                "{}: {result:#?}",
                kind.names().kind
            );
        }
    }

    #[test]
    fn a_burning_budget_blocks_an_upgrade_but_not_a_revert() {
        for kind in all() {
            let (members, name) = (sizes(kind), &kind.names().kind);
            let (bad, before) = upgraded(kind, &members);
            let (status, mut before) = settled(kind, bad, before);
            before.observed.budget = Some(ErrorBudget {
                remaining: Some(0.5),
                is_burning: Some(true),
            });
            let mut back = resource(kind, &members, 3);
            back["status"] = status;
            back["spec"]["rollout"] = json!({ "steps": [{ "members": 1, "pause": true }] });
            let mut on = back.clone();
            on["spec"]["image"] = json!("member:3");

            let result = of(kind, on, before.clone());
            let is_budget_refusal =
                |action: &PlannedAction| action.kind == ActionKind::Refuse("BudgetBurns".into());
            assert!(
                result.actions.iter().any(is_budget_refusal),
                "{name}: {result:#?}"
            );
            assert!(
                targets(&result, &ActionKind::Restart).is_empty(),
                "{name}: {result:#?}"
            );

            let result = of(kind, back, before);
            assert!(result.final_state.is_ready, "{name}: {result:#?}");
            let awaits_approval = result
                .actions
                .iter()
                .any(|action| action.kind == ActionKind::AwaitApproval);
            assert!(!awaits_approval, "{name}: {result:#?}");
        }
    }

    #[test]
    fn canary_steps_are_analysed_and_await_approval() {
        for kind in all() {
            let members = sizes(kind);
            let (mut next, before) = upgraded(kind, &members);
            let steps = json!([{ "members": 1, "analyseSeconds": 60, "pause": true }]);
            next["spec"]["rollout"] = json!({ "steps": steps });
            let result = of(kind, next, before);
            let name = &kind.names().kind;
            assert!(result.final_state.is_ready, "{name}: {result:#?}");
            let is_explained = result
                .actions
                .iter()
                .all(|action| !action.reason.is_empty());
            assert!(is_explained, "{name}: {result:#?}");
            let approval_index = result
                .actions
                .iter()
                .position(|action| action.kind == ActionKind::AwaitApproval);
            let restarts = |actions: &[PlannedAction]| {
                let restarts = actions
                    .iter()
                    .filter(|action| action.kind == ActionKind::Restart);
                restarts.count()
            };
            let (early, late) = result.actions.split_at(approval_index.unwrap());
            assert!(
                restarts(early) >= 1 && restarts(late) >= 1,
                "{name}: {result:#?}"
            );
        }
    }
}

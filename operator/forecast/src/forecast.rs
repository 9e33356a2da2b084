//! The dry run: reconciles a fake cluster until it reaches a steady state.

use jiff::Timestamp;
use quorate_engine::{Key, Memory, Round, reconcile};
use quorate_plan::{AnyKind, Env, ROLLOUT, Rejected, StoredObjects, Word};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::act::{Act, Doing};
use crate::changes::{Changed, between};
use crate::host::Imagined;
use crate::pods::finish;
use crate::world::{Before, World};

/// Reconciles without a change that count as steady. After `QUICK_ROUNDS`, time advances faster to cover long waits.
const STILL: u32 = 30;
const QUICK: u32 = 10;

/// An upper bound that no resource reaches.
const MOST_ROUNDS: u32 = 5000;

/// The predicted result of applying a resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Forecast {
    /// The objects that are created or changed, in apply order.
    pub objects: Vec<Changed>,
    /// The actions, in order.
    pub acts: Vec<Act>,
    /// The steady state at the end.
    pub ending: Ending,
}

/// The state of the resource at the end of a dry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ending {
    /// Whether it is Ready, and neither progressing nor degraded.
    pub is_ready: bool,
    /// The message of the most relevant condition.
    pub message: String,
}

/// Predicts what the operator will do for this resource, assuming no new failures.
///
/// # Errors
/// If the resource is invalid.
pub fn forecast(
    kind: &'static dyn AnyKind,
    mut resource: Value,
    before: Before,
    env: Env,
    now: Timestamp,
) -> Result<Forecast, Rejected> {
    let stored = StoredObjects {
        stateful_sets: &before.observed.stateful_sets,
        claims: &before.observed.claims,
    };
    kind.migrate(&mut resource, stored);
    let desired = kind.validate(&resource, &env)?;
    let mut world = World::new(kind, &*desired, resource, before, env, now);
    let old = world.objects();
    let ending = match run(&mut world, kind) {
        Ok(()) => ending(&world),
        Err(message) => Ending {
            is_ready: false,
            message,
        },
    };
    Ok(Forecast {
        objects: between(&old, &world.objects()),
        acts: world.acts,
        ending,
    })
}

fn run(world: &mut World, kind: &dyn AnyKind) -> Result<(), String> {
    let text = |field: &str| world.api.resource["metadata"][field].as_str();
    let key = Key {
        namespace: text("namespace").unwrap_or_default().to_owned(),
        name: text("name").unwrap_or_default().to_owned(),
    };
    let (mut memory, mut still) = (Memory::default(), 0);
    let mut standing = Vec::new();
    for _ in 0..MOST_ROUNDS {
        let moves = world.moves;
        let mut host = Imagined::new(world);
        let round = finish(reconcile(&mut host, kind, &key, &mut memory));
        if let Ok(Round::Done { refusals, .. }) = round {
            standing = refusals;
        }
        world.explain();
        if let ("Adopting", message) = world.progress() {
            return Err(format!(
                "{message}. The next steps depend on that data and cannot be predicted"
            ));
        }
        promote(world);
        world.pass(if still < QUICK { 1 } else { 30 })?;
        still = if world.moves > moves { 0 } else { still + 1 };
        let phase = &world.api.resource["status"]["rollout"]["progress"]["phase"];
        if still >= STILL && phase != "Analysing" || still > 3 && ending(world).is_ready {
            break;
        }
    }
    // Report only the last refusals. Earlier ones were transient.
    for refused in standing {
        let doing = Doing::Refuse(refused.refusal.name().to_owned());
        world.tell(doing, None, &refused.message);
    }
    Ok(())
}

/// Promotes a paused rollout, as the user would.
fn promote(world: &mut World) {
    let progress = &world.api.resource["status"]["rollout"]["progress"];
    let Some(since) = progress["since"]
        .as_str()
        .filter(|_| progress["phase"] == "Paused")
    else {
        return;
    };
    let word = format!("{} {since}", Word::Promote.name());
    if world.api.resource["metadata"]["annotations"][ROLLOUT] != json!(word) {
        let why = progress["message"].as_str().unwrap_or_default().to_owned();
        world.api.annotate(ROLLOUT, &word);
        world.tell(Doing::Ask, None, &why);
    }
}

fn ending(world: &World) -> Ending {
    let resource = &world.api.resource;
    let conditions = resource["status"]["conditions"].as_array();
    let condition = |type_: &str| {
        let mut conditions = conditions.into_iter().flatten();
        let found = conditions.find(|told| told["type"] == type_);
        let holds = found.is_some_and(|told| told["status"] == "True");
        let words = found.and_then(|told| told["message"].as_str());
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
    Ending {
        is_ready: ready.0 && !progresses.0 && !degraded.0,
        message,
    }
}

#[cfg(test)]
mod tests {
    use quorate_plan::testing::all;
    use quorate_plan::{Budget, Observed};

    use super::*;

    fn env() -> Env {
        Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member:1".into(),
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
    fn running(kind: &'static dyn AnyKind, members: &[i32]) -> (Value, Before) {
        settled(kind, resource(kind, members, 1), Before::default())
    }

    /// The status and the objects once a resource has converged.
    fn settled(kind: &'static dyn AnyKind, resource: Value, before: Before) -> (Value, Before) {
        let desired = kind
            .validate(&resource, &env())
            .unwrap_or_else(|e| panic!("{e}"));
        let now = Timestamp::UNIX_EPOCH;
        let mut world = World::new(kind, &*desired, resource, before, env(), now);
        run(&mut world, kind).unwrap();
        let before = Before {
            observed: Imagined::new(&mut world).observed(),
            revisions: world.api.revisions,
        };
        (world.api.resource["status"].clone(), before)
    }

    /// A running resource whose spec names a new image.
    fn upgraded(kind: &'static dyn AnyKind, members: &[i32]) -> (Value, Before) {
        let (status, before) = running(kind, members);
        let mut next = resource(kind, members, 2);
        next["status"] = status;
        next["spec"]["image"] = json!("member:2");
        (next, before)
    }

    fn of(kind: &'static dyn AnyKind, resource: Value, before: Before) -> Forecast {
        let now = Timestamp::from_second(1_000_000).unwrap();
        let told = forecast(kind, resource, before, env(), now);
        told.unwrap_or_else(|error| panic!("{error}"))
    }

    fn who(forecast: &Forecast, doing: &Doing) -> Vec<String> {
        let acts = forecast.acts.iter().filter(|act| act.doing == *doing);
        acts.filter_map(|act| act.to.clone()).collect()
    }

    #[test]
    fn every_kind_comes_to_be_from_nothing_and_stays() {
        for kind in all() {
            let members = sizes(kind);
            let told = of(kind, resource(kind, &members, 1), Before::default());
            let name = &kind.names().kind;
            assert!(told.ending.is_ready, "{name}: {told:#?}");
            let wanted: i32 = members.iter().sum();
            assert_eq!(
                who(&told, &Doing::Start).len(),
                usize::try_from(wanted).unwrap()
            );
            assert!(told.objects.iter().all(|changed| changed.is_new));
            let refuses = |act: &Act| matches!(act.doing, Doing::Refuse(_));
            assert!(!told.acts.iter().any(refuses), "{name}: {told:#?}");
            let sets = told.objects.iter();
            let sets = sets.filter(|changed| changed.object.starts_with("StatefulSet "));
            assert_eq!(sets.count(), members.len(), "{name}");

            let (status, before) = running(kind, &members);
            let mut same = resource(kind, &members, 1);
            same["status"] = status;
            let told = of(kind, same, before);
            assert_eq!((told.objects, told.acts), (vec![], vec![]), "{name}");
        }
    }

    #[test]
    fn an_upgrade_restarts_every_member_once_and_says_what_it_waits_for() {
        for kind in all() {
            let members = sizes(kind);
            let (next, before) = upgraded(kind, &members);
            let told = of(kind, next, before);
            let name = &kind.names().kind;
            assert!(told.ending.is_ready, "{name}: {told:#?}");
            let mut restarted = who(&told, &Doing::Restart);
            let order = restarted.clone();
            restarted.sort();
            restarted.dedup();
            let wanted: i32 = members.iter().sum();
            assert_eq!(restarted.len(), usize::try_from(wanted).unwrap(), "{name}");
            assert_eq!(order.len(), restarted.len(), "{name}: {order:?}");
            let set = &kind.sets("a")[0];
            let first = order.iter().find(|pod| pod.starts_with(set.as_str()));
            assert_eq!(first, Some(&format!("{set}-{}", members[0] - 1)), "{name}");
            let changed = told.objects.iter();
            let mut changed = changed.filter(|changed| changed.lines.contains("member:2"));
            assert!(changed.any(|changed| changed.lines.contains("-") && !changed.is_new));
        }
    }

    #[test]
    fn what_is_refused_is_told_with_its_predicate() {
        for kind in all() {
            let members = sizes(kind);
            let (next, before) = upgraded(kind, &members);
            let mut paused = next.clone();
            paused["spec"]["paused"] = json!(true);
            let told = of(kind, paused, before.clone());
            let is_paused = |act: &Act| act.doing == Doing::Refuse("Paused".into());
            assert!(told.acts.iter().all(is_paused) && told.acts.len() == 1);
            assert_eq!(told.objects, vec![], "{}", kind.names().kind);

            // One member of each pool is down, so no other may restart.
            let Observed {
                members: mut answers,
                ..
            } = before.observed.clone();
            for set in kind.sets("a") {
                let pod = format!("{set}-0");
                answers.get_mut(&pod).unwrap().status = Err("it is away".into());
            }
            let mut before = before;
            before.observed.members = answers;
            let told = of(kind, next, before);
            let refuses = |act: &&Act| matches!(act.doing, Doing::Refuse(_));
            assert!(told.acts.iter().any(|act| refuses(&act)), "{told:#?}");
            assert!(!told.ending.is_ready, "{}: {told:#?}", kind.names().kind);
        }
    }

    #[test]
    fn a_budget_that_burns_refuses_an_upgrade_and_not_the_way_back() {
        for kind in all() {
            let (members, name) = (sizes(kind), &kind.names().kind);
            let (bad, before) = upgraded(kind, &members);
            let (status, mut before) = settled(kind, bad, before);
            before.observed.budget = Some(Budget {
                left: Some(0.5),
                burns: Some(true),
            });
            let mut back = resource(kind, &members, 3);
            back["status"] = status;
            back["spec"]["rollout"] = json!({ "steps": [{ "members": 1, "pause": true }] });
            let mut on = back.clone();
            on["spec"]["image"] = json!("member:3");

            let told = of(kind, on, before.clone());
            let burns = |act: &Act| act.doing == Doing::Refuse("BudgetBurns".into());
            assert!(told.acts.iter().any(burns), "{name}: {told:#?}");
            assert!(who(&told, &Doing::Restart).is_empty(), "{name}: {told:#?}");

            let told = of(kind, back, before);
            assert!(told.ending.is_ready, "{name}: {told:#?}");
            let asks = told.acts.iter().any(|act| act.doing == Doing::Ask);
            assert!(!asks, "{name}: {told:#?}");
        }
    }

    #[test]
    fn steps_are_analysed_and_a_person_is_asked() {
        for kind in all() {
            let members = sizes(kind);
            let (mut next, before) = upgraded(kind, &members);
            let steps = json!([{ "members": 1, "analyseSeconds": 60, "pause": true }]);
            next["spec"]["rollout"] = json!({ "steps": steps });
            let told = of(kind, next, before);
            let name = &kind.names().kind;
            assert!(told.ending.is_ready, "{name}: {told:#?}");
            let is_explained = told.acts.iter().all(|act| !act.why.is_empty());
            assert!(is_explained, "{name}: {told:#?}");
            let asked = told.acts.iter().position(|act| act.doing == Doing::Ask);
            let restarts = |acts: &[Act]| {
                let restarts = acts.iter().filter(|act| act.doing == Doing::Restart);
                restarts.count()
            };
            let (early, late) = told.acts.split_at(asked.unwrap());
            assert!(
                restarts(early) >= 1 && restarts(late) >= 1,
                "{name}: {told:#?}"
            );
        }
    }
}

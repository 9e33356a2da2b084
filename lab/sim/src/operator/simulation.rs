//! Runs one seed, and lists the coverage that a long run must reach.

use quorate_plan::{Action, Refusal};

use super::world::World;
use super::{KIND, Operator};
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure};

/// How long the cluster may take to converge after the faults end, in milliseconds.
const CONVERGENCE_TIMEOUT: i64 = 240_000;

/// How long an unrecoverable group is watched for a second bootstrap, in milliseconds.
const LOST_GROUP_WATCH_TIME: i64 = 15_000;

/// The counters to cover, besides the kind's actions, requests and refusals.
const OTHER_COUNTERS: [&str; 41] = [
    "Apply",
    "WriteStatus",
    "Emit",
    "operator killed between two effects",
    "stale observation",
    "controller between two effects",
    "StatefulSet not seen by its controller, of a formed group",
    "ready answer of an earlier pod",
    "status write in conflict",
    "member request lost",
    "member request delivered again later",
    "answer of a member lost",
    "crash",
    "eviction",
    "pod failed",
    "disk lost",
    "disk wiped under its claim",
    "disk damaged",
    "founder's disk lost",
    "member silent",
    "all members silent",
    "member cut off",
    "member slow",
    "member busy",
    "status lost",
    "status lost while the group is silent",
    "StatefulSet scaled externally",
    "learner added externally",
    "learner cut off when it was added",
    "edit: scale",
    "edit: version",
    "edit: broken version",
    "edit: pause",
    "edit: version that answers with errors",
    "rollout promoted",
    "rollout tried again",
    "edit: larger volumes",
    "growth denied",
    "edited or deleted without a StatefulSet",
    "deleted and recreated",
    "converged",
];

impl Simulation for Operator {
    const NAME: &str = "operator";
    const UNIT: &str = "simulated ms to settle";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        let mut world = World::new(seed, print);
        let (watch_end, end) = (
            world.faults_end + LOST_GROUP_WATCH_TIME,
            world.faults_end + CONVERGENCE_TIMEOUT,
        );
        let mut settled = None;
        while settled.is_none() {
            world.tick();
            if let Some(what) = world.violation.take() {
                if print {
                    println!("{}", world.describe());
                }
                return Err(Failure { seed, what });
            }
            if world.now < world.faults_end {
                continue;
            }
            let missing = if world.user.is_done() {
                world.divergence()
            } else {
                Some("the user still has an edit to revert".into())
            };
            match missing {
                None => {
                    world.counters.add("converged");
                    settled = Some(world.now - world.faults_end);
                }
                Some(_) if world.now > watch_end && world.is_lost() => settled = Some(0),
                Some(missing) if world.now > end => {
                    if print {
                        println!("{}", world.describe());
                    }
                    return Err(Failure {
                        seed,
                        what: format!(
                            "it does not converge: {missing} ({})",
                            world.progress_message()
                        ),
                    });
                }
                Some(_) => {}
            }
        }
        world.count_group();
        Ok(Outcome {
            hash: world.hash(),
            length: settled.unwrap_or(0).unsigned_abs(),
            counters: world.counters,
        })
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        // The simulation has no certificates and no Prometheus. Unit tests cover these refusals.
        let elsewhere = [
            Refusal::BadCertificates,
            Refusal::BudgetBurns,
            Refusal::BudgetUnknown,
        ];
        let refusals = KIND.refusals().iter();
        let refusals = refusals.filter(|refusal| !elsewhere.contains(refusal));
        let refusals = refusals.map(|refusal| refusal.name());
        // All versions have the same feature level here. The `pools` simulation covers raising it.
        let requests = KIND.requests().iter().copied();
        let requests = requests.filter(|request| *request != "RaiseLevel");
        let acts = Action::NAMES.into_iter().chain(requests);
        counters.without(acts.chain(refusals).chain(OTHER_COUNTERS))
    }

    fn bugs() -> Vec<Bug> {
        #[cfg(not(feature = "planted-bugs"))]
        return Vec::new();
        #[cfg(feature = "planted-bugs")]
        {
            use quorate_plan::planted::{Bug as Planted, plant};
            let own = Planted::ALL.into_iter();
            let own = own.filter(|bug| !Planted::OF_POOLS.contains(bug));
            own.map(|bug| Bug::of(bug, plant)).collect()
        }
    }
}

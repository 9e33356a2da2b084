//! Runs one seed, and lists the coverage that a long run must reach.

use quorate_plan::testing::all;
use quorate_plan::{AnyKind, Refusal};

use super::Pools;
use super::world::World;
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure};

/// The time allowed to converge after the faults end, in milliseconds.
pub(super) const CONVERGENCE_TIMEOUT: i64 = 240_000;

/// Required counters, in addition to one per kind, member request and refusal.
const REQUIRED_COVERAGE: [&str; 22] = [
    "Apply",
    "DeletePod",
    "MarkClaim",
    "operator killed between two effects",
    "member request lost",
    "answer of a member lost",
    "ready answer of an earlier pod",
    "crash",
    "crash of all",
    "eviction",
    "member silent",
    "member busy",
    "edit: scale",
    "edit: version",
    "edit: broken version",
    "edit: back to what works",
    "edit: pause",
    "edit: version that answers with errors",
    "rollout promoted",
    "rollout tried again",
    "late analysis",
    "deleted",
];

/// Requests and refusals that this simulation need not reach. The `operator` simulation covers those that need a lost or damaged
/// disk, outside edits, an earlier resource or rare timing. The planner's table tests cover certificates, a burning budget with
/// no other wait, and the requests of a Cache in mode `Cluster`.
const COVERED_ELSEWHERE: [&str; 9] = [
    Refusal::BadCertificates.name(),
    Refusal::BudgetBurns.name(),
    Refusal::BudgetUnknown.name(),
    Refusal::ForeignClaim.name(),
    Refusal::GroupKnown.name(),
    Refusal::ChangeInFlight.name(),
    "SetAside",
    "ShareOut",
    "GiveWay",
];

impl Simulation for Pools {
    const NAME: &str = "pools";
    const UNIT: &str = "simulated ms to settle";
    type Counters = Counters;

    /// Consecutive seeds cycle through all kinds, including test-only ones.
    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        let kinds: Vec<_> = all().collect();
        let kind = kinds[usize::try_from(seed).unwrap_or(0) % kinds.len()];
        let mut world = World::new(kind, seed, print);
        let end = world.faults_end + CONVERGENCE_TIMEOUT;
        loop {
            world.tick();
            if let Some(what) = world.violation.take() {
                return Err(Failure { seed, what });
            }
            if world.faults_allowed() || !world.user.is_done() {
                continue;
            }
            let Some(missing) = world.unmet() else {
                break;
            };
            if world.now > end {
                let what = format!(
                    "it does not converge to the spec: {missing} ({})",
                    world.conditions()
                );
                return Err(Failure { seed, what });
            }
        }
        world.count(&kind.names().kind);
        Ok(Outcome {
            hash: world.hash,
            length: (world.now - world.faults_end).unsigned_abs(),
            counters: world.counters,
        })
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        let refusals = all().flat_map(AnyKind::refusals);
        let refusals = refusals.map(|refusal| refusal.name());
        let requests = all().flat_map(AnyKind::requests).copied();
        let kinds = all().map(|kind| kind.names().kind.as_str());
        let required = kinds
            .chain(requests)
            .chain(refusals)
            .chain(REQUIRED_COVERAGE);
        counters.without(required.filter(|what| !COVERED_ELSEWHERE.contains(what)))
    }

    fn bugs() -> Vec<Bug> {
        #[cfg(not(feature = "planted-bugs"))]
        return Vec::new();
        #[cfg(feature = "planted-bugs")]
        {
            use quorate_plan::planted::{Bug as Planted, plant};
            let own = [
                Planted::NoFence,
                Planted::UpgradesTwoAtOnce,
                Planted::ScaleInShrinksFirst,
                Planted::RestartIgnoresLag,
            ];
            own.into_iter()
                .chain(Planted::OF_POOLS)
                .map(|bug| Bug::of(bug, plant))
                .collect()
        }
    }
}

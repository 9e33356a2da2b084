//! The two operator [`Simulation`]s, `quorate-sim operator` and `quorate-sim pools`: the resource kinds that each runs, the
//! coverage that a long run must reach, and the planted (deliberately injected) bugs that it must detect.

#[cfg(feature = "planted-bugs")]
use quorate_plan::planted::Bug as Planted;
use quorate_plan::testing::all;
use quorate_plan::{Action, AnyKind, Refusal};

use super::convergence::print_state;
use super::group::{Group, KIND};
use super::members::Members;
use super::pool::Pool;
#[cfg(feature = "planted-bugs")]
use super::pool::{MEMBER_BUG, MemberBug};
#[cfg(feature = "planted-bugs")]
use super::start::plant;
use super::world::World;
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure};

/// The operator with a kind whose members all vote in one Raft group.
#[derive(Debug)]
pub struct Operator;

/// The operator with every kind, including test-only ones. Consecutive seeds cycle through them.
#[derive(Debug)]
pub struct Pools;

/// The counters that both must reach, besides the kinds' requests and refusals.
const COVERAGE: &[&str] = &[
    "Apply",
    "WriteStatus",
    "Emit",
    "DeletePod",
    "MarkClaim",
    "operator killed between two writes",
    "stale ready status from a replaced pod",
    "member request lost",
    "member response lost",
    "crash",
    "eviction",
    "member silent",
    "member busy",
    "edit: scale",
    "edit: version",
    "edit: broken version",
    "edit: revert to the working version",
    "edit: pause",
    "edit: version that returns errors",
    "rollout promoted",
    "rollout retried",
    "deleted",
    "converged",
    "commit delayed",
    "fault aimed at an action",
];

const GROUP_COVERAGE: &[&str] = &[
    "stale observation",
    "StatefulSet controller ran between two operator writes",
    "controller stalled",
    "StatefulSet not seen by its controller, of a formed group",
    "status write in conflict",
    "member request delivered again later",
    "pod failed",
    "disk lost",
    "disk wiped under its claim",
    "disk damaged",
    "bootstrap member's disk lost",
    "all members unreachable",
    "member cut off",
    "member slow",
    "status lost",
    "status lost while the group is unreachable",
    "status lost with the first member's disk",
    "StatefulSet scaled externally",
    "learner added externally",
    "learner cut off when it was added",
    "edit: larger volumes",
    "growth denied",
    "edited or deleted without a StatefulSet",
    "deleted and recreated",
    "claims adopted",
    "group rebuilt",
];

const POOL_COVERAGE: &[&str] = &[
    "all pods crashed",
    "late analysis",
    "slow drain",
    "StatefulSet orphaned during a drain",
    "StatefulSet scaled during a drain",
    "DeleteClaim",
    "calls fail",
    "short pause",
    "pause of over a minute",
    "pause of over 10 minutes",
    "edit: TLS on",
    "edit: TLS off",
    "edit: issuer",
    "edit: authentication on",
    "edit: authentication off",
    "edit: another password Secret",
    "edit: password",
    "edit: persistence",
    "edit: mode",
    "faults resume during a change",
    "WriteSecret",
    "DeleteObject",
    "volume refreshed",
    "client pod started",
    "keys uploaded",
    "keys downloaded",
    "crash after an upload",
    "rebuild refused",
    "quorum forced",
];

/// The planner's table tests cover certificates, and a burning error budget with no other wait.
const UNIT_TESTED: [Refusal; 3] = [
    Refusal::BadCertificates,
    Refusal::BudgetBurns,
    Refusal::BudgetUnknown,
];

/// What [`Pools`] need not reach. [`Operator`] covers what needs a lost or damaged disk, outside edits, an earlier resource or
/// rare timing. The planner's table tests cover the requests of a Cache in mode `Cluster`.
const NOT_IN_POOLS: [&str; 6] = [
    Refusal::ForeignClaim.name(),
    Refusal::GroupKnown.name(),
    Refusal::ChangeInFlight.name(),
    "SetAside",
    "ShareOut",
    "GiveWay",
];

/// The counters that every run of a kind must reach.
fn coverage(kind: &'static dyn AnyKind) -> impl Iterator<Item = &'static str> {
    let refusals = kind.refusals().iter();
    let refusals = refusals.filter(|refusal| !UNIT_TESTED.contains(refusal));
    let fixed = kind.requests().iter().chain(COVERAGE).copied();
    let named = refusals.map(|refusal| refusal.name());
    named.chain(fixed).chain([kind.names().kind.as_str()])
}

fn simulate<M: Members>(
    kind: &'static dyn AnyKind,
    seed: u64,
    print: bool,
) -> Result<Outcome<Counters>, Failure> {
    let mut world =
        World::<M>::from_seed(kind, seed, print).map_err(|what| Failure { seed, what })?;
    world.cluster.counters.add(&kind.names().kind);
    let result = world.run();
    if print && result.is_err() {
        print_state(&world.members, &world.cluster);
    }
    let length = result.map_err(|what| Failure { seed, what })?;
    Ok(Outcome {
        hash: world.cluster.hash(),
        length: length.unsigned_abs(),
        counters: world.cluster.counters,
    })
}

impl Simulation for Operator {
    const NAME: &str = "operator";
    const UNIT: &str = "simulated ms to settle";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        simulate::<Group>(*KIND, seed, print)
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        // All versions have the same feature level here. `Pools` covers raising it.
        let required = coverage(*KIND).filter(|what| *what != "RaiseLevel");
        // The dry run's tests cover the removal of a pool, and a change of labels. Only a WebApp
        // has a Rollout.
        let actions = Action::NAMES
            .into_iter()
            .filter(|name| !["DeleteObject", "LabelClaim", "PatchRolloutStatus"].contains(name));
        counters.without(
            required
                .chain(actions)
                .chain(GROUP_COVERAGE.iter().copied()),
        )
    }

    fn bugs() -> Vec<Bug> {
        #[cfg(not(feature = "planted-bugs"))]
        return Vec::new();
        #[cfg(feature = "planted-bugs")]
        {
            let own = Planted::ALL.into_iter();
            let own = own.filter(|bug| !Planted::OF_POOLS.contains(bug));
            own.map(|bug| Bug::of(bug, plant)).collect()
        }
    }
}

impl Simulation for Pools {
    const NAME: &str = "pools";
    const UNIT: &str = Operator::UNIT;
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        let kinds: Vec<_> = all().collect();
        let kind = kinds[usize::try_from(seed).unwrap_or(0) % kinds.len()];
        simulate::<Pool>(kind, seed, print)
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        let required = all().flat_map(coverage);
        let required = required.filter(|what| !NOT_IN_POOLS.contains(what));
        counters.without(required.chain(POOL_COVERAGE.iter().copied()))
    }

    fn bugs() -> Vec<Bug> {
        #[cfg(not(feature = "planted-bugs"))]
        return Vec::new();
        #[cfg(feature = "planted-bugs")]
        {
            let shared = [
                Planted::NoFence,
                Planted::UpgradesTwoAtOnce,
                Planted::ScaleInShrinksFirst,
                Planted::RestartIgnoresLag,
            ];
            let own = shared.into_iter().chain(Planted::OF_POOLS);
            let of_member = Bug::of(MemberBug::OverwritesStagedKeys, |bug| MEMBER_BUG.set(bug));
            own.map(|bug| Bug::of(bug, plant))
                .chain([of_member])
                .collect()
        }
    }
}

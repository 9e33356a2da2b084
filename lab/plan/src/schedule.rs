//! The schedule of a run: a pure function of the plan and the seed.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;

use crate::duration::format;
use crate::fault::{Fault, FaultAction};
use crate::nemesis::{FaultSpec, Nemesis};
use crate::partition::isolate;
use crate::plan::Plan;
use crate::selector::Selector;

const MAX_STEPS: usize = 100_000;

/// One turn of a nemesis. Steps never overlap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The time since the start of the load.
    pub at: Duration,
    /// How long the faults last.
    pub duration: Duration,
    /// Whether the step waits until the target is ready.
    pub await_ready: bool,
    /// The faults, in order of injection.
    pub faults: Vec<FaultSpec>,
    /// Each step has its own, so that one selection cannot shift the later ones.
    seed: u64,
}

/// The nodes of a target when a step begins.
#[derive(Clone, Debug, Default)]
pub struct Nodes {
    /// The servers, in a stable order.
    pub names: Vec<String>,
    /// The current leaders or primaries.
    pub leaders: Vec<String>,
    /// Nodes that serve no clients. Only `among` or a list of names selects them.
    pub workers: Vec<String>,
}

/// The steps of a run. The nemeses take turns: first in the plan's order, then in shuffled rounds.
pub fn schedule(plan: &Plan, seed: u64) -> Result<Vec<Step>> {
    let length = |nemesis: &Nemesis| nemesis.interval + nemesis.duration;
    let first_round: Duration = plan.nemeses.iter().map(length).sum();
    ensure!(
        first_round <= plan.duration,
        "duration: {} is too short, because one turn of each nemesis takes {}; raise it, or \
         shorten their `interval` and `duration`",
        format(plan.duration),
        format(first_round)
    );
    let (mut rng, mut steps, mut now) = (Rng::with_seed(seed), Vec::new(), Duration::ZERO);
    let mut round: Vec<&Nemesis> = plan.nemeses.iter().collect();
    let mut turns = 0;
    while !round.is_empty() {
        for nemesis in &round {
            if now + length(nemesis) > plan.duration {
                return Ok(steps);
            }
            steps.push(Step {
                at: now + nemesis.interval,
                duration: nemesis.duration,
                await_ready: nemesis.await_ready,
                faults: nemesis.faults.clone(),
                seed: rng.u64(..),
            });
            now += length(nemesis);
        }
        ensure!(
            steps.len() <= MAX_STEPS,
            "the nemeses would take more than {MAX_STEPS} turns; shorten the run"
        );
        turns += 1;
        round.retain(|nemesis| nemesis.times > turns);
        rng.shuffle(&mut round);
    }
    Ok(steps)
}

impl Step {
    /// Whether [`Step::resolve`] needs [`Nodes::leaders`].
    pub fn needs_leader(&self) -> bool {
        self.faults
            .iter()
            .flat_map(|fault| &fault.nodes)
            .any(Selector::needs_leader)
    }

    /// Chooses the nodes and links. The same nodes give the same faults.
    pub fn resolve(&self, nodes: &Nodes) -> Result<Vec<Fault>> {
        let mut rng = Rng::with_seed(self.seed);
        let faults = self.faults.iter();
        faults
            .map(|spec| resolve(spec, nodes, &mut rng).context(spec.action.name()))
            .collect()
    }
}

fn resolve(spec: &FaultSpec, nodes: &Nodes, rng: &mut Rng) -> Result<Fault> {
    let mut all = nodes.names.clone();
    all.extend_from_slice(&nodes.workers);
    let mut candidates = all.clone();
    if let Some(text) = &spec.among {
        candidates.retain(|name| name.contains(text));
        ensure!(
            !candidates.is_empty(),
            "among: none of {} contains `{text}`",
            all.join(", ")
        );
    } else if !matches!(spec.nodes, Some(Selector::Names(_))) {
        candidates.truncate(nodes.names.len());
    }
    ensure!(!candidates.is_empty(), "the target has no nodes");
    if let Some(shape) = spec.shape {
        rng.shuffle(&mut candidates);
        return shape.fault(&candidates);
    }
    let selected = match &spec.nodes {
        Some(selector) => selector.select(&candidates, &nodes.leaders, rng)?,
        None => Vec::new(),
    };
    let action = match &spec.action {
        FaultAction::Partition(_) => return isolate(&selected, &all, spec.direction),
        FaultAction::DiskCorrupt { .. } => FaultAction::DiskCorrupt { seed: rng.u64(..) },
        FaultAction::PowerLoss { torn } => FaultAction::PowerLoss {
            torn: torn.map(|_| rng.u64(..)),
        },
        other => other.clone(),
    };
    Ok(Fault::new(action, selected))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(nemeses: &str, seed: u64) -> Result<Vec<Step>> {
        let text =
            format!("{{target: Any, workload: register, duration: 1m, nemeses: [{nemeses}]}}");
        schedule(&Plan::parse(&text)?, seed)
    }

    fn faults(nemeses: &str, seed: u64) -> Result<Vec<Vec<Fault>>> {
        let nodes = Nodes {
            names: ["a", "b", "c", "d", "e"].map(String::from).into(),
            leaders: vec!["c".into()],
            workers: vec!["w".into()],
        };
        steps(nemeses, seed)?
            .iter()
            .map(|step| step.resolve(&nodes))
            .collect()
    }

    #[test]
    fn a_seed_determines_the_order_and_the_nodes() {
        let run = |seed| faults("kill, partition, {combine: [pause, disk-corrupt]}", seed).unwrap();
        assert_eq!(run(1), run(1));
        assert_ne!(run(1), run(2));
        let first_round: Vec<_> = run(3).iter().take(3).flatten().map(Fault::name).collect();
        assert_eq!(first_round, ["kill", "partition", "pause", "disk-corrupt"]);
    }

    #[test]
    fn turns_fill_the_duration_without_overlap() {
        let steps = steps(
            "{fault: kill, times: 1}, {fault: pause, interval: 5s, duration: 13s}",
            1,
        );
        let times = |step: &Step| (step.at.as_secs(), (step.at + step.duration).as_secs());
        let times: Vec<_> = steps.unwrap().iter().map(times).collect();
        assert_eq!(times, [(3, 6), (11, 24), (29, 42), (47, 60)]);
    }

    #[test]
    fn selectors_choose_among_their_candidates() {
        for (selector, count, candidates) in [
            ("one", 1, "abcde"),
            ("minority", 2, "abcde"),
            ("majority", 3, "abcde"),
            ("4", 4, "abcde"),
            ("all", 5, "abcde"),
            ("leader", 1, "c"),
            ("follower", 1, "abde"),
            ("[0, 4, 4]", 2, "ae"),
            ("[b, w]", 2, "bw"),
            ("all, among: w", 1, "w"),
        ] {
            for fault in faults(&format!("{{fault: kill, nodes: {selector}}}"), 1)
                .unwrap()
                .concat()
            {
                assert_eq!(fault.nodes.len(), count, "{selector}");
                assert!(
                    fault.nodes.iter().all(|node| candidates.contains(node)),
                    "{selector}"
                );
            }
        }
    }

    #[test]
    fn a_nemesis_that_cannot_work_is_refused_with_its_cause() {
        for (nemeses, cause) in [
            ("kill, crash", "nemeses[1]: unknown fault `crash`"),
            ("{fault: kill, delay: 1s}", "unknown field `delay`"),
            ("{fault: scale, nodes: one}", "unknown field `nodes`"),
            (
                "{combine: [{fault: kill, duration: 1s}]}",
                "combine[0]: duration: unknown field",
            ),
            ("{combine: []}", "at least one fault"),
            ("{fault: kill, duration: 5}", "write it as 300ms"),
            ("{fault: kill, duration: 0s}", "at least 1ms"),
            ("{fault: kill, duration: 58s}", "takes 1m1s"),
            ("{fault: kill, nodes: 0}", "selects no nodes"),
            ("{fault: kill, nodes: 6}", "6 of 5"),
            ("{fault: kill, nodes: [5]}", "no node 5"),
            ("{fault: kill, among: x}", "contains `x`"),
            ("{fault: partition, nodes: one, shape: bridge}", "either"),
            ("{fault: partition, among: w}", "at least 2 nodes"),
            ("{fault: corrupt-messages, percent: 101}", "from 1 to 100"),
            ("{fault: memory-pressure, size: 5}", "256Mi"),
        ] {
            let error = format!("{:#}", faults(nemeses, 1).unwrap_err());
            assert!(error.contains(cause), "{nemeses}: {error}");
        }
    }
}

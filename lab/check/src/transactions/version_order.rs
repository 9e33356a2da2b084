//! Searches for an order of each key's versions that closes no forbidden cycle.
//!
//! The problem is NP-complete, but a database commits in roughly the order of its responses. The
//! search starts from that schedule, and orders a pair of versions only when the schedule fits
//! neither order. A cycle reverses the latest guess that it depends on and keeps unrelated ones
//! (dynamic backtracking; Ginsberg, 1993). A cycle that depends on no guess refutes every order.
//!
//! Under snapshot isolation a transaction is two nodes, its snapshot and its commit. An `rw` edge
//! leads from a snapshot to a commit, and the others from a commit to a snapshot. So no path has
//! two adjacent `rw` edges, and every cycle is forbidden.

use std::collections::BTreeSet;

use quorate_history::{Anomaly, History};

use super::analysis::{Analysis, Unordered};
use super::cycles::{classify, count_edges};
use super::dag::Dag;
use super::isolation::Isolation;
use crate::budget::{Exhausted, Meter};
use crate::graph::Relation::{Realtime, Rw, Ww};
use crate::graph::{Dependency, explain};
use crate::select::count;

/// How many cases of a refutation are put into words.
const MAX_CASES: usize = 4;

#[derive(Clone, Copy)]
struct Edge {
    /// From a snapshot to its own commit, this is a loop.
    dependency: Dependency,
    /// The choice that implies it, unless it holds in every version order.
    choice: Option<usize>,
}

type Cycle = Vec<Edge>;

/// An order of two versions, by their indices.
#[derive(Clone, Copy)]
struct Pair<'a> {
    of: &'a Unordered,
    earlier: usize,
    later: usize,
}

impl Pair<'_> {
    fn reversed(self) -> Self {
        Self {
            of: self.of,
            earlier: self.later,
            later: self.earlier,
        }
    }

    fn dependencies(self) -> impl Iterator<Item = Dependency> {
        let earlier = &self.of.versions[self.earlier];
        let writer = self.of.versions[self.later].writer;
        let readers = earlier.readers.iter().filter(move |&&it| it != writer);
        std::iter::once(Dependency::new(earlier.writer, writer, Ww))
            .chain(readers.map(move |&reader| Dependency::new(reader, writer, Rw)))
    }

    fn describe(self) -> String {
        let [earlier, later] = [self.earlier, self.later].map(|it| self.of.versions[it].writer);
        format!("#{earlier} wrote key {} before #{later}", self.of.key)
    }
}

struct Choice<'a> {
    pair: Pair<'a>,
    /// The guessed choices from which it follows. A guess follows from itself.
    guesses: BTreeSet<usize>,
    /// The cycle that ruled out the reverse order. A guess has none.
    cause: Option<Cycle>,
}

struct Search<'a> {
    schedule: Dag<Edge>,
    /// The node of a transaction's snapshot, minus that of its commit.
    snapshot_offset: usize,
    /// Retracted choices stay, because a refutation may cite them.
    choices: Vec<Choice<'a>>,
    /// The choices whose edges are in the schedule.
    applied: BTreeSet<usize>,
    meter: &'a Meter,
}

/// The proof that every version order has a forbidden cycle, or `None` if one has none.
pub(super) fn refute(
    history: &History,
    isolation: Isolation,
    analysis: &Analysis,
    meter: &Meter,
) -> Result<Option<Anomaly>, Exhausted> {
    // Most databases respect real time. It rules out bad guesses early, and an order that fits it
    // also fits without it.
    if isolation != Isolation::StrictSerializable {
        let mut timed = analysis.clone();
        timed.add_real_time(history);
        let share = meter.share(2);
        if matches!(Search::new(isolation, &timed, &share).run(&timed), Ok(None)) {
            return Ok(None);
        }
    }
    let mut search = Search::new(isolation, analysis, meter);
    let cycle = search.run(analysis)?;
    Ok(cycle.map(|cycle| search.refutation(history, isolation, &cycle)))
}

impl<'a> Search<'a> {
    fn new(isolation: Isolation, analysis: &Analysis, meter: &'a Meter) -> Self {
        let commits = analysis.completed.len();
        let snapshot_offset = if isolation == Isolation::Snapshot {
            commits
        } else {
            0
        };
        // A snapshot starts right before its commit, where it conflicts with the fewest writers.
        let mut order: Vec<usize> = (0..commits + snapshot_offset).collect();
        order.sort_by_key(|&node| {
            (
                analysis.completed[node % commits],
                node % commits,
                node < commits,
            )
        });
        Self {
            schedule: Dag::new(&order),
            snapshot_offset,
            choices: Vec::new(),
            applied: BTreeSet::new(),
            meter,
        }
    }

    /// Returns the last cycle of a refutation, or `None` once every version is ordered.
    fn run(&mut self, analysis: &'a Analysis) -> Result<Option<Cycle>, Exhausted> {
        match self.add_known(analysis)? {
            None => self.order_all(&analysis.unordered),
            cycle => Ok(cycle),
        }
    }

    fn nodes(&self, dependency: Dependency) -> (usize, usize) {
        match dependency.relation {
            Rw => (dependency.from + self.snapshot_offset, dependency.to),
            _ => (dependency.from, dependency.to + self.snapshot_offset),
        }
    }

    fn add(&mut self, dependency: Dependency, choice: Option<usize>) -> Result<(), Cycle> {
        let (from, to) = self.nodes(dependency);
        self.schedule.add(from, to, Edge { dependency, choice })
    }

    fn add_known(&mut self, analysis: &Analysis) -> Result<Option<Cycle>, Exhausted> {
        // A snapshot does not include its own transaction's commit.
        let own = (0..self.snapshot_offset).map(|it| Dependency::new(it, it, Rw));
        let known = (0..analysis.completed.len()).flat_map(|it| analysis.graph.edges_from(it));
        for dependency in own.chain(known.copied()) {
            self.meter.retain::<Edge>(1)?;
            if let Err(cycle) = self.add(dependency, None) {
                return Ok(Some(cycle));
            }
        }
        Ok(None)
    }

    /// Repairs the schedule until each version fits before the next one of its key.
    fn order_all(&mut self, keys: &'a [Unordered]) -> Result<Option<Cycle>, Exhausted> {
        loop {
            let chosen = self.choices.len();
            for of in keys {
                self.meter.check_time()?;
                let mut order: Vec<usize> = (0..of.versions.len()).collect();
                order.sort_by_key(|&it| self.schedule.position(of.versions[it].writer));
                for (&earlier, &later) in order.iter().zip(&order[1..]) {
                    let pair = Pair { of, earlier, later };
                    // An earlier repair may have reversed this pair since the sort.
                    if !self.fits(pair)
                        && !self.fits(pair.reversed())
                        && let Some(cycle) = self.guess(pair)?
                    {
                        return Ok(Some(cycle));
                    }
                }
            }
            if self.choices.len() == chosen {
                return Ok(None);
            }
        }
    }

    fn fits(&self, pair: Pair<'_>) -> bool {
        pair.dependencies().all(|dependency| {
            let (from, to) = self.nodes(dependency);
            self.schedule.position(from) < self.schedule.position(to)
        })
    }

    /// Tries an order, and backtracks until no cycle is left or one depends on no guess.
    fn guess(&mut self, pair: Pair<'a>) -> Result<Option<Cycle>, Exhausted> {
        let mut pending = vec![self.choices.len()];
        let guesses = BTreeSet::from([self.choices.len()]);
        self.choices.push(Choice {
            pair,
            guesses,
            cause: None,
        });
        while let Some(&choice) = pending.last() {
            self.meter.retain::<(Choice<'_>, Edge)>(1)?;
            let Err(cycle) = self.apply(choice) else {
                pending.pop();
                continue;
            };
            let mut guesses = BTreeSet::new();
            for choice in choices_in(&cycle) {
                guesses.extend(self.choices[choice].guesses.iter().copied());
            }
            let Some(culprit) = guesses.pop_last() else {
                return Ok(Some(cycle));
            };
            let follows = |choice: &usize| self.choices[*choice].guesses.contains(&culprit);
            // The others stay pending. Without them the search could repeat a refuted guess forever.
            pending.retain(|choice| !follows(choice));
            let refuted: Vec<usize> = self
                .applied
                .range(culprit..)
                .copied()
                .filter(follows)
                .collect();
            for choice in refuted {
                self.retract(choice);
            }
            self.meter.retain::<Edge>(cycle.len())?;
            self.meter.retain::<usize>(guesses.len())?;
            pending.push(self.choices.len());
            let pair = self.choices[culprit].pair.reversed();
            self.choices.push(Choice {
                pair,
                guesses,
                cause: Some(cycle),
            });
        }
        Ok(None)
    }

    /// Adds all edges of a choice, or none.
    fn apply(&mut self, choice: usize) -> Result<(), Cycle> {
        self.applied.insert(choice);
        let pair = self.choices[choice].pair;
        let added = pair
            .dependencies()
            .try_for_each(|it| self.add(it, Some(choice)));
        added.inspect_err(|_| self.retract(choice))
    }

    fn retract(&mut self, choice: usize) {
        self.applied.remove(&choice);
        let pair = self.choices[choice].pair;
        for dependency in pair.dependencies() {
            let (from, to) = self.nodes(dependency);
            self.schedule
                .remove(from, to, |edge| edge.choice == Some(choice));
        }
    }

    /// Explains the last cycle and those that forced its choices. Together they cover every order.
    fn refutation(&self, history: &History, isolation: Isolation, last: &[Edge]) -> Anomaly {
        let mut cases = vec![last];
        // A cause cites only earlier choices, so this visits each one once.
        let mut cited = choices_in(last);
        while let Some(choice) = cited.pop_last() {
            if let Some(cause) = &self.choices[choice].cause {
                cited.extend(choices_in(cause));
                cases.push(cause);
            }
        }
        // The history proves no more than its mildest case, so that one names the anomaly.
        cases.sort_by_cached_key(|cycle| {
            let cycle = dependencies(cycle);
            std::cmp::Reverse((count_edges(&cycle, Rw), count_edges(&cycle, Realtime)))
        });
        let name = classify(isolation, &dependencies(cases[0]));
        let mildest = explain(history, &name, &dependencies(cases[0]));
        if cases.len() == 1 {
            return mildest;
        }
        let mut sentence = "Every order of the writes has a cycle.".to_owned();
        let mut operations = Vec::new();
        for cycle in cases.iter().take(MAX_CASES) {
            let orders = choices_in(cycle).into_iter();
            let orders: Vec<_> = orders.map(|it| self.choices[it].pair.describe()).collect();
            let case = explain(history, &name, &dependencies(cycle));
            sentence += &format!(" If {}: {}", orders.join(" and "), case.sentence);
            operations.extend(case.operations);
        }
        if cases.len() > MAX_CASES {
            sentence += &format!(
                " The proof has {}.",
                count(cases.len() - MAX_CASES, "more case")
            );
        }
        operations.extend(mildest.operations);
        Anomaly {
            edges: mildest.edges,
            ..Anomaly::new(name, sentence, operations)
        }
    }
}

fn choices_in(cycle: &[Edge]) -> BTreeSet<usize> {
    cycle.iter().filter_map(|edge| edge.choice).collect()
}

/// A cycle between transactions, without the nodes of snapshots and of real-time order.
fn dependencies(cycle: &[Edge]) -> Vec<Dependency> {
    let mut steps: Vec<Dependency> = Vec::new();
    for step in cycle
        .iter()
        .map(|edge| edge.dependency)
        .filter(|it| it.from != it.to)
    {
        match steps.last_mut() {
            Some(last) if last.relation == Realtime && step.relation == Realtime => {
                last.to = step.to
            }
            _ => steps.push(step),
        }
    }
    steps
}

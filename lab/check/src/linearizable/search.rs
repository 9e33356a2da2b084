//! Searches for a linearization of one key, in rounds of growing effort.
//!
//! Depth-first search is quick on most valid histories. With many indeterminate calls it spends
//! them too early and backtracks exponentially. A breadth-first sweep then keeps only the cheapest
//! usages of each configuration. Dropping the others can still prove the key valid, and merging
//! them can still prove it invalid. The number kept grows until one of the two succeeds.

use std::collections::BTreeMap;

use super::space::{Configuration, Space, Usage};
use crate::budget::{Exhausted, Meter};
use crate::model::{Call, Model};
use crate::select::Map;

/// The estimated bytes of a stored configuration, apart from its lists, while its table grows.
const ENTRY_BYTES: usize = 320;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    DepthFirst,
    SweepAndDrop,
    SweepAndMerge,
}

enum Attempt {
    /// Whether the key is linearizable.
    Decided(bool),
    TooNarrow,
    OutOfSteps,
}

pub(super) struct Search<'a> {
    space: Space<'a>,
    pub rounds: u32,
    /// The usages that a sweep keeps for each configuration.
    width: usize,
    /// Cleared when depth-first search runs out of memory. A sweep needs much less.
    can_go_deep: bool,
}

impl<'a> Search<'a> {
    pub fn new(model: &'a Model<'a>, calls: &[Call]) -> Self {
        Self {
            space: Space::new(model, calls),
            rounds: 0,
            width: 1,
            can_go_deep: true,
        }
    }

    /// Whether the key is linearizable, or `None` if that takes another round.
    pub fn next_round(&mut self, meter: &Meter) -> Result<Option<bool>, Exhausted> {
        let steps = (2 * self.space.required.len() + 200)
            .saturating_mul(4usize.saturating_pow(self.rounds));
        self.rounds += 1;
        if self.can_go_deep {
            match self.explore(Strategy::DepthFirst, steps, meter) {
                Ok(Attempt::Decided(verdict)) => return Ok(Some(verdict)),
                Ok(_) => {}
                Err(Exhausted::Memory) => self.can_go_deep = false,
                Err(Exhausted::Time) => return Err(Exhausted::Time),
            }
        }
        for strategy in [Strategy::SweepAndDrop, Strategy::SweepAndMerge] {
            match self.explore(strategy, steps.saturating_mul(4), meter)? {
                Attempt::Decided(verdict) => return Ok(Some(verdict)),
                Attempt::OutOfSteps => return Ok(None),
                Attempt::TooNarrow => {}
            }
        }
        self.width *= 4;
        Ok(None)
    }

    fn explore(
        &self,
        strategy: Strategy,
        max_steps: usize,
        meter: &Meter,
    ) -> Result<Attempt, Exhausted> {
        let is_sweep = strategy != Strategy::DepthFirst;
        let size = |c: &Configuration, usage: &Usage| {
            ENTRY_BYTES + 4 * c.pending.capacity() + usage.bytes()
        };
        let start = (self.space.start(), Usage::default());
        let (mut queued_bytes, mut seen_bytes) = (size(&start.0, &start.1), 0);
        // Stacks by progress and cost. Depth-first search uses only one.
        let mut queue = BTreeMap::from([((0, 0), vec![start])]);
        let mut seen: Map<Configuration, Vec<Usage>> = Map::default();
        let (mut level, mut steps, mut is_exact) = (0, 0, true);
        let mut successors = Vec::new();
        while let Some(mut stack) = queue.first_entry() {
            let Some((configuration, mut usage)) = stack.get_mut().pop() else {
                stack.remove();
                continue;
            };
            queued_bytes -= size(&configuration, &usage);
            if configuration.pending.is_empty() {
                let is_proof = is_exact || strategy == Strategy::SweepAndDrop;
                return Ok(if is_proof {
                    Attempt::Decided(true)
                } else {
                    Attempt::TooNarrow
                });
            }
            if is_sweep && configuration.progress() > level {
                (level, seen_bytes) = (configuration.progress(), 0);
                seen.clear();
            }
            let usages = seen.entry(configuration.clone()).or_default();
            // Comparing usages is the main cost once there are many.
            steps += usages.len() / 16;
            if usages.iter().any(|other| other.dominates(&usage)) {
                continue;
            }
            if is_sweep && usages.len() >= self.width {
                is_exact = false;
                if strategy == Strategy::SweepAndDrop {
                    continue;
                }
                usage = usage.meet(&usages[self.width - 1]);
            }
            usages.retain(|other| !usage.dominates(other));
            usages.push(usage.clone());
            seen_bytes += size(&configuration, &usage);
            meter.check(queued_bytes + seen_bytes)?;
            steps += 1;
            if steps > max_steps {
                return Ok(Attempt::OutOfSteps);
            }
            self.space
                .successors(&configuration, &usage, &mut successors);
            for (next, usage) in successors.drain(..).rev() {
                let rank = if is_sweep {
                    (next.progress(), self.space.cost(&usage))
                } else {
                    (0, 0)
                };
                queued_bytes += size(&next, &usage);
                queue.entry(rank).or_default().push((next, usage));
            }
        }
        let is_proof = is_exact || strategy == Strategy::SweepAndMerge;
        Ok(if is_proof {
            Attempt::Decided(false)
        } else {
            Attempt::TooNarrow
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;
    use crate::select::in_order;
    use crate::synthetic::Registers;

    // Histories small enough for brute force never get past depth-first search.
    #[test]
    fn a_sweep_that_decides_agrees_with_depth_first_search() {
        let shape = Registers {
            operations: 40,
            clients: 3,
            keys: 1,
            values: Some(3),
            has_cas: true,
            indeterminate_percent: 25,
        };
        let (mut verdicts, mut too_narrow) = ([0; 2], 0);
        for seed in 0..300 {
            let mut history = shape.generate(seed);
            for read in history.operations[20..].iter_mut().filter(|o| o.is_read()) {
                read.result = (read.invoked % 3).into();
            }
            let (model, calls) = Model::compile(&history, &in_order(&history)).unwrap();
            let search = Search::new(&model, &calls);
            let explore = |strategy| {
                search
                    .explore(strategy, usize::MAX, &Meter::start(Budget::default()))
                    .unwrap()
            };
            let Attempt::Decided(expected) = explore(Strategy::DepthFirst) else {
                panic!("seed {seed} is undecided")
            };
            verdicts[usize::from(expected)] += 1;
            for strategy in [Strategy::SweepAndDrop, Strategy::SweepAndMerge] {
                match explore(strategy) {
                    Attempt::Decided(verdict) => assert_eq!(verdict, expected, "seed {seed}"),
                    _ => too_narrow += 1,
                }
            }
        }
        assert!(verdicts[0] > 20 && verdicts[1] > 20 && too_narrow > 20);
    }
}

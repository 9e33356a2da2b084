//! Depth-first search for a legal order of the operations on all keys that extends a graph.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use anyhow::Result;
use quorate_history::History;

use crate::budget::{Exhausted, Meter};
use crate::graph::Graph;
use crate::model::{Action, INITIAL, Model, State, UNOBSERVED};
use crate::select::{Map, Set, by_key};

pub(super) struct Interleaving<'a> {
    history: &'a History,
    models: Vec<Model<'a>>,
    /// The key and action of each operation that has one.
    actions: Vec<Option<(usize, Action)>>,
}

impl<'a> Interleaving<'a> {
    pub fn new(history: &'a History) -> Result<Self> {
        let mut models = Vec::new();
        let mut actions = vec![None; history.operations.len()];
        for indices in by_key(history).values() {
            let (model, calls) = Model::compile(history, indices)?;
            for call in calls {
                actions[call.index] = Some((models.len(), call.action));
            }
            models.push(model);
        }
        Ok(Self {
            history,
            models,
            actions,
        })
    }

    /// Whether the required operations and any of the others have a legal order. Only required
    /// operations may have outgoing edges.
    pub fn exists(
        &self,
        graph: &Graph,
        is_required: &[bool],
        meter: &Meter,
    ) -> Result<bool, Exhausted> {
        let mut prefix = Prefix::new(self, graph, is_required);
        let mut seen = Set::default();
        // Each entry is the length of a prefix and an operation that may follow it.
        let mut untried: Vec<(usize, usize)> = Vec::new();
        while prefix.remaining > 0 {
            meter.check(graph.bytes() + 64 * seen.len() + 32 * untried.len())?;
            if seen.insert(prefix.fingerprint) {
                untried.extend(
                    prefix
                        .choices()
                        .into_iter()
                        .rev()
                        .map(|index| (prefix.applied.len(), index)),
                );
            }
            let Some((length, index)) = untried.pop() else {
                return Ok(false);
            };
            while prefix.applied.len() > length {
                prefix.pop();
            }
            prefix.push(index);
        }
        Ok(true)
    }
}

/// How many operations outside the prefix involve one state of a key.
#[derive(Clone, Copy, Default)]
struct Demand {
    /// Required operations that need it.
    readers: isize,
    writers: isize,
}

/// A legal order of some operations.
struct Prefix<'a> {
    problem: &'a Interleaving<'a>,
    graph: &'a Graph,
    is_required: &'a [bool],
    /// The operations, each with the state that its key had before.
    applied: Vec<(usize, State)>,
    remaining: isize,
    states: Vec<State>,
    /// For each operation, the number of its predecessors outside the prefix.
    blockers: Vec<usize>,
    /// The operations without blockers, by [`Self::rank`].
    ready: BTreeSet<(bool, u64, usize)>,
    demands: Map<(usize, State), Demand>,
    /// Whether each key has a failed comparison, which even an unobserved write can explain.
    has_mismatch: Vec<bool>,
    /// A Zobrist hash of the set of operations and the states.
    fingerprint: u128,
}

impl<'a> Prefix<'a> {
    fn new(problem: &'a Interleaving<'a>, graph: &'a Graph, is_required: &'a [bool]) -> Self {
        let mut prefix = Self {
            problem,
            graph,
            is_required,
            applied: Vec::new(),
            remaining: 0,
            states: vec![INITIAL; problem.models.len()],
            blockers: vec![0; is_required.len()],
            ready: BTreeSet::new(),
            demands: Map::default(),
            has_mismatch: vec![false; problem.models.len()],
            fingerprint: 0,
        };
        for (index, action) in problem.actions.iter().enumerate() {
            prefix.count(index, 1);
            graph
                .edges_from(index)
                .for_each(|edge| prefix.blockers[edge.to] += 1);
            if let Some((key, Action::Mismatch(_))) = *action {
                prefix.has_mismatch[key] = true;
            }
        }
        (0..is_required.len()).for_each(|index| prefix.offer(index));
        prefix
    }

    /// Required operations come first, and real time is the best guess at their order.
    fn rank(&self, index: usize) -> (bool, u64, usize) {
        (
            !self.is_required[index],
            self.problem.history.operations[index].invoked,
            index,
        )
    }

    /// Marks an operation as ready if it has no blockers and can matter.
    fn offer(&mut self, index: usize) {
        let can_help = |(key, action): (usize, Action)| {
            !action.is_read_only() && (action.sets() != Some(UNOBSERVED) || self.has_mismatch[key])
        };
        if self.blockers[index] == 0
            && (self.is_required[index] || self.problem.actions[index].is_some_and(can_help))
        {
            self.ready.insert(self.rank(index));
        }
    }

    fn choices(&self) -> Vec<usize> {
        let mut choices = Vec::new();
        let mut optional_actions = Set::default();
        // An optional operation can wait until a required one on its key depends on the state.
        let mut waiting_keys = Set::default();
        for &(is_optional, _, index) in &self.ready {
            let Some((key, action)) = self.problem.actions[index] else {
                return vec![index];
            };
            let (model, state) = (&self.problem.models[key], self.states[key]);
            let next = model.step(state, action);
            if !is_optional && (next.is_none() || model.has_appends()) {
                waiting_keys.insert(key);
            }
            let Some(next) = next else { continue };
            // A possible read never has to wait.
            if action.is_read_only() {
                return vec![index];
            }
            if is_optional
                && (next == state
                    || !waiting_keys.contains(&key)
                    || !optional_actions.insert((key, action)))
            {
                continue;
            }
            let own_need = isize::from(!is_optional && action.needs().is_some());
            let strands_reader = |demand: &Demand| demand.writers == 0 && demand.readers > own_need;
            if model.has_appends() || !self.demands.get(&(key, state)).is_some_and(strands_reader) {
                choices.push(index);
            }
        }
        choices
    }

    fn push(&mut self, index: usize) {
        let mut before = INITIAL;
        if let Some((key, action)) = self.problem.actions[index] {
            before = self.states[key];
            let next = self.problem.models[key].step(before, action);
            self.set_state(key, next.expect("only possible operations are chosen"));
        }
        self.applied.push((index, before));
        self.count(index, -1);
        self.ready.remove(&self.rank(index));
        for edge in self.graph.edges_from(index) {
            self.blockers[edge.to] -= 1;
            self.offer(edge.to);
        }
    }

    fn pop(&mut self) {
        let (index, before) = self.applied.pop().expect("the prefix is not empty");
        if let Some((key, _)) = self.problem.actions[index] {
            self.set_state(key, before);
        }
        self.count(index, 1);
        self.offer(index);
        for edge in self.graph.edges_from(index) {
            self.blockers[edge.to] += 1;
            self.ready.remove(&self.rank(edge.to));
        }
    }

    fn set_state(&mut self, key: usize, state: State) {
        self.fingerprint ^= hash((key, self.states[key])) ^ hash((key, state));
        self.states[key] = state;
    }

    /// Accounts for an operation that leaves (1) or joins (-1) the prefix.
    fn count(&mut self, index: usize, change: isize) {
        self.fingerprint ^= hash(index);
        let required = if self.is_required[index] { change } else { 0 };
        self.remaining += required;
        let Some((key, action)) = self.problem.actions[index] else {
            return;
        };
        if let Some(state) = action.needs() {
            self.demands.entry((key, state)).or_default().readers += required;
        }
        if let Some(state) = action.sets() {
            self.demands.entry((key, state)).or_default().writers += change;
        }
    }
}

fn hash(item: impl Hash) -> u128 {
    let mut hasher = DefaultHasher::new();
    item.hash(&mut hasher);
    let high = hasher.finish();
    hasher.write_u8(0);
    (u128::from(high) << 64) | u128::from(hasher.finish())
}

//! The configurations of Wing and Gong's search (1993), with reductions that keep it complete:
//!
//! - A read is linearized as soon as the state allows it.
//! - Of equal pending calls, only the one that returns first is tried.
//! - Equal indeterminate calls form a pool, of which only the number of uses matters.
//! - An indeterminate call is linearized only directly before a call that depends on it.
//! - A configuration is dropped once a nearby call needs a state that nothing can restore.

use std::rc::Rc;

use crate::model::{Action, Call, INITIAL, Model, State, UNOBSERVED};
use crate::select::Map;

/// A linearized prefix of the required calls, and the state after it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Configuration {
    state: State,
    /// The calls before this position are linearized or pending.
    admitted: usize,
    /// The calls that may be linearized next, in order of return.
    pub pending: Vec<u32>,
    /// The last call was indeterminate, and no call has depended on it yet.
    is_speculative: bool,
}

impl Configuration {
    /// The number of required calls that are linearized.
    pub fn progress(&self) -> usize {
        self.admitted - self.pending.len()
    }
}

/// How many calls of each pool are linearized, as sorted pairs of pool and count.
#[derive(Clone, Default)]
pub(super) struct Usage(Rc<[(u32, u32)]>);

impl Usage {
    fn of(&self, pool: u32) -> u32 {
        let found = self.0.binary_search_by_key(&pool, |entry| entry.0);
        found.map_or(0, |at| self.0[at].1)
    }

    fn with(&self, pool: u32) -> Self {
        let mut counts = self.0.to_vec();
        match counts.binary_search_by_key(&pool, |entry| entry.0) {
            Ok(at) => counts[at].1 += 1,
            Err(at) => counts.insert(at, (pool, 1)),
        }
        Self(counts.into())
    }

    /// Whether every continuation of `other` is also one of this.
    pub fn dominates(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0) || self.0.iter().all(|&(pool, count)| count <= other.of(pool))
    }

    /// The largest usage that dominates both.
    pub fn meet(&self, other: &Self) -> Self {
        Self(
            self.0
                .iter()
                .map(|&(pool, count)| (pool, count.min(other.of(pool))))
                .collect(),
        )
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&*self.0)
    }
}

/// The indeterminate calls with one action.
struct Pool {
    action: Action,
    invocations: Vec<u64>,
}

/// The search space of one key.
pub(super) struct Space<'a> {
    model: &'a Model<'a>,
    /// The calls that took effect, in order of invocation.
    pub required: Vec<Call>,
    /// For each required call, the number of admitted calls from which on only a pending call can
    /// set the state that it needs.
    sources_end: Vec<usize>,
    pools: Vec<Pool>,
    /// The pools by the state that they need.
    pools_from: Map<Option<State>, Vec<u32>>,
}

impl<'a> Space<'a> {
    /// The calls must be in order of invocation.
    pub fn new(model: &'a Model<'a>, calls: &[Call]) -> Self {
        let mut calls = calls.to_vec();
        if model.has_appends() {
            model.pin_appends(&mut calls);
        } else {
            require_observed(&mut calls);
        }
        let (required, optional): (Vec<Call>, Vec<Call>) =
            calls.into_iter().partition(Call::is_required);
        let mut pools = Vec::new();
        let mut pools_from: Map<_, Vec<u32>> = Map::default();
        let mut numbers = Map::default();
        for &Call {
            action, invoked, ..
        } in &optional
        {
            let number = *numbers.entry(action).or_insert_with(|| {
                pools_from
                    .entry(action.needs())
                    .or_default()
                    .push(pools.len() as u32);
                pools.push(Pool {
                    action,
                    invocations: Vec::new(),
                });
                pools.len() - 1
            });
            pools[number].invocations.push(invoked);
        }
        let (certain, possible) = (
            last_sources(model, &required, &required),
            last_sources(model, &optional, &required),
        );
        let sources_end = certain
            .into_iter()
            .zip(possible)
            .map(|sources| match sources {
                (_, Some(_)) => usize::MAX,
                (last, None) => last.map_or(0, |position| position + 1),
            });
        Self {
            model,
            sources_end: sources_end.collect(),
            required,
            pools,
            pools_from,
        }
    }

    pub fn start(&self) -> Configuration {
        let mut start = Configuration {
            state: INITIAL,
            admitted: 0,
            pending: Vec::new(),
            is_speculative: false,
        };
        self.settle(&mut start);
        start
    }

    /// Ranks usages. A write costs more than a compare-and-set, because it fits any state.
    pub fn cost(&self, usage: &Usage) -> u32 {
        let cost = |&(pool, count): &(u32, u32)| match self.pools[pool as usize].action {
            Action::Write(_) => 4 * count,
            _ => count,
        };
        usage.0.iter().map(cost).sum()
    }

    /// Adds the configurations after one more call, the most promising first.
    pub fn successors(
        &self,
        from: &Configuration,
        usage: &Usage,
        out: &mut Vec<(Configuration, Usage)>,
    ) {
        let step = |action| match action {
            Action::Write(_) if from.is_speculative => None,
            _ => self.model.step(from.state, action),
        };
        let actions: Vec<Action> = from
            .pending
            .iter()
            .map(|&call| self.call(call).action)
            .collect();
        let mut blocked = Vec::new();
        for (position, &action) in actions.iter().enumerate() {
            match step(action) {
                Some(_) if actions[..position].contains(&action) => {}
                Some(state) => {
                    if let Some(next) = self.advance(from, state, Some(position)) {
                        // The call that unblocks the most urgent one goes first.
                        let is_urgent = position > 0
                            && actions[0].needs() == Some(state)
                            && state != from.state
                            && step(actions[0]).is_none();
                        out.insert(if is_urgent { 0 } else { out.len() }, (next, usage.clone()));
                    }
                }
                None if matches!(action, Action::Write(_)) => {}
                None => blocked.push(action),
            }
        }
        if blocked.is_empty() && !self.model.has_appends() {
            return;
        }
        let deadline = self.call(from.pending[0]).returned;
        let mut reached = vec![from.state];
        // A compare-and-set comes first: using it saves a write that would reach the same state.
        let groups = [Some(from.state), None].map(|needed| self.pools_from.get(&needed));
        for &number in groups.into_iter().flatten().flatten() {
            let pool = &self.pools[number as usize];
            let unused = pool.invocations.get(usage.of(number) as usize);
            if unused.is_none_or(|&invoked| invoked > deadline) || actions.contains(&pool.action) {
                continue;
            }
            let Some(state) = step(pool.action) else {
                continue;
            };
            let is_useful = if self.model.has_appends() {
                state != UNOBSERVED && state != from.state
            } else {
                let unblocks = |&action: &Action| self.model.step(state, action).is_some();
                (blocked.iter().any(unblocks) || self.pools_from.contains_key(&Some(state)))
                    && !reached.contains(&state)
            };
            if is_useful {
                reached.push(state);
                out.extend(
                    self.advance(from, state, None)
                        .map(|next| (next, usage.with(number))),
                );
            }
        }
    }

    fn call(&self, position: u32) -> &Call {
        &self.required[position as usize]
    }

    /// Moves to `state` by the pending call at `position`, or by an indeterminate call.
    fn advance(
        &self,
        from: &Configuration,
        state: State,
        position: Option<usize>,
    ) -> Option<Configuration> {
        let mut next = Configuration {
            state,
            ..from.clone()
        };
        if let Some(position) = position {
            next.pending.remove(position);
        }
        self.settle(&mut next);
        next.is_speculative = next.progress() == from.progress();
        (!self.is_doomed(&next)).then_some(next)
    }

    /// Linearizes the reads that the state allows, and admits the calls that no pending one precedes.
    fn settle(&self, configuration: &mut Configuration) {
        let Configuration {
            state,
            admitted,
            pending,
            ..
        } = configuration;
        let is_satisfied = |call: &Call| {
            call.action.is_read_only() && self.model.step(*state, call.action).is_some()
        };
        pending.retain(|&call| !is_satisfied(self.call(call)));
        while let Some(call) = self.required.get(*admitted)
            && pending
                .first()
                .is_none_or(|&first| call.invoked <= self.call(first).returned)
        {
            if !is_satisfied(call) {
                let at =
                    pending.partition_point(|&other| self.call(other).returned <= call.returned);
                pending.insert(at, *admitted as u32);
            }
            *admitted += 1;
        }
    }

    fn is_doomed(&self, configuration: &Configuration) -> bool {
        let Configuration {
            state,
            admitted,
            pending,
            ..
        } = configuration;
        let upcoming = (*admitted..self.required.len()).take(2 * pending.len() + 4);
        let mut nearby = pending.iter().map(|&call| call as usize).chain(upcoming);
        nearby.any(|position| {
            self.sources_end[position] <= *admitted
                && self.required[position].action.needs().is_some_and(|goal| {
                    let mut settable = pending
                        .iter()
                        .filter_map(|&call| self.call(call).action.sets());
                    !self.model.leads_to(*state, goal)
                        && !settable.any(|state| self.model.leads_to(state, goal))
                })
        })
    }
}

/// Gives a return time to each indeterminate call that is the only writer of an observed value.
fn require_observed(calls: &mut [Call]) {
    let mut sole_writers = Map::from_iter([(INITIAL, None)]);
    for (position, call) in calls.iter().enumerate() {
        if let Some(state) = call.action.sets() {
            sole_writers
                .entry(state)
                .and_modify(|writer| *writer = None)
                .or_insert(Some(position));
        }
    }
    for position in (0..calls.len()).rev() {
        let observer = calls[position];
        if let Some(&Some(writer)) = observer
            .action
            .needs()
            .and_then(|state| sole_writers.get(&state))
        {
            let writer = &mut calls[writer];
            writer.returned = observer.returned.clamp(writer.invoked, writer.returned);
        }
    }
}

/// For each observer, the position of the last of `writers` from which its state may stem.
fn last_sources(model: &Model<'_>, writers: &[Call], observers: &[Call]) -> Vec<Option<usize>> {
    let group = |state: State| (!model.has_appends()).then_some(state);
    let mut groups: Map<_, Vec<(usize, State)>> = Map::default();
    for (position, writer) in writers.iter().enumerate() {
        if let Some(state) = writer.action.sets().filter(|&state| state != UNOBSERVED) {
            groups
                .entry(group(state))
                .or_default()
                .push((position, state));
        }
    }
    let last_source = |observer: &Call| {
        let goal = observer.action.needs()?;
        let group = groups.get(&group(goal))?;
        let in_time = group.partition_point(|&(at, _)| writers[at].invoked <= observer.returned);
        let source = group[..in_time]
            .iter()
            .rfind(|&&(_, state)| model.leads_to(state, goal));
        source.map(|&(at, _)| at)
    };
    observers.iter().map(last_source).collect()
}

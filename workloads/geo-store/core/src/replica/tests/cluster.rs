//! Three replicas for the property suite: runs a schedule, records the history, and compares values with the specification.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;

use super::choices::choose;
use super::harness::*;
use super::specification::{Action, Event, Specification};
use crate::api::{DataType, Operation};
use crate::causal::{Actor, VersionVector};
use crate::replica::encoding::{decode_rows, delta_header};
use crate::replica::entry::Entry;
use crate::replica::{Delta, ReplicaConfig};

pub const REPLICAS: usize = 3;

#[derive(Clone, Debug)]
pub enum Input {
    /// An operation of a type. `choice` selects its arguments.
    Write {
        at: usize,
        target: &'static str,
        data_type: DataType,
        choice: u8,
    },
    Delete {
        at: usize,
        target: &'static str,
    },
    /// Delivers any earlier delta, counted from the newest.
    Deliver {
        to: usize,
        age: usize,
    },
    /// Anti-entropy, or read repair of the key `k`.
    Pull {
        to: usize,
        from: usize,
        is_complete: bool,
    },
    Restart(usize),
    Flush(usize),
    Maintain {
        at: usize,
        max_rows: usize,
    },
    /// Gives all replicas all updates, and checks their values.
    Settle {
        by_deltas: bool,
    },
}

#[derive(Default)]
struct Knowledge {
    events: BTreeSet<usize>,
    frontier: VersionVector,
    /// A version that all replicas had, and all updates at that moment. It becomes the frontier once the replica has those.
    next_frontier: Option<(VersionVector, VersionVector)>,
}

pub struct Cluster {
    members: [Member; REPLICAS],
    knowledge: [Knowledge; REPLICAS],
    history: Vec<Event>,
    actors: Vec<Actor>,
    /// Each delta, with its event unless maintenance made it.
    deltas: Vec<(Delta, Option<usize>)>,
    /// The tombstones of hidden counters. They carry increments too, so only `deliver_all` sends them.
    resets: Vec<Delta>,
}

impl Cluster {
    pub fn new(max_deleted_bytes: usize, max_reset_bytes: usize) -> Self {
        let config = |number: u64| ReplicaConfig {
            max_deleted_bytes,
            max_reset_bytes,
            ..config(number << 32, LAYOUT)
        };
        Self {
            members: [1, 2, 3].map(|number| Member::open(CountingStore::default(), config(number))),
            resets: Vec::new(),
            knowledge: Default::default(),
            history: Vec::new(),
            actors: Vec::new(),
            deltas: Vec::new(),
        }
    }

    pub fn step(&mut self, input: Input) -> TestCaseResult {
        match input {
            Input::Write {
                at,
                target,
                data_type,
                choice,
            } => {
                let (operation, action) = choose(
                    &mut self.members,
                    self.history.len() as u64,
                    at,
                    target,
                    data_type,
                    choice,
                );
                self.write(at, target, operation, action);
            }
            Input::Delete { at, target } => {
                self.write(at, target, Operation::Delete, Action::Delete)
            }
            Input::Deliver { to, age } if !self.deltas.is_empty() => {
                self.deliver(to, self.deltas.len() - 1 - age % self.deltas.len())
            }
            Input::Deliver { .. } => {}
            Input::Pull {
                to,
                from,
                is_complete,
            } => self.pull(to, from, is_complete),
            Input::Restart(at) => {
                let replica = &self.members[at].replica;
                let before = (
                    replica.tree(0).clone(),
                    replica.stats(),
                    replica.version(0).clone(),
                );
                self.members[at].restart();
                let replica = &self.members[at].replica;
                prop_assert_eq!(
                    before,
                    (
                        replica.tree(0).clone(),
                        replica.stats(),
                        replica.version(0).clone()
                    )
                );
            }
            Input::Flush(at) => drop(self.members[at].flush()),
            Input::Maintain { at, max_rows } => self.maintain(at, max_rows),
            Input::Settle { by_deltas } => self.settle(by_deltas)?,
        }
        self.collect_resets();
        Ok(())
    }

    /// Returns whether there were any.
    fn collect_resets(&mut self) -> bool {
        let count = self.resets.len();
        for member in &mut self.members {
            self.resets.extend(member.replica.take_resets());
        }
        self.resets.len() > count
    }

    /// Checks that the replicas converge, that maintenance leaves no garbage, and that old deltas then change nothing.
    pub fn finish(&mut self) -> TestCaseResult {
        self.settle(self.history.len().is_multiple_of(2))?;
        // A round removes hidden contents, a mask or one level of unused markers, or folds a counter. The next two prune
        // the tombstones.
        for _ in 0..20 {
            (0..REPLICAS).for_each(|at| self.maintain(at, usize::MAX));
            self.deliver_all();
        }
        self.check_values()?;
        let specification = Specification::of(&self.history);
        let keys = ["k/", "other/"]
            .iter()
            .filter(|key| !specification.values(key).is_empty())
            .count() as u64;
        for member in &self.members {
            let stats = member.replica.stats();
            prop_assert_eq!(
                (stats.keys, stats.tombstones, stats.rows == 0),
                (keys, 0, keys == 0)
            );
            prop_assert_eq!(member.root(), self.members[0].root());
            prop_assert_eq!(member.version(), self.members[0].version());
        }
        Ok(())
    }

    /// For each entry, its states in all deltas.
    pub fn entry_versions(&self) -> impl Iterator<Item = Vec<Entry>> {
        let mut versions: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (delta, _) in self.deltas.iter().rev() {
            for (key, row) in decode_rows(delta_header(delta).unwrap().2, delta).unwrap() {
                for entry in row.entries {
                    versions
                        .entry((key.clone(), entry.id))
                        .or_default()
                        .push(entry);
                }
            }
        }
        versions.into_values()
    }

    fn write(&mut self, at: usize, target: &str, operation: Operation, action: Action) {
        // An operation that fails or changes nothing is not part of the history.
        let executed = self.members[at].try_run(target, operation);
        let deltas = executed.map_or_else(|_| Vec::new(), |it| it.deltas);
        if deltas.is_empty() {
            return;
        }
        let (position, known) = (self.history.len(), &mut self.knowledge[at].events);
        self.history.push(Event {
            target: format!("{target}/"),
            action,
            observed: known.clone(),
        });
        known.insert(position);
        self.actors.push(self.members[at].actor());
        self.deltas
            .extend(deltas.into_iter().map(|delta| (delta, Some(position))));
    }

    fn deliver(&mut self, to: usize, index: usize) {
        let (delta, position) = &self.deltas[index];
        self.members[to].apply([delta]);
        let Some(position) = *position else {
            return;
        };
        // A replica knows an event wholly or not at all.
        let parts = self.deltas.iter().filter(|it| it.1 == Some(position));
        self.members[to].apply(parts.map(|(delta, _)| delta));
        // An increment's delta is cumulative, so it also delivers its actor's earlier increments of that counter.
        let counter = |at: usize| match self.history[at].action {
            Action::Increment(data_type, _) => {
                Some((data_type, &self.history[at].target, self.actors[at]))
            }
            _ => None,
        };
        let implied = (0..position)
            .filter(|at| counter(position).is_some() && counter(*at) == counter(position));
        self.knowledge[to].events.extend(implied.chain([position]));
    }

    fn deliver_all(&mut self) {
        for member in &mut self.members {
            member.apply(self.deltas.iter().rev().map(|(delta, _)| delta));
        }
        self.collect_resets();
        for member in &mut self.members {
            member.apply(&self.resets);
        }
    }

    fn pull(&mut self, to: usize, from: usize, is_complete: bool) {
        let Ok([member, peer]) = self.members.get_disjoint_mut([to, from]) else {
            return;
        };
        if is_complete {
            member.pull(peer);
        } else {
            member.pull_range(peer, 0, member.replica.command_range(&command("k", [])), 1);
        }
        let events = self.knowledge[from].events.iter().copied();
        let events: Vec<_> = events
            .filter(|at| is_complete || self.history[*at].target.starts_with("k/"))
            .collect();
        self.knowledge[to].events.extend(events);
    }

    fn maintain(&mut self, at: usize, max_rows: usize) {
        let (mut stable, mut all) = (self.members[0].version(), VersionVector::default());
        for member in &self.members {
            stable.meet(member.replica.version(0));
            all.join(member.replica.version(0));
        }
        let running = self.members.each_ref().map(Member::actor);
        let (member, knowledge) = (&mut self.members[at], &mut self.knowledge[at]);
        knowledge.next_frontier.get_or_insert((stable, all));
        if let Some((stable, _)) = knowledge
            .next_frontier
            .take_if(|(_, all)| member.version().dominates(all))
        {
            knowledge.frontier = stable;
        }
        if max_rows.is_multiple_of(2) {
            let replica = &mut member.replica;
            replica.reset_hidden_counters(0, member.now_ms).unwrap();
        }
        let deltas = member.maintain(&knowledge.frontier, (at == 0).then_some(&running), max_rows);
        self.deltas
            .extend(deltas.into_iter().map(|delta| (delta, None)));
    }

    fn settle(&mut self, by_deltas: bool) -> TestCaseResult {
        if by_deltas {
            self.deliver_all();
        } else {
            loop {
                for (to, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
                    self.pull(to, from, true);
                }
                if !self.collect_resets() {
                    break;
                }
            }
        }
        for knowledge in &mut self.knowledge {
            knowledge.events = (0..self.history.len()).collect();
        }
        self.check_values()
    }

    fn check_values(&mut self) -> TestCaseResult {
        let specification = Specification::of(&self.history);
        for target in ["k", "other", "k/f", "k/g", "k/f/x"] {
            let expected = specification.values(&format!("{target}/"));
            for member in &mut self.members {
                let mut found = Vec::new();
                // A path through something other than a map is an error.
                if member.try_run(target, Operation::Describe).is_ok()
                    && let Some(item) = member.item(target, None)
                {
                    found.push((item.description.data_type, show(&item.value)));
                    for loser in item.description.conflicting_types {
                        found.push((
                            loser,
                            show(&member.item(target, Some(loser)).unwrap().value),
                        ));
                    }
                }
                prop_assert_eq!(&found, &expected, "{}", target);
                for (data_type, _) in found {
                    // With a session the rows are counted, and without one the index is read.
                    let count = command(target, [Operation::Count(data_type)]);
                    let [rows, index] = [Some(&Default::default()), None]
                        .map(|session| member.execute(&count, session).ok().map(|it| it.outcomes));
                    prop_assert_eq!(rows, index, "{}", target);
                }
            }
        }
        Ok(())
    }
}

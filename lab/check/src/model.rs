//! The sequential specification of one key: a register with compare-and-set, a mutex, or a string
//! with append. States are integers, so that searches copy and compare them cheaply.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use quorate_history::{History, Operation, Outcome, Value};

use crate::select::{Map, malformed};

/// The number of a register's value. For a string, the index of the first observed string that
/// begins with it (high half) and its length (low half).
pub(crate) type State = u64;

/// The missing key, the empty string or the free mutex.
pub(crate) const INITIAL: State = 0;
/// Stands for all states that no operation observes, which are interchangeable.
pub(crate) const UNOBSERVED: State = State::MAX;
const LOCKED: State = 1;

/// The return time of an indeterminate call.
pub(crate) const NEVER: u64 = u64::MAX;

/// A request together with its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    Read(State),
    /// A compare-and-set that found another state than this one.
    Mismatch(State),
    Write(State),
    Cas(State, State),
    /// The index of a suffix.
    Append(usize),
}

impl Action {
    /// The only state in which it can take effect.
    pub fn needs(self) -> Option<State> {
        match self {
            Self::Read(state) | Self::Cas(state, _) => Some(state),
            _ => None,
        }
    }

    /// The state that it sets.
    pub fn sets(self) -> Option<State> {
        match self {
            Self::Write(state) | Self::Cas(_, state) => Some(state),
            _ => None,
        }
    }

    pub fn is_read_only(self) -> bool {
        matches!(self, Self::Read(_) | Self::Mismatch(_))
    }
}

/// An operation that took effect or may have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    /// Its index in the history.
    pub index: usize,
    pub invoked: u64,
    pub returned: u64,
    pub action: Action,
}

impl Call {
    pub fn is_required(&self) -> bool {
        self.returned != NEVER
    }

    /// The same call with an unknown outcome. A read then says nothing.
    pub fn indeterminate(self) -> Option<Self> {
        (!self.action.is_read_only()).then_some(Self {
            returned: NEVER,
            ..self
        })
    }
}

/// The transition function of one key. Both tables are empty unless the key has appends.
#[derive(Default)]
pub(crate) struct Model<'a> {
    /// The strings that were read, sorted.
    observed: Vec<&'a str>,
    suffixes: Vec<&'a str>,
}

impl<'a> Model<'a> {
    /// Translates the operations of one key, and keeps their order.
    pub fn compile(history: &'a History, indices: &[usize]) -> Result<(Self, Vec<Call>)> {
        let all = indices.iter().map(|&i| (i, &history.operations[i]));
        let has = |f: &str| all.clone().any(|(_, o)| o.f == f);
        let operations: Vec<_> = all
            .clone()
            .filter(|(_, o)| o.is_ok() || o.outcome == Outcome::Info && !o.is_read())
            .collect();
        let mut model = Self::default();
        let actions = if has("append") {
            model.string_actions(history, &operations)?
        } else if has("acquire") || has("release") {
            mutex_actions(history, &operations)?
        } else {
            register_actions(history, &operations)?
        };
        let calls = operations
            .iter()
            .zip(actions)
            .filter_map(|(&(index, o), action)| {
                let call = Call {
                    index,
                    invoked: o.invoked,
                    returned: o.returned.max(o.invoked),
                    action: action?,
                };
                if o.is_ok() {
                    Some(call)
                } else {
                    call.indeterminate()
                }
            });
        Ok((model, calls.collect()))
    }

    pub fn has_appends(&self) -> bool {
        !self.observed.is_empty()
    }

    /// The state after `action`, or `None` if its response is impossible in `state`.
    #[inline]
    pub fn step(&self, state: State, action: Action) -> Option<State> {
        match action {
            Action::Read(read) => (state == read).then_some(state),
            Action::Mismatch(expected) => (state != expected).then_some(state),
            Action::Write(new) => Some(new),
            Action::Cas(old, new) => (state == old).then_some(new),
            Action::Append(suffix) => Some(self.append(state, self.suffixes[suffix])),
        }
    }

    /// Whether `state` is the observed state `goal`, or appends could make it so.
    #[inline]
    pub fn leads_to(&self, state: State, goal: State) -> bool {
        state == goal
            || self.has_appends() && state < goal && self.text(goal).starts_with(self.text(state))
    }

    /// Turns an append into a compare-and-set if a read shows the only state in which it can have
    /// taken effect. A search then has no orders of concurrent appends to try.
    pub fn pin_appends(&self, calls: &mut [Call]) {
        // The call that contributes each piece of text, or `None` if there are several.
        let mut pieces: Map<&str, Option<usize>> = Map::default();
        let mut reads = BTreeMap::new();
        for (position, call) in calls.iter().enumerate() {
            let piece = match call.action {
                Action::Append(suffix) => self.suffixes[suffix],
                Action::Write(state) if state != UNOBSERVED => self.text(state),
                Action::Read(state) => {
                    reads.entry(state).or_insert(call.returned);
                    continue;
                }
                _ => continue,
            };
            pieces
                .entry(piece)
                .and_modify(|call| *call = None)
                .or_insert(Some(position));
        }
        let lengths: BTreeSet<usize> = pieces.keys().map(|piece| piece.len()).collect();
        let mut longest = Vec::from_iter(reads.into_iter().rev());
        longest.dedup_by(|shorter, longer| self.leads_to(shorter.0, longer.0));
        for (goal, returned) in longest {
            let mut state = INITIAL;
            loop {
                let rest = &self.text(goal)[self.text(state).len()..];
                let mut matches = lengths
                    .range(1..)
                    .filter_map(|&length| pieces.get_key_value(rest.get(..length)?));
                let (Some((piece, &source)), None) = (matches.next(), matches.next()) else {
                    break;
                };
                let next = self.append(state, piece);
                if let Some(call) = source.map(|position| &mut calls[position]) {
                    call.returned = returned.clamp(call.invoked, call.returned);
                    if matches!(call.action, Action::Append(_)) {
                        call.action = Action::Cas(state, next);
                    }
                }
                state = next;
            }
        }
    }

    fn text(&self, state: State) -> &str {
        &self.observed[(state >> 32) as usize][..state as u32 as usize]
    }

    fn append(&self, state: State, suffix: &str) -> State {
        if state == UNOBSERVED {
            return UNOBSERVED;
        }
        let (prefix, first) = (self.text(state), (state >> 32) as usize);
        let is_smaller = |text: &&str| text.strip_prefix(prefix).is_some_and(|rest| rest < suffix);
        let index = first + self.observed[first..].partition_point(is_smaller);
        match self
            .observed
            .get(index)
            .and_then(|text| text.strip_prefix(prefix))
        {
            Some(rest) if rest.starts_with(suffix) => {
                ((index as u64) << 32) | (prefix.len() + suffix.len()) as u64
            }
            _ => UNOBSERVED,
        }
    }

    fn string_actions(
        &mut self,
        history: &History,
        operations: &[(usize, &'a Operation)],
    ) -> Result<Vec<Option<Action>>> {
        /// Bounds the bytes scanned for unobserved suffixes, which only speeds up the search.
        const MAX_SCAN: usize = 1 << 30;
        let reads = operations.iter().filter(|(_, o)| o.is_read());
        self.observed = reads
            .filter_map(|(_, o)| o.result.as_str())
            .chain([""])
            .collect();
        self.observed.sort_unstable();
        self.observed.dedup();
        let mut longest: Vec<&str> = self.observed.iter().rev().copied().collect();
        longest.dedup_by(|shorter, longer| longer.starts_with(*shorter));
        let all_text = longest.concat();
        let can_scan = all_text.len().saturating_mul(operations.len()) < MAX_SCAN;
        let mut numbers = Map::default();
        let mut actions = Vec::new();
        for &(index, operation) in operations {
            let text = match if operation.is_read() {
                &operation.result
            } else {
                &operation.value
            } {
                Value::Null => "",
                Value::String(text) => text,
                _ => {
                    return Err(malformed(
                        history,
                        index,
                        "a string, because the key has appends",
                    ));
                }
            };
            actions.push(Some(match operation.f.as_str() {
                "read" | "get" => Action::Read(self.append(INITIAL, text)),
                "write" | "put" => Action::Write(self.append(INITIAL, text)),
                "delete" => Action::Write(INITIAL),
                "append" if can_scan && !all_text.contains(text) => Action::Write(UNOBSERVED),
                "append" => Action::Append(*numbers.entry(text).or_insert_with(|| {
                    self.suffixes.push(text);
                    self.suffixes.len() - 1
                })),
                _ => return Err(malformed(history, index, "get, put, append or delete")),
            }));
        }
        Ok(actions)
    }
}

fn mutex_actions(
    history: &History,
    operations: &[(usize, &Operation)],
) -> Result<Vec<Option<Action>>> {
    let action = |&(index, o): &(usize, &Operation)| match o.f.as_str() {
        "acquire" if o.result == false => Ok(Some(Action::Read(LOCKED))),
        "acquire" => Ok(Some(Action::Cas(INITIAL, LOCKED))),
        "release" if o.result != false => Ok(Some(Action::Cas(LOCKED, INITIAL))),
        // A write goes to the resource that the lock guards.
        "release" | "write" => Ok(None),
        _ => Err(malformed(history, index, "acquire or release")),
    };
    operations.iter().map(action).collect()
}

/// The values that an operation on a register involves.
pub(crate) struct Access<'a> {
    /// The value that it read or compared with.
    pub compared: Option<&'a Value>,
    pub written: Option<&'a Value>,
    /// Whether the register held another value than `compared`.
    pub is_mismatch: bool,
}

impl<'a> Access<'a> {
    pub fn of(history: &'a History, index: usize) -> Result<Self> {
        let o = &history.operations[index];
        let is_mismatch = o.f == "cas" && o.is_ok() && o.result == false;
        let (compared, written) = match (o.f.as_str(), o.value.as_array().map(Vec::as_slice)) {
            // In a store of strings, a missing key reads as the empty string.
            ("get", _) if o.result == "" => (Some(&Value::Null), None),
            ("put", _) if o.value == "" => (None, Some(&Value::Null)),
            ("read" | "get", _) => (Some(&o.result), None),
            ("write" | "put", _) => (None, Some(&o.value)),
            ("delete", _) => (None, Some(&Value::Null)),
            ("cas", Some([old, new])) => (Some(old), (!is_mismatch).then_some(new)),
            _ => {
                return Err(malformed(
                    history,
                    index,
                    "read, write, delete or cas [old, new]",
                ));
            }
        };
        Ok(Self {
            compared,
            written,
            is_mismatch,
        })
    }
}

fn register_actions(
    history: &History,
    operations: &[(usize, &Operation)],
) -> Result<Vec<Option<Action>>> {
    let accesses = operations
        .iter()
        .map(|&(index, _)| Access::of(history, index));
    let accesses = accesses.collect::<Result<Vec<_>>>()?;
    let mut states: Map<&Value, State> = Map::from_iter([(&Value::Null, INITIAL)]);
    for value in accesses.iter().filter_map(|access| access.compared) {
        let next = states.len() as State;
        states.entry(value).or_insert(next);
    }
    let state = |value: &Value| states.get(value).copied().unwrap_or(UNOBSERVED);
    let action = |access: &Access<'_>| match (access.compared.map(state), access.written.map(state))
    {
        (Some(old), Some(new)) if old != new => Some(Action::Cas(old, new)),
        (Some(old), _) if access.is_mismatch => Some(Action::Mismatch(old)),
        (Some(old), _) => Some(Action::Read(old)),
        (None, new) => new.map(Action::Write),
    };
    Ok(accesses.iter().map(action).collect())
}

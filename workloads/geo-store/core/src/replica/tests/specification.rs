//! The executable specification of every GeoStore type: its value as a function of the history of operations.
//!
//! An operation survives unless one that observed it cancels it. Each type's value is defined over the surviving operations.
//! Nothing here knows about rows, entries or merging. `expiry_specification` adds time.

use std::collections::{BTreeMap, BTreeSet};

use strum::VariantArray;

use crate::api::DataType;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Increment(DataType, i64),
    Add(DataType, String),
    Remove(DataType, String),
    WriteLww {
        value: String,
        timestamp: u64,
    },
    WriteField {
        name: String,
        value: String,
        timestamp: u64,
    },
    /// A write of a max or min register, with the value that a read returned just before it.
    WriteExtreme {
        data_type: DataType,
        value: i64,
        read: Option<i64>,
    },
    /// A write of an MV register, with the values of the read that gave its context. Values are unique.
    WriteSibling {
        value: String,
        replaces: Vec<String>,
    },
    Delete,
}

#[derive(Clone, Debug)]
pub struct Event {
    /// The key and path, each followed by a slash.
    pub target: String,
    pub action: Action,
    /// The positions in the history of the events that it had observed.
    pub observed: BTreeSet<usize>,
}

fn cancels(later: &Event, position: usize, earlier: &Event) -> bool {
    use Action::*;
    let is_observed = later.observed.contains(&position);
    match (&later.action, &earlier.action) {
        (Delete, _) => is_observed && earlier.target.starts_with(&later.target),
        _ if later.target != earlier.target => false,
        (WriteSibling { replaces, .. }, WriteSibling { value, .. }) => replaces.contains(value),
        _ if !is_observed => false,
        (Add(a, x) | Remove(a, x), Add(b, y)) => (a, x) == (b, y),
        (WriteLww { .. }, WriteLww { .. } | Increment(DataType::PnCounter, _)) => true,
        (WriteField { name: a, .. }, WriteField { name: b, .. }) => a == b,
        (WriteExtreme { data_type: a, .. }, WriteExtreme { data_type: b, .. }) => a == b,
        _ => false,
    }
}

/// The surviving events of a history.
pub struct Specification<'a>(Vec<&'a Event>);

impl<'a> Specification<'a> {
    pub fn of(history: &'a [Event]) -> Self {
        let survives = |(at, event): &(usize, &Event)| {
            !history[at + 1..]
                .iter()
                .any(|later| cancels(later, *at, event))
        };
        Self(
            history
                .iter()
                .enumerate()
                .filter(survives)
                .map(|(_, event)| event)
                .collect(),
        )
    }

    /// The types of a target with their values, the winner first.
    pub fn values(&self, target: &str) -> Vec<(DataType, String)> {
        let types = DataType::VARIANTS.iter().rev();
        types
            .filter_map(|data_type| Some((*data_type, self.value(target, *data_type)?)))
            .collect()
    }

    fn value(&self, target: &str, data_type: DataType) -> Option<String> {
        let events = self.0.iter().filter(|event| event.target == target);
        let actions: Vec<_> = events.map(|event| &event.action).collect();
        let base = lww(&actions).and_then(|value| value.parse::<i64>().ok());
        match data_type {
            DataType::PnCounter if base.is_some() => None,
            DataType::GCounter | DataType::PnCounter => {
                counter(&actions, data_type).map(|sum| sum.to_string())
            }
            DataType::LwwRegister => match base {
                Some(base) => {
                    Some((base + counter(&actions, DataType::PnCounter).unwrap_or(0)).to_string())
                }
                None => lww(&actions),
            },
            DataType::MaxRegister => numbers(&actions, data_type)
                .iter()
                .max()
                .map(i64::to_string),
            DataType::MinRegister => numbers(&actions, data_type)
                .iter()
                .min()
                .map(i64::to_string),
            DataType::JsonRegister => json(&actions),
            DataType::MvRegister => siblings(&actions),
            DataType::GSet | DataType::TwoPhaseSet | DataType::OrSet => set(&actions, data_type),
            DataType::OrMap => self.map(target),
            DataType::SortedSet | DataType::HyperLogLog | DataType::List => None,
        }
    }

    /// A map has the fields that have a value.
    fn map(&self, target: &str) -> Option<String> {
        let names = self
            .0
            .iter()
            .filter_map(|event| Some(event.target.strip_prefix(target)?.split_once('/')?.0));
        let field = |name| {
            Some(format!(
                "{name}={}",
                self.values(&format!("{target}{name}/")).first()?.1
            ))
        };
        let fields: Vec<_> = names
            .collect::<BTreeSet<_>>()
            .into_iter()
            .filter_map(field)
            .collect();
        (!fields.is_empty()).then(|| format!("{{{}}}", fields.join(" ")))
    }
}

/// A counter is the sum of its increments.
fn counter(actions: &[&Action], wanted: DataType) -> Option<i64> {
    let amounts = actions.iter().filter_map(|action| match action {
        Action::Increment(data_type, by) if *data_type == wanted => Some(*by),
        _ => None,
    });
    amounts.reduce(|sum, by| sum + by)
}

/// An LWW register has the value with the latest timestamp.
fn lww(actions: &[&Action]) -> Option<String> {
    let writes = actions.iter().filter_map(|action| match action {
        Action::WriteLww { value, timestamp } => Some((timestamp, value)),
        _ => None,
    });
    writes.max().map(|(_, value)| value.clone())
}

/// A max or min register chooses among the written numbers and those that their writers had read.
fn numbers(actions: &[&Action], wanted: DataType) -> Vec<i64> {
    let numbers = actions.iter().flat_map(|action| match action {
        Action::WriteExtreme {
            data_type,
            value,
            read,
        } if *data_type == wanted => [Some(*value), *read],
        _ => [None, None],
    });
    numbers.flatten().collect()
}

/// A JSON register has each field's latest value, unless that is `null`.
fn json(actions: &[&Action]) -> Option<String> {
    let mut latest = BTreeMap::new();
    for action in actions {
        if let Action::WriteField {
            name,
            value,
            timestamp,
        } = action
        {
            let field = latest.entry(name).or_insert((timestamp, value));
            *field = (timestamp, value).max(*field);
        }
    }
    let fields = latest.iter().filter(|(_, (_, value))| *value != "null");
    let fields: Vec<_> = fields
        .map(|(name, (_, value))| format!("\"{name}\":{value}"))
        .collect();
    (!latest.is_empty()).then(|| format!("{{{}}}", fields.join(",")))
}

/// An MV register has all values.
fn siblings(actions: &[&Action]) -> Option<String> {
    let values = actions.iter().filter_map(|action| match action {
        Action::WriteSibling { value, .. } => Some(value.as_str()),
        _ => None,
    });
    let values = Vec::from_iter(values.collect::<BTreeSet<_>>());
    (!values.is_empty()).then(|| values.join("|"))
}

/// A set has the added elements. In a 2P-set, a removal also excludes the additions that it has not observed.
fn set(actions: &[&Action], wanted: DataType) -> Option<String> {
    let (mut added, mut removed) = (BTreeSet::new(), BTreeSet::new());
    for action in actions {
        match action {
            Action::Add(data_type, element) if *data_type == wanted => {
                added.insert(element.as_str())
            }
            Action::Remove(DataType::TwoPhaseSet, element) if wanted == DataType::TwoPhaseSet => {
                removed.insert(element.as_str())
            }
            _ => false,
        };
    }
    let members: Vec<_> = added.difference(&removed).copied().collect();
    (added.len() + removed.len() > 0).then(|| format!("[{}]", members.join(" ")))
}

//! Updates, and their evaluation.

use std::sync::Arc;

use super::condition::check_type;
use super::path::{Path, Projection, Slot};
use crate::error::{Result, reject};
use crate::value::{Item, Value, check_updated_size, item_size};

const WRONG_TYPE: &str = "An operand in the update expression has an incorrect data type";

/// The right-hand side of a `SET` action.
#[derive(Clone, Debug)]
pub enum Term {
    Path(Path),
    Value(Arc<Value>),
    IfNotExists(Path, Box<Term>),
    ListAppend(Box<[Term; 2]>),
    Plus(Box<[Term; 2]>),
    Minus(Box<[Term; 2]>),
}

#[derive(Clone, Debug)]
pub enum Action {
    Set(Term),
    Remove,
    Add(Arc<Value>),
    Delete(Arc<Value>),
}

/// Actions on disjoint paths. Every operand and list index refers to the item before the update.
#[derive(Clone, Debug, Default)]
pub struct Update {
    actions: Vec<(Path, Action)>,
    pub targets: Projection,
    /// Whether a missing item stays missing.
    pub skips_missing_item: bool,
}

impl Update {
    pub fn new(mut actions: Vec<(Path, Action)>) -> Result<Self> {
        let targets = Projection::new(actions.iter().map(|(path, _)| path.clone()).collect())?;
        actions.sort_by(|one, two| one.0.cmp(&two.0));
        Ok(Self {
            actions,
            targets,
            skips_missing_item: false,
        })
    }

    pub fn apply(&self, old: &Item) -> Result<Item> {
        let (mut new, mut removed, mut written_bytes) = (old.clone(), Vec::new(), 0);
        for (path, action) in &self.actions {
            let (slot, current) = (path.slot(&mut new)?, path.get(old));
            let Some(value) = action.evaluate(current, old)? else {
                removed.extend(current.map(|_| path));
                continue;
            };
            // Checked at each step, because a short expression can copy a large value many times.
            written_bytes += value.size();
            check_updated_size(written_bytes)?;
            match slot {
                Slot::Member(members, name) => drop(members.insert(name.into(), value)),
                Slot::Index(elements, index) if current.is_some() => elements[index] = value,
                Slot::Index(elements, _) => elements.push(value),
            }
        }
        // In descending order, so that a removal shifts no element that is still to be removed.
        for path in removed.into_iter().rev() {
            match path.slot(&mut new)? {
                Slot::Member(members, name) => drop(members.remove(name)),
                Slot::Index(elements, index) => drop(elements.remove(index)),
            }
        }
        check_updated_size(item_size(&new))?;
        Ok(new)
    }
}

impl Action {
    /// The target's new value, or `None` to remove it.
    fn evaluate(&self, current: Option<&Value>, item: &Item) -> Result<Option<Value>> {
        Ok(match (self, current) {
            (Self::Set(term), _) => Some(term.evaluate(item)?),
            (Self::Remove, _) | (Self::Delete(_), None) => None,
            (Self::Add(value), None) => Some(Value::clone(value)),
            (Self::Add(value), Some(current)) => Some(match (current, &**value) {
                (Value::Number(left), Value::Number(right)) => Value::Number(left.plus(right)?),
                (Value::Set(kind, left), Value::Set(other, right)) if kind == other => {
                    Value::Set(*kind, left | right)
                }
                // Only `AttributeUpdates` can add a list.
                (Value::List(left), Value::List(right)) => {
                    Value::List([left.as_slice(), right].concat())
                }
                _ => reject!("{WRONG_TYPE}"),
            }),
            (Self::Delete(value), Some(current)) => match (current, &**value) {
                (Value::Set(kind, left), Value::Set(other, right)) if kind == other => {
                    (!left.is_subset(right)).then(|| Value::Set(*kind, left - right))
                }
                _ => reject!("{WRONG_TYPE}"),
            },
        })
    }
}

impl Term {
    /// Checks the operands of a function, `+` or `-`.
    pub fn call(name: &str, operands: Vec<Self>) -> Result<Self> {
        let count = operands.len();
        let pair = || match <[Self; 2]>::try_from(operands) {
            Ok(pair) => Ok(pair),
            Err(_) => reject!(
                "Incorrect number of operands for operator or function; \
                 operator or function: {name}, number of operands: {count}"
            ),
        };
        let typed = |pair: [Self; 2], type_name| -> Result<_> {
            for term in &pair {
                if let Self::Value(value) = term {
                    check_type(name, value, &[type_name])?;
                }
            }
            Ok(Box::new(pair))
        };
        match name {
            "+" => typed(pair()?, "N").map(Self::Plus),
            "-" => typed(pair()?, "N").map(Self::Minus),
            "list_append" => typed(pair()?, "L").map(Self::ListAppend),
            "if_not_exists" => match pair()? {
                [Self::Path(path), default] => Ok(Self::IfNotExists(path, Box::new(default))),
                _ => reject!(
                    "Operator or function requires a document path; operator or function: {name}"
                ),
            },
            _ => reject!("Invalid function name; function: {name}"),
        }
    }

    fn evaluate(&self, item: &Item) -> Result<Value> {
        let operands = match self {
            Self::Value(value) => return Ok(Value::clone(value)),
            Self::Path(path) => match path.get(item) {
                Some(value) => return Ok(value.clone()),
                None => reject!(
                    "The provided expression refers to an attribute that does not exist in the item"
                ),
            },
            Self::IfNotExists(path, default) => {
                return path
                    .get(item)
                    .cloned()
                    .map_or_else(|| default.evaluate(item), Ok);
            }
            Self::ListAppend(operands) | Self::Plus(operands) | Self::Minus(operands) => operands,
        };
        match (
            self,
            operands[0].evaluate(item)?,
            operands[1].evaluate(item)?,
        ) {
            (Self::Plus(_), Value::Number(left), Value::Number(right)) => {
                left.plus(&right).map(Value::Number)
            }
            (Self::Minus(_), Value::Number(left), Value::Number(right)) => {
                left.plus(&right.negated()).map(Value::Number)
            }
            (Self::ListAppend(_), Value::List(mut left), Value::List(right)) => {
                left.extend(right);
                let list = Value::List(left);
                check_updated_size(list.size())?;
                Ok(list)
            }
            _ => reject!("{WRONG_TYPE}"),
        }
    }
}

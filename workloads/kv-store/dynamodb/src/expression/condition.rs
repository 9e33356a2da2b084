//! Conditions and filters, and their evaluation.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;

use super::path::Path;
use crate::error::{Result, reject, require};
use crate::value::{Item, Value};

const MAX_IN_OPERANDS: usize = 100;

#[derive(Clone, Debug)]
pub enum Operand {
    Path(Path),
    Size(Path),
    /// Shared, because an expression may repeat a large value many times.
    Value(Arc<Value>),
}

/// A comparison or a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
    Between,
    In,
    Exists,
    NotExists,
    HasType,
    BeginsWith,
    Contains,
}

#[derive(Clone, Debug)]
pub enum Condition {
    /// Built by [`Condition::test`], which checks the number of operands.
    Test(Operator, Vec<Operand>),
    Not(Box<Condition>),
    And(Vec<Condition>),
    Or(Vec<Condition>),
}

/// Checks the type of a constant operand of the operator or function `name`.
pub fn check_type(name: &str, value: &Value, types: &[&str]) -> Result<()> {
    let actual = value.type_name();
    require!(
        types.contains(&actual),
        "Incorrect operand type for operator or function; \
        operator or function: {name}, operand type: {actual}"
    );
    Ok(())
}

/// A scalar as DynamoDB's messages show it.
fn quoted(value: &Value) -> String {
    let json = serde_json::json!(value).to_string().replace('"', "");
    format!("AttributeValue: {json:.1024}")
}

impl Condition {
    /// Combines one or more parts with `And` or `Or`.
    pub fn join(mut parts: Vec<Self>, many: fn(Vec<Self>) -> Self) -> Self {
        if parts.len() == 1 {
            parts.remove(0)
        } else {
            many(parts)
        }
    }

    /// Checks the operands of an operator, which the request calls `name`.
    pub fn test(operator: Operator, name: &str, operands: Vec<Operand>) -> Result<Self> {
        let (counts, types): (_, &[&str]) = match operator {
            Operator::Exists | Operator::NotExists => (1..=1, &Value::TYPE_NAMES),
            Operator::Eq | Operator::Ne | Operator::Contains => (2..=2, &Value::TYPE_NAMES),
            Operator::Lt | Operator::Le | Operator::Gt | Operator::Ge => (2..=2, &["S", "N", "B"]),
            Operator::Between => (3..=3, &["S", "N", "B"]),
            Operator::In => (2..=MAX_IN_OPERANDS + 1, &Value::TYPE_NAMES),
            Operator::HasType => (2..=2, &["S"]),
            Operator::BeginsWith => (2..=2, &["S", "B"]),
        };
        require!(
            operator != Operator::In || operands.len() <= *counts.end(),
            "The IN operator is provided with too many operands; number of operands: {}",
            operands.len() - 1
        );
        require!(
            counts.contains(&operands.len()),
            "Incorrect number of operands for operator or function; \
            operator or function: {name}, number of operands: {}",
            operands.len()
        );
        for operand in &operands {
            if let Operand::Value(value) = operand {
                check_type(name, value, types)?;
            }
        }
        match (operator, operands.as_slice()) {
            (Operator::Between, [_, Operand::Value(low), Operand::Value(high)]) => {
                let order = low.compare(high);
                let rule = match order {
                    Some(_) => "upper bound to be greater than or equal to lower bound",
                    None => "same data type for lower and upper bounds",
                };
                require!(
                    order.is_some_and(Ordering::is_le),
                    "The BETWEEN operator requires {rule}; \
                     lower bound operand: {}, upper bound operand: {}",
                    quoted(low),
                    quoted(high)
                );
            }
            (Operator::HasType, [_, Operand::Value(value)]) => {
                if let Value::String(name) = &**value {
                    require!(
                        Value::TYPE_NAMES.contains(&name.as_str()),
                        "Invalid attribute type name found; type: {name:.255}, \
                         valid types: {{B,NULL,SS,BOOL,L,BS,N,NS,S,M}}"
                    );
                }
            }
            (Operator::Exists | Operator::NotExists, [operand]) => {
                require!(
                    matches!(operand, Operand::Path(_)),
                    "Operator or function requires a document path; operator or function: {name}"
                );
            }
            _ => {}
        }
        Ok(Self::Test(operator, operands))
    }

    pub fn holds(&self, item: &Item) -> bool {
        match self {
            Self::Test(operator, operands) => operator.holds(operands, item),
            Self::Not(inner) => !inner.holds(item),
            Self::And(parts) => parts.iter().all(|part| part.holds(item)),
            Self::Or(parts) => parts.iter().any(|part| part.holds(item)),
        }
    }

    /// The top-level attributes that the condition reads.
    pub fn attributes(&self) -> Vec<&str> {
        let (mut names, mut pending) = (Vec::new(), vec![self]);
        while let Some(condition) = pending.pop() {
            match condition {
                Self::Test(_, operands) => {
                    names.extend(operands.iter().filter_map(|operand| match operand {
                        Operand::Path(path) | Operand::Size(path) => Some(path.attribute.as_str()),
                        Operand::Value(_) => None,
                    }))
                }
                Self::Not(inner) => pending.push(inner),
                Self::And(parts) | Self::Or(parts) => pending.extend(parts),
            }
        }
        names
    }
}

impl Operator {
    pub fn function(name: &str) -> Result<Self> {
        Ok(match name {
            "attribute_exists" => Self::Exists,
            "attribute_not_exists" => Self::NotExists,
            "attribute_type" => Self::HasType,
            "begins_with" => Self::BeginsWith,
            "contains" => Self::Contains,
            _ => reject!("Invalid function name; function: {name}"),
        })
    }

    pub fn infix(token: &str) -> Option<Self> {
        Some(match token.to_ascii_uppercase().as_str() {
            "=" => Self::Eq,
            "<>" | "!=" => Self::Ne,
            "<" => Self::Lt,
            "<=" => Self::Le,
            ">" => Self::Gt,
            ">=" => Self::Ge,
            "BETWEEN" => Self::Between,
            "IN" => Self::In,
            _ => return None,
        })
    }

    fn holds(self, operands: &[Operand], item: &Item) -> bool {
        let Some(subject) = operands[0].evaluate(item) else {
            return matches!(self, Self::NotExists | Self::Ne);
        };
        let argument = |index: usize| operands[index].evaluate(item);
        let equals = |index| argument(index).is_some_and(|other| other == subject);
        let is = |index, wanted: fn(Ordering) -> bool| {
            argument(index)
                .and_then(|other| subject.compare(&other))
                .is_some_and(wanted)
        };
        match self {
            Self::Exists => true,
            Self::NotExists => false,
            Self::Eq => equals(1),
            Self::Ne => !equals(1),
            Self::Lt => is(1, Ordering::is_lt),
            Self::Le => is(1, Ordering::is_le),
            Self::Gt => is(1, Ordering::is_gt),
            Self::Ge => is(1, Ordering::is_ge),
            Self::Between => is(1, Ordering::is_ge) && is(2, Ordering::is_le),
            Self::In => (1..operands.len()).any(equals),
            Self::HasType => {
                matches!(argument(1).as_deref(), Some(Value::String(name)) if name == subject.type_name())
            }
            Self::BeginsWith => argument(1).is_some_and(|prefix| begins_with(&subject, &prefix)),
            Self::Contains => argument(1).is_some_and(|part| contains(&subject, &part)),
        }
    }
}

fn begins_with(whole: &Value, prefix: &Value) -> bool {
    match (whole, prefix) {
        (Value::String(whole), Value::String(prefix)) => whole.starts_with(prefix),
        (Value::Binary(whole), Value::Binary(prefix)) => whole.starts_with(prefix),
        _ => false,
    }
}

fn contains(whole: &Value, part: &Value) -> bool {
    // The standard library searches in linear time only in strings.
    let latin1 = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
    match (whole, part) {
        (Value::String(whole), Value::String(part)) => whole.contains(part),
        (Value::Binary(whole), Value::Binary(part)) => {
            part.len() <= whole.len() && latin1(whole).contains(&latin1(part))
        }
        (Value::Set(_, elements), _) => elements.contains(part),
        (Value::List(elements), _) => elements.contains(part),
        _ => false,
    }
}

impl Operand {
    fn evaluate<'a>(&'a self, item: &'a Item) -> Option<Cow<'a, Value>> {
        let size = match self {
            Self::Value(value) => return Some(Cow::Borrowed(value)),
            Self::Path(path) => return path.get(item).map(Cow::Borrowed),
            Self::Size(path) => match path.get(item)? {
                Value::String(text) => text.encode_utf16().count(),
                Value::Binary(bytes) => bytes.len(),
                Value::Set(_, elements) => elements.len(),
                Value::List(elements) => elements.len(),
                Value::Map(members) => members.len(),
                Value::Null | Value::Bool(_) | Value::Number(_) => return None,
            },
        };
        Some(Cow::Owned(Value::Number(size.into())))
    }
}

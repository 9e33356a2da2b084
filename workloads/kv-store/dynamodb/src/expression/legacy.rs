//! The parameters that preceded expressions, translated to the same syntax trees.

use std::sync::Arc;

use serde_json::Value as Json;

use super::condition::{Condition, Operand, Operator, check_type};
use super::path::{Path, Projection};
use super::update::{Action, Term, Update};
use crate::error::{INVALID, Result, reject};
use crate::params::Params;
use crate::value::Value;

/// The parameters that exclude expressions. `KeyConditions` may accompany a `FilterExpression`.
pub const PARAMETERS: [&str; 6] = [
    "AttributesToGet",
    "AttributeUpdates",
    "ConditionalOperator",
    "Expected",
    "QueryFilter",
    "ScanFilter",
];

pub fn projection(params: &mut Params) -> Result<Option<Projection>> {
    let names: Option<Vec<String>> = params.optional("AttributesToGet")?;
    names
        .map(|names| Projection::new(names.into_iter().map(Path::new).collect()))
        .transpose()
}

/// Reads `Expected`, `KeyConditions`, `QueryFilter` or `ScanFilter`.
pub fn condition(params: &mut Params, name: &str) -> Result<Option<Condition>> {
    let tests = params
        .entries(name)?
        .into_iter()
        .map(|(attribute, entry)| test(attribute, entry));
    let tests = tests.collect::<Result<Vec<_>>>()?;
    if tests.is_empty() {
        return Ok(None);
    }
    let is_or = name != "KeyConditions"
        && params.choice("ConditionalOperator", &["AND", "OR"])? == Some("OR");
    Ok(Some(if is_or {
        Condition::Or(tests)
    } else {
        Condition::And(tests)
    }))
}

fn test(attribute: String, mut entry: Params) -> Result<Condition> {
    let name = match entry.optional::<String>("ComparisonOperator")? {
        Some(name) => name,
        None if entry.optional("Exists")? == Some(false) => "NULL".into(),
        None => "EQ".into(),
    };
    let values: Vec<Json> = match entry.optional("AttributeValueList")? {
        Some(values) => values,
        None => Vec::from_iter(entry.optional::<Json>("Value")?),
    };
    entry.finish()?;
    let operator = match name.as_str() {
        "EQ" => Operator::Eq,
        "NE" => Operator::Ne,
        "LT" => Operator::Lt,
        "LE" => Operator::Le,
        "GT" => Operator::Gt,
        "GE" => Operator::Ge,
        "BETWEEN" => Operator::Between,
        "IN" => Operator::In,
        "NOT_NULL" => Operator::Exists,
        "NULL" => Operator::NotExists,
        "BEGINS_WITH" => Operator::BeginsWith,
        "CONTAINS" | "NOT_CONTAINS" => Operator::Contains,
        _ => reject!("{INVALID} Unknown ComparisonOperator: {name}"),
    };
    let subject = Operand::Path(Path::new(attribute));
    let mut operands = vec![subject.clone()];
    for value in values {
        operands.push(Operand::Value(Arc::new(Value::from_json(value)?)));
    }
    let test = Condition::test(operator, &name, operands)?;
    if name == "NOT_CONTAINS" {
        let exists = Condition::test(Operator::Exists, &name, vec![subject])?;
        return Ok(Condition::And(vec![exists, Condition::Not(Box::new(test))]));
    }
    Ok(test)
}

pub fn update(params: &mut Params) -> Result<Update> {
    let mut actions = Vec::new();
    for (attribute, mut entry) in params.entries("AttributeUpdates")? {
        let name = entry
            .choice("Action", &["ADD", "PUT", "DELETE"])?
            .unwrap_or("PUT");
        let value = entry.optional("Value")?.map(Value::from_json).transpose()?;
        entry.finish()?;
        let action = match (name, value.map(Arc::new)) {
            ("DELETE", None) => Action::Remove,
            (_, None) => reject!("{INVALID} The action {name} needs a Value"),
            ("DELETE", Some(value)) => {
                check_type(name, &value, &["SS", "NS", "BS"]).map(|()| Action::Delete(value))?
            }
            ("ADD", Some(value)) => check_type(name, &value, &["N", "SS", "NS", "BS", "L"])
                .map(|()| Action::Add(value))?,
            (_, Some(value)) => Action::Set(Term::Value(value)),
        };
        actions.push((Path::new(attribute), action));
    }
    if actions.is_empty() {
        Ok(Update::default())
    } else {
        Update::new(actions)
    }
}

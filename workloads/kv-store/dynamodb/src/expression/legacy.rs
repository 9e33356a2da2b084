//! The parameters that preceded expressions, translated to the same syntax trees.

use std::sync::Arc;

use serde_json::Value as Json;

use super::condition::{Condition, Operand, Operator};
use super::path::{Path, Projection};
use super::update::{Action, Term, Update};
use crate::error::{INVALID, Result, reject, require};
use crate::params::Params;
use crate::value::Value;

/// The parameters that exclude expressions. `KeyConditions` may accompany a `FilterExpression`.
const PARAMETERS: [&str; 6] = [
    "AttributesToGet",
    "AttributeUpdates",
    "Expected",
    "QueryFilter",
    "ScanFilter",
    "ConditionalOperator",
];
const EXPRESSIONS: [&str; 5] = [
    "ProjectionExpression",
    "UpdateExpression",
    "ConditionExpression",
    "FilterExpression",
    "KeyConditionExpression",
];

pub fn check_not_mixed(params: &Params) -> Result<()> {
    let mut legacy = Vec::from_iter(PARAMETERS.into_iter().filter(|name| params.has(name)));
    if params.has("KeyConditions") && params.has("KeyConditionExpression") {
        legacy.push("KeyConditions");
    }
    let expressions = || EXPRESSIONS.into_iter().filter(|name| params.has(name));
    require!(
        legacy.is_empty() || expressions().next().is_none(),
        "Can not use both expression and non-expression parameters in the same request: \
         Non-expression parameters: {{{}}} Expression parameters: {{{}}}",
        legacy.join(", "),
        Vec::from_iter(expressions()).join(", ")
    );
    Ok(())
}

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
    let is_or = name != "KeyConditions" && params.equals("ConditionalOperator", "OR")?;
    Ok(Some(if is_or {
        Condition::Or(tests)
    } else {
        Condition::And(tests)
    }))
}

/// Checks which members a condition combines.
fn check_members(attribute: &str, entry: &Params) -> Result<()> {
    let [has_operator, has_value, has_list] =
        ["ComparisonOperator", "Value", "AttributeValueList"].map(|name| entry.has(name));
    let is_bare = !(has_operator || has_value || has_list);
    let problem = match entry.peek("Exists").and_then(Json::as_bool) {
        _ if has_value && has_list => "Value and AttributeValueList cannot be used together",
        Some(_) if has_operator => "Exists and ComparisonOperator cannot be used together",
        Some(false) if has_value => "Value cannot be used when Exists is false",
        Some(true) if is_bare => "Value must be provided when Exists is true",
        None if is_bare => "Value must be provided when Exists is null",
        _ => return Ok(()),
    };
    reject!("{INVALID} {problem} for Attribute: {attribute}")
}

fn test(attribute: String, mut entry: Params) -> Result<Condition> {
    check_members(&attribute, &entry)?;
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
    let counts = match operator {
        Operator::Exists | Operator::NotExists => 0..=0,
        Operator::Between => 2..=2,
        Operator::In => 1..=usize::MAX,
        _ => 1..=1,
    };
    require!(
        counts.contains(&values.len()),
        "{INVALID} Invalid number of argument(s) for the {name} ComparisonOperator"
    );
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
        let name: Option<String> = entry.optional("Action")?;
        let value = entry.optional("Value")?.map(Value::from_json).transpose()?;
        entry.finish()?;
        let action = match (name.as_deref().unwrap_or("PUT"), value.map(Arc::new)) {
            ("DELETE", None) => Action::Remove,
            (_, None) => reject!(
                "{INVALID} Only DELETE action is allowed when no attribute value is specified"
            ),
            ("DELETE", Some(value)) => match value.type_name() {
                "SS" | "NS" | "BS" => Action::Delete(value),
                other => reject!(
                    "{INVALID} DELETE action with value is not supported for the type {other}"
                ),
            },
            ("ADD", Some(value)) => match value.type_name() {
                "N" | "SS" | "NS" | "BS" | "L" => Action::Add(value),
                other => reject!("{INVALID} ADD action is not supported for the type {other}"),
            },
            ("PUT", Some(value)) => Action::Set(Term::Value(value)),
            (other, _) => reject!("{INVALID} Unknown Action: {other:.255}"),
        };
        actions.push((Path::new(attribute), action));
    }
    if actions.is_empty() {
        return Ok(Update::default());
    }
    let only_deletes = actions
        .iter()
        .all(|(_, action)| matches!(action, Action::Remove | Action::Delete(_)));
    let mut update = Update::new(actions)?;
    update.skips_missing_item = only_deletes;
    Ok(update)
}

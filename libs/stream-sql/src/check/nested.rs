//! Functions on rows, arrays, maps and JSON text.

use super::coercion::{cast, common_type, is_assignable, unify};
use super::{CallError, Checked, constant};
use crate::expr::Expr;
use crate::function::Function;
use crate::limits::{MAX_COLUMNS, MAX_DEPTH};
use crate::types::{DataType, Field};

pub(super) fn resolve(name: &str, args: &[Expr]) -> Checked {
    let (first, rest) = args.split_first().ok_or(CallError::Arguments)?;
    let (function, args, result) = match (name, &first.data_type, rest) {
        ("ROW", ..) => {
            let fields = args
                .iter()
                .enumerate()
                .map(|(index, arg)| Field::new(&format!("EXPR${index}"), arg.data_type.clone()));
            (
                Function::List,
                args.to_vec(),
                DataType::Row(fields.collect()),
            )
        }
        ("ARRAY", ..) => {
            let (elements, element) = unify(args).ok_or(CallError::Arguments)?;
            (Function::List, elements, DataType::Array(element.into()))
        }
        ("MAP", ..) if args.len().is_multiple_of(2) => {
            let alternate = |args: &[Expr]| {
                unify(&args.iter().step_by(2).cloned().collect::<Vec<_>>())
                    .ok_or(CallError::Arguments)
            };
            let ((keys, key), (values, value)) = (alternate(args)?, alternate(rest)?);
            (
                Function::Map,
                keys.into_iter()
                    .zip(values)
                    .flat_map(<[Expr; 2]>::from)
                    .collect(),
                DataType::Map(key.into(), value.into()),
            )
        }
        (".", row, [field]) => {
            let name = constant(field, "field")?;
            let missing = || CallError::Other(format!("{row} has no field `{name}`"));
            let DataType::Row(fields) = row else {
                return Err(missing());
            };
            let index = fields
                .iter()
                .position(|field| field.name == name)
                .ok_or_else(missing)?;
            (
                Function::Field(index),
                vec![first.clone()],
                fields[index].data_type.clone(),
            )
        }
        ("[]", DataType::Array(element), [index]) if index.data_type.is_integer() => {
            if index.as_int().is_some_and(|index| index < 1) {
                return Err(CallError::Other("array indexes start at 1".to_owned()));
            }
            (Function::Element, args.to_vec(), (**element).clone())
        }
        ("[]", DataType::Map(key, value), [index]) if is_assignable(&index.data_type, key) => (
            Function::Element,
            vec![first.clone(), cast(index, key)],
            (**value).clone(),
        ),
        ("CARDINALITY", DataType::Array(_) | DataType::Map(..), []) => {
            (Function::Cardinality, args.to_vec(), DataType::Int)
        }
        ("ARRAY_CONTAINS", DataType::Array(element), [needle]) => {
            let common = common_type(element, &needle.data_type).ok_or(CallError::Arguments)?;
            (
                Function::ArrayContains,
                vec![
                    cast(first, &DataType::Array(common.clone().into())),
                    cast(needle, &common),
                ],
                DataType::Boolean,
            )
        }
        ("JSON_OBJECT", DataType::Boolean, _) if rest.len().is_multiple_of(2) => {
            let mut args = vec![first.clone()];
            for member in rest.chunks_exact(2) {
                args.extend(json_member(&member[0], &member[1])?);
            }
            (Function::JsonObject, args, DataType::String)
        }
        ("JSON_VALUE" | "JSON_EXISTS" | "JSON_QUERY", DataType::String, [path]) => {
            let mut args = json_path(constant(path, "JSON path")?).ok_or_else(|| {
                CallError::Other(
                    "a JSON path supports only members and indexes, as in $.items[0].name"
                        .to_owned(),
                )
            })?;
            args.insert(0, first.clone());
            match name {
                "JSON_EXISTS" => (Function::JsonExists, args, DataType::Boolean),
                "JSON_QUERY" => (Function::JsonQuery, args, DataType::String),
                _ => (Function::JsonValue, args, DataType::String),
            }
        }
        _ => return Err(CallError::Arguments),
    };
    if count_fields(&result, 0) > MAX_COLUMNS {
        return Err(CallError::Other(
            "the value is nested too deeply or has too many fields".to_owned(),
        ));
    }
    Ok(Expr::call(function, args, result))
}

/// Counts nested fields. A type that is too deep counts as too large.
fn count_fields(data_type: &DataType, depth: usize) -> usize {
    1 + match data_type {
        _ if depth > MAX_DEPTH / 4 => MAX_COLUMNS,
        DataType::Array(element) => count_fields(element, depth + 1),
        DataType::Map(key, value) => count_fields(key, depth + 1) + count_fields(value, depth + 1),
        DataType::Row(fields) => fields
            .iter()
            .map(|field| count_fields(&field.data_type, depth + 1))
            .sum(),
        _ => 0,
    }
}

/// The arguments of `JsonObject` for one member.
fn json_member(key: &Expr, value: &Expr) -> Checked<[Expr; 3]> {
    constant(key, "key of a JSON object")?;
    let text = cast(value, &DataType::String);
    let (text, quoted) = match &value.data_type {
        DataType::String | DataType::Null => (
            text,
            !matches!(value.as_call(), Some((Function::JsonObject, _))),
        ),
        DataType::Boolean => (
            Expr::call(Function::Lower, vec![text], DataType::String),
            false,
        ),
        number if number.is_numeric() => (text, false),
        other => {
            return Err(CallError::Other(format!(
                "JSON_OBJECT takes strings, numbers and booleans, not {other}"
            )));
        }
    };
    Ok([key.clone(), text, Expr::boolean(quoted)])
}

fn json_path(path: &str) -> Option<Vec<Expr>> {
    // Both modes give null for a missing value, because there is no ON ERROR clause.
    let mut rest = ["$", "lax $", "strict $"]
        .iter()
        .find_map(|root| path.strip_prefix(root))?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let step;
        if let Some(quoted) = rest.strip_prefix("['").or(rest.strip_prefix(".['")) {
            (step, rest) = quoted.split_once("']")?;
            steps.push(Expr::string(step));
        } else if let Some(index) = rest.strip_prefix('[') {
            (step, rest) = index.split_once(']')?;
            steps.push(Expr::bigint(step.parse::<u32>().ok()?.into()));
        } else {
            let member = rest.strip_prefix('.')?;
            (step, rest) = member.split_at(member.find(['.', '[']).unwrap_or(member.len()));
            if step.is_empty() || step.contains(['*', '(', ' ']) {
                return None;
            }
            steps.push(Expr::string(step));
        }
    }
    Some(steps)
}

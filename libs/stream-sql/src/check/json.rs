//! Functions that read or build JSON text. `syntax::json` defines their operands.

use super::coercion::{cast, is_castable};
use super::{CallError, Checked, constant};
use crate::expr::Expr;
use crate::function::Function as F;
use crate::types::DataType::{self, Boolean, String as Text};

pub(super) fn resolve(name: &str, args: &[Expr]) -> Checked {
    Ok(match (name, args) {
        ("JSON_OBJECT", [omit_nulls, members @ ..])
            if omit_nulls.data_type == Boolean && members.len().is_multiple_of(2) =>
        {
            let mut args = vec![omit_nulls.clone()];
            for [name, value] in members.as_chunks().0 {
                args.extend(member(name, value)?);
            }
            Expr::call(F::JsonObject, args, Text)
        }
        ("JSON_ARRAY", [omit_nulls, elements @ ..]) if omit_nulls.data_type == Boolean => {
            let args = [omit_nulls.clone()]
                .into_iter()
                .chain(elements.iter().map(json_text));
            Expr::call(F::JsonArray, args.collect(), Text)
        }
        ("JSON_STRING", [value]) => json_text(value),
        ("JSON_EXISTS", [text, path]) => Expr::call(F::JsonExists, lookup(text, path)?, Boolean),
        ("JSON_QUERY", [text, path]) => Expr::call(F::JsonQuery, lookup(text, path)?, Text),
        ("JSON_VALUE", [text, path, returning, on_empty, on_error]) => {
            value(text, path, returning, [on_empty, on_error])?
        }
        _ => return Err(CallError::Arguments),
    })
}

fn value(text: &Expr, path: &Expr, returning: &Expr, defaults: [&Expr; 2]) -> Checked {
    let result = match returning.as_str() {
        Some("STRING") => Text,
        Some("BOOLEAN") => Boolean,
        Some("INT") => DataType::Int,
        Some("BIGINT") => DataType::BigInt,
        Some("DOUBLE") => DataType::Double,
        _ => {
            return Err(CallError::Other(
                "JSON_VALUE can return STRING, BOOLEAN, INT, BIGINT or DOUBLE".to_owned(),
            ));
        }
    };
    let args = lookup(text, path)?;
    let found = cast(&Expr::call(F::JsonValue, args.clone(), Text), &result);
    if defaults.iter().all(|it| it.data_type == DataType::Null) {
        return Ok(found);
    }
    if !defaults
        .iter()
        .all(|it| is_castable(&it.data_type, &result))
    {
        return Err(CallError::Other(format!("a DEFAULT must be a {result}")));
    }
    let [on_empty, on_error] = defaults.map(|it| cast(it, &result));
    let default = if path.as_str().is_some_and(|it| it.starts_with("lax")) {
        on_empty
    } else {
        on_error
    };
    let value = Expr::call(F::Coalesce, vec![found, default], result.clone());
    let is_null = Expr::predicate(F::IsNull, vec![text.clone()]);
    Ok(Expr::call(
        F::Case,
        vec![is_null, Expr::null(result.clone()), value],
        result,
    ))
}

/// The text, then the steps of the path.
fn lookup(text: &Expr, path: &Expr) -> Checked<Vec<Expr>> {
    if text.data_type != Text {
        return Err(CallError::Arguments);
    }
    let mut args = json_path(constant(path, "JSON path")?).ok_or_else(|| {
        CallError::Other(
            "a JSON path supports only members and indexes, as in $.items[0].name".to_owned(),
        )
    })?;
    args.insert(0, text.clone());
    Ok(args)
}

fn is_json(value: &Expr) -> bool {
    matches!(value.as_call(), Some((F::JsonObject | F::JsonArray, _)))
}

fn json_text(value: &Expr) -> Expr {
    if is_json(value) {
        return value.clone();
    }
    Expr::call(F::JsonString, vec![value.clone()], Text)
}

/// The arguments of `JsonObject` for one member.
fn member(key: &Expr, value: &Expr) -> Checked<[Expr; 3]> {
    constant(key, "key of a JSON object")?;
    let text = cast(value, &Text);
    let (text, quoted) = match &value.data_type {
        Text | DataType::Null => (text, !is_json(value)),
        Boolean => (Expr::call(F::Lower, vec![text], Text), false),
        number if number.is_numeric() => (text, false),
        _ => (json_text(value), false),
    };
    Ok([key.clone(), text, Expr::boolean(quoted)])
}

fn json_path(path: &str) -> Option<Vec<Expr>> {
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

//! Functions that format or parse a time.

use super::coercion::{cast, zone_argument};
use super::{CallError, Checked, constant};
use crate::expr::Expr;
use crate::function::Function as F;
use crate::time::{DEFAULT_PATTERN, Pattern, SECOND, Zone};
use crate::types::DataType::{self, BigInt, Timestamp, TimestampLtz};

fn compile(pattern: &Expr) -> Checked<Pattern> {
    Pattern::new(constant(pattern, "date pattern")?).map_err(CallError::Other)
}

/// Refuses a literal that names no zone. A computed name is looked up for each row.
pub(super) fn check_zone(name: &Expr) -> Checked<()> {
    match name.as_str() {
        _ if name.data_type != DataType::String => Err(CallError::Arguments),
        Some(name) if Zone::find(name).is_none() => Err(CallError::Other(format!(
            "unknown time zone '{name:.60}'; use a name such as 'Europe/Berlin' or 'GMT+08:00'"
        ))),
        _ => Ok(()),
    }
}

pub(super) fn format(time: Expr, pattern: &Expr) -> Checked {
    compile(pattern)?;
    let zone = zone_argument().filter(|_| matches!(time.data_type, TimestampLtz(_)));
    let args = [time, pattern.clone()].into_iter().chain(zone).collect();
    Ok(Expr::call(F::DateFormat, args, DataType::String))
}

/// Parses a local time with one of two functions, depending on whether a pattern follows the text.
pub(super) fn parse(without_pattern: F, with_pattern: F, args: &[Expr]) -> Checked {
    match args {
        [text] if text.data_type == DataType::String => {
            Ok(Expr::call(without_pattern, args.to_vec(), Timestamp(3)))
        }
        [text, pattern] => Ok(cast(
            &parse_with(with_pattern, text, pattern, None)?,
            &Timestamp(3),
        )),
        _ => Err(CallError::Arguments),
    }
}

/// With a zone, the result is an instant.
fn parse_with(function: F, text: &Expr, pattern: &Expr, zone: Option<Expr>) -> Checked {
    if text.data_type != DataType::String {
        return Err(CallError::Arguments);
    }
    if let Some(problem) = compile(pattern)?.parsing_problem() {
        return Err(CallError::Other(problem.to_owned()));
    }
    let result = if zone.is_some() {
        TimestampLtz(6)
    } else {
        Timestamp(6)
    };
    let args = [text.clone(), pattern.clone()].into_iter().chain(zone);
    Ok(Expr::call(function, args.collect(), result))
}

/// The zone for parsing an instant. None is needed in UTC, unless the text can have an offset.
fn parsing_zone(pattern: &Expr) -> Checked<Option<Expr>> {
    let has_offset = compile(pattern)?.has_any("XxZz");
    Ok(zone_argument().or(has_offset.then(|| Expr::string("UTC"))))
}

/// `TO_TIMESTAMP_LTZ` of a text. As in Flink, the zone defaults to UTC instead of the script's.
pub(super) fn parse_instant(args: &[Expr]) -> Checked {
    let time = match args {
        [text, pattern, zone] => {
            check_zone(zone)?;
            parse_with(F::ToTimestamp, text, pattern, Some(zone.clone()))?
        }
        [text, pattern] if parsing_zone(pattern)?.is_some() => {
            parse_with(F::ToTimestamp, text, pattern, Some(Expr::string("UTC")))?
        }
        [_] if zone_argument().is_some() => Expr::call(F::TryCast, args.to_vec(), TimestampLtz(3)),
        _ => parse(F::TryCast, F::ToTimestamp, args)?,
    };
    Ok(cast(&time, &TimestampLtz(3)))
}

pub(super) fn unix_timestamp(text: &Expr, args: &[Expr]) -> Checked {
    let default = Expr::string(DEFAULT_PATTERN);
    let pattern = args.get(1).unwrap_or(&default);
    let time = match parsing_zone(pattern)? {
        Some(zone) if args.len() <= 2 => {
            parse_with(F::LeadingTimestamp, text, pattern, Some(zone))?
        }
        _ => parse(F::LeadingTimestamp, F::LeadingTimestamp, args)?,
    };
    let seconds = Expr::call(F::Divide, vec![time, Expr::bigint(SECOND)], BigInt);
    // Flink returns the smallest BIGINT for a text that does not match.
    let seconds = Expr::call(F::Coalesce, vec![seconds, Expr::bigint(i64::MIN)], BigInt);
    let is_null = Expr::predicate(F::IsNull, vec![text.clone()]);
    Ok(Expr::call(
        F::Case,
        vec![is_null, Expr::null(BigInt), seconds],
        BigInt,
    ))
}

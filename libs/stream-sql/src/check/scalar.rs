//! Resolves a scalar function or operator by its SQL name.

use super::coercion::{cast, common_type, is_assignable, unify, without_relabeling};
use super::{CallError, Checked, arithmetic, json, nested, regex, temporal, time_text};
use crate::expr::Expr;
use crate::function::Function as F;
use crate::types::DataType::{self, BigInt, Boolean, Double, Int, String as Text};
use crate::value::Value;

/// Checks a call, and inserts the implicit casts of its arguments.
pub(crate) fn resolve(name: &str, args: &[Expr]) -> Result<Expr, String> {
    call(name, args).map_err(|error| error.describe(name, args))
}

fn call(name: &str, args: &[Expr]) -> Checked {
    let pair = |name, a: &Expr, b: &Expr| call(name, &[a.clone(), b.clone()]);
    match (name, args) {
        ("AND", [_, _, ..]) => variadic(F::And, args, Boolean),
        ("OR", [_, _, ..]) => variadic(F::Or, args, Boolean),
        ("=", [_, _]) => compare(F::Eq, args),
        ("<>", [_, _]) => compare(F::NotEq, args),
        ("<", [_, _]) => compare(F::Lt, args),
        ("<=", [_, _]) => compare(F::LtEq, args),
        (">", [_, _]) => compare(F::Gt, args),
        (">=", [_, _]) => compare(F::GtEq, args),
        ("IN", [_, _, ..]) => compare(F::In, args),
        ("IS DISTINCT FROM", [_, _]) => compare(F::IsDistinctFrom, args),
        ("IS NULL", [_]) => Ok(Expr::predicate(F::IsNull, args.to_vec())),
        ("IS NOT TRUE" | "IS NOT FALSE", [value]) => pair(
            "IS DISTINCT FROM",
            value,
            &Expr::boolean(name == "IS NOT TRUE"),
        ),
        ("BETWEEN", [value, low, high]) => {
            call("AND", &[pair(">=", value, low)?, pair("<=", value, high)?])
        }
        ("CASE WHEN", [_, _, ..]) | ("IF", [_, _, _]) => case(args.to_vec()),
        ("CASE", [value, _, _, ..]) => {
            let mut branches = args[1..].to_vec();
            if value.size() * branches.len() / 2 > crate::limits::MAX_EXPR_SIZE {
                return Err(CallError::Other(
                    "the CASE is too large; compute its operand in a view".to_owned(),
                ));
            }
            for [when, _] in branches.as_chunks_mut().0 {
                *when = pair("=", value, when)?;
            }
            case(branches)
        }
        ("NULLIF", [value, _]) => case(vec![
            call("=", args)?,
            Expr::null(DataType::Null),
            value.clone(),
        ]),
        ("COALESCE", [_, ..]) | ("IFNULL", [_, _]) => choose(F::Coalesce, args),
        ("GREATEST", [first, ..]) if !first.data_type.is_nested() => choose(F::Greatest, args),
        ("LEAST", [first, ..]) if !first.data_type.is_nested() => choose(F::Least, args),
        ("+", [number]) if number.data_type.is_numeric() => Ok(number.clone()),
        ("-", [_]) => arithmetic::unary(F::Negate, args),
        ("+", _) => operator(F::Add, args),
        ("-", _) => operator(F::Subtract, args),
        ("*", _) => operator(F::Multiply, args),
        ("/", _) => operator(F::Divide, args),
        ("%" | "MOD", _) => operator(F::Modulo, args),
        ("ABS", _) => arithmetic::unary(F::Abs, args),
        ("SIGN", _) => arithmetic::unary(F::Sign, args),
        ("FLOOR", [_]) => arithmetic::unary(F::Floor, args),
        ("CEIL", [_]) | ("CEILING", _) => arithmetic::unary(F::Ceil, args),
        ("ROUND", _) => arithmetic::round(F::Round, args),
        ("TRUNCATE", _) => arithmetic::round(F::Truncate, args),
        ("PI", []) => Ok(double(std::f64::consts::PI)),
        ("RADIANS", [angle]) => pair("*", angle, &double(1_f64.to_radians())),
        ("DEGREES", [angle]) => pair("*", angle, &double(1_f64.to_degrees())),
        ("LOG", [_]) => call("LN", args),
        ("LOG", [_, _]) => call("/", &[call("LN", &args[1..])?, call("LN", &args[..1])?]),
        ("LOG2", [number]) => pair("LOG", &double(2.0), number),
        ("||" | "CONCAT", [_, ..]) => variadic(F::Concat, args, Text),
        ("CONCAT_WS", [_, _, ..]) => variadic(F::ConcatWs, args, Text),
        ("STR_TO_MAP", [text]) => call(name, &[text.clone(), Expr::string(","), Expr::string("=")]),
        ("INSTR", [text, needle]) => pair("LOCATE", needle, text),
        ("BTRIM" | "LTRIM" | "RTRIM", [text]) => pair(name, text, &Expr::string(" ")),
        ("REGEXP_EXTRACT", [text, pattern]) => {
            call(name, &[text.clone(), pattern.clone(), Expr::bigint(0)])
        }
        ("SIMILAR TO", [text, pattern, escape @ ..]) => pair(
            "REGEXP",
            text,
            &regex::from_similar(pattern, escape.first())?,
        ),
        ("OVERLAY", [text, new, start]) => call(
            name,
            &[
                text.clone(),
                new.clone(),
                start.clone(),
                call("CHAR_LENGTH", &args[1..2])?,
            ],
        ),
        ("OVERLAY", [text, new, start, length]) => {
            let before = pair("LEFT", text, &pair("-", start, &Expr::bigint(1))?)?;
            let after = pair("SUBSTRING", text, &pair("+", start, length)?)?;
            call("CONCAT", &[before, new.clone(), after])
        }
        ("SHA224", [text]) => pair("SHA2", text, &Expr::bigint(224)),
        ("SHA384", [text]) => pair("SHA2", text, &Expr::bigint(384)),
        ("SHA512", [text]) => pair("SHA2", text, &Expr::bigint(512)),
        ("HEX", [number]) if number.data_type.is_integer() => {
            Ok(Expr::call(F::Hex, args.to_vec(), Text))
        }
        ("E", []) => Ok(double(std::f64::consts::E)),
        ("COT", [_]) => pair("/", &double(1.0), &call("TAN", args)?),
        ("RAND", [_]) | ("RAND_INTEGER", [_, _]) => Err(CallError::Other(format!(
            "{name} with a seed is not supported: its sequence would depend on the number of workers"
        ))),
        ("RAND_INTEGER", [bound]) => Ok(cast(
            &pair("*", &call("RAND", &[])?, &coerce(bound, &BigInt)?)?,
            &Int,
        )),
        (
            "ROW" | "ARRAY" | "MAP" | "." | "[]" | "CARDINALITY" | "ARRAY_CONTAINS"
            | "ARRAY_POSITION" | "ARRAY_DISTINCT" | "ARRAY_CONCAT" | "ARRAY_MAX" | "ARRAY_MIN"
            | "MAP_KEYS" | "MAP_VALUES",
            _,
        ) => nested::resolve(name, args),
        (
            "JSON_VALUE" | "JSON_EXISTS" | "JSON_QUERY" | "JSON_OBJECT" | "JSON_ARRAY"
            | "JSON_STRING",
            _,
        ) => json::resolve(name, args),
        (
            "IF" | "NULLIF" | "COALESCE" | "IFNULL" | "GREATEST" | "LEAST" | "PI" | "RADIANS"
            | "DEGREES" | "LOG" | "LOG2" | "||" | "CONCAT" | "CONCAT_WS" | "INSTR",
            _,
        ) => Err(CallError::Arguments),
        _ => fixed(name, args),
    }
}

/// Functions with one signature: the parameters, how many of them are required, and the result.
fn fixed(name: &str, args: &[Expr]) -> Checked {
    let (function, parameters, required, result): (_, &[DataType], _, _) = match name {
        "NOT" => (F::Not, &[Boolean], 1, Boolean),
        "SQRT" => (F::Sqrt, &[Double], 1, Double),
        "EXP" => (F::Exp, &[Double], 1, Double),
        "LN" => (F::Ln, &[Double], 1, Double),
        "LOG10" => (F::Log10, &[Double], 1, Double),
        "SIN" => (F::Sin, &[Double], 1, Double),
        "COS" => (F::Cos, &[Double], 1, Double),
        "TAN" => (F::Tan, &[Double], 1, Double),
        "ASIN" => (F::Asin, &[Double], 1, Double),
        "ACOS" => (F::Acos, &[Double], 1, Double),
        "ATAN" => (F::Atan, &[Double], 1, Double),
        "POWER" | "POW" => (F::Power, &[Double, Double], 2, Double),
        "ATAN2" => (F::Atan2, &[Double, Double], 2, Double),
        "UPPER" => (F::Upper, &[Text], 1, Text),
        "LOWER" => (F::Lower, &[Text], 1, Text),
        "INITCAP" => (F::InitCap, &[Text], 1, Text),
        "REVERSE" => (F::Reverse, &[Text], 1, Text),
        "UUID" => (F::Uuid, &[], 0, Text),
        "RAND" => (F::Rand, &[], 0, Double),
        "ASCII" => (F::Ascii, &[Text], 1, Int),
        "CHR" => (F::Chr, &[BigInt], 1, Text),
        "BIN" => (F::Bin, &[BigInt], 1, Text),
        "HEX" => (F::Hex, &[Text], 1, Text),
        "CONVERT_TZ" => (F::ConvertTz, &[Text, Text, Text], 3, Text),
        "SHA1" => (F::Sha1, &[Text], 1, Text),
        "MD5" => (F::Md5, &[Text], 1, Text),
        "SHA256" => (F::Sha256, &[Text], 1, Text),
        "SHA2" => (F::Sha2, &[Text, BigInt], 2, Text),
        "TO_BASE64" => (F::ToBase64, &[Text], 1, Text),
        "FROM_BASE64" => (F::FromBase64, &[Text], 1, Text),
        "PARSE_URL" => (F::ParseUrl, &[Text, Text, Text], 2, Text),
        "URL_DECODE" => (F::UrlDecode, &[Text], 1, Text),
        "URL_ENCODE" => (F::UrlEncode, &[Text], 1, Text),
        "ARRAY_JOIN" => (
            F::ArrayJoin,
            &[DataType::Array(Text.into()), Text, Text],
            2,
            Text,
        ),
        "STR_TO_MAP" => (
            F::StrToMap,
            &[Text, Text, Text],
            3,
            DataType::Map(Text.into(), Text.into()),
        ),
        "CHAR_LENGTH" | "CHARACTER_LENGTH" => (F::CharLength, &[Text], 1, Int),
        "BTRIM" => (F::Trim, &[Text, Text], 2, Text),
        "LTRIM" => (F::LTrim, &[Text, Text], 2, Text),
        "RTRIM" => (F::RTrim, &[Text, Text], 2, Text),
        "SUBSTRING" | "SUBSTR" => (F::Substring, &[Text, BigInt, BigInt], 2, Text),
        "LEFT" => (F::Left, &[Text, BigInt], 2, Text),
        "RIGHT" => (F::Right, &[Text, BigInt], 2, Text),
        "REPEAT" => (F::Repeat, &[Text, BigInt], 2, Text),
        "LPAD" => (F::LPad, &[Text, BigInt, Text], 3, Text),
        "RPAD" => (F::RPad, &[Text, BigInt, Text], 3, Text),
        "REPLACE" => (F::Replace, &[Text, Text, Text], 3, Text),
        "LOCATE" => (F::Position, &[Text, Text, BigInt], 2, Int),
        "SPLIT_INDEX" => (F::SplitIndex, &[Text, Text, BigInt], 3, Text),
        "SPLIT" => (F::Split, &[Text, Text], 2, DataType::Array(Text.into())),
        "STARTSWITH" => (F::StartsWith, &[Text, Text], 2, Boolean),
        "ENDSWITH" => (F::EndsWith, &[Text, Text], 2, Boolean),
        "LIKE" => (F::Like, &[Text, Text, Text], 2, Boolean),
        "REGEXP" => (F::Regexp, &[Text, Text], 2, Boolean),
        "REGEXP_EXTRACT" => (F::RegexpExtract, &[Text, Text, BigInt], 3, Text),
        "REGEXP_REPLACE" => (F::RegexpReplace, &[Text, Text, Text], 3, Text),
        _ => return temporal::resolve(name, args),
    };
    if !(required..=parameters.len()).contains(&args.len()) {
        return Err(CallError::Arguments);
    }
    let mut args = args.to_vec();
    check_literals(function, &mut args)?;
    let args = args
        .iter()
        .zip(parameters)
        .map(|(arg, parameter)| coerce(arg, parameter));
    Ok(Expr::call(function, args.collect::<Checked<_>>()?, result))
}

/// Also replaces each regular expression by its translation.
fn check_literals(function: F, args: &mut [Expr]) -> Checked<()> {
    let mut regex = |index: usize| {
        regex::compile(&args[index]).inspect(|it| args[index] = Expr::string(it.as_str()))
    };
    let problem = match function {
        F::Regexp | F::RegexpExtract | F::RegexpReplace => return regex(1).map(drop),
        F::StrToMap if regex(1)?.is_match("") || regex(2)?.is_match("") => {
            "a delimiter is a regular expression and must not match empty text; write | as [|]"
        }
        F::Sha2 if !matches!(args[1].as_int(), Some(224 | 256 | 384 | 512)) => {
            "the hash length must be the literal 224, 256, 384 or 512"
        }
        F::ConvertTz => return args[1..].iter().try_for_each(time_text::check_zone),
        _ => return Ok(()),
    };
    Err(CallError::Other(problem.to_owned()))
}

fn double(value: f64) -> Expr {
    Expr::literal(Value::Double(value), Double)
}

fn coerce(arg: &Expr, to: &DataType) -> Checked {
    is_assignable(&arg.data_type, to)
        .then(|| cast(arg, to))
        .ok_or(CallError::Arguments)
}

fn variadic(function: F, args: &[Expr], data_type: DataType) -> Checked {
    let args = args
        .iter()
        .map(|arg| coerce(arg, &data_type))
        .collect::<Checked<_>>()?;
    Ok(Expr::call(function, args, data_type))
}

fn choose(function: F, args: &[Expr]) -> Checked {
    let (args, result) = unify(args).ok_or(CallError::Arguments)?;
    Ok(Expr::call(function, args, result))
}

fn compare(function: F, args: &[Expr]) -> Checked {
    let mut args = args.to_vec();
    let temporal = args.iter().find_map(|arg| match arg.data_type {
        DataType::Date => Some(DataType::Date),
        DataType::Time(_) => Some(DataType::Time(6)),
        _ => arg
            .data_type
            .is_timestamp()
            .then_some(DataType::Timestamp(6)),
    });
    for arg in &mut args {
        if let (Some(temporal), Text) = (&temporal, &arg.data_type) {
            let converted = cast(arg, temporal);
            if let (Some(text), None) = (arg.as_str(), converted.as_literal()) {
                return Err(CallError::Other(format!(
                    "'{text}' is not a valid {temporal}"
                )));
            }
            *arg = converted;
        }
    }
    let ordered = matches!(function, F::Lt | F::LtEq | F::Gt | F::GtEq);
    if let (F::In, [needle, candidates @ ..]) = (function, &mut args[..]) {
        for candidate in candidates {
            let types = [&needle.data_type, &candidate.data_type];
            if types.contains(&&Text) && types.iter().any(|it| it.is_numeric()) {
                *candidate = cast(candidate, &needle.data_type);
            }
        }
    }
    // Flink converts a string to order it against a number, but not to test their equality.
    if ordered
        && let Some(text) = args.iter().position(|arg| arg.data_type == Text)
        && let Some(number) = common_type(&args[1 - text].data_type, &BigInt)
            .filter(|_| args[1 - text].data_type.is_numeric())
    {
        args[text] = cast(&args[text], &number);
    }
    let (args, common) = unify(&args).ok_or(CallError::Arguments)?;
    if matches!(common, DataType::Map(..)) || ordered && common.is_nested() {
        return Err(CallError::Arguments);
    }
    Ok(Expr::predicate(
        function,
        args.iter().map(without_relabeling).cloned().collect(),
    ))
}

/// Pairs of condition and result, and an optional `ELSE` result.
fn case(mut args: Vec<Expr>) -> Checked {
    if args.len().is_multiple_of(2) {
        args.push(Expr::null(DataType::Null));
    }
    let results: Vec<_> = args.chunks(2).filter_map(<[Expr]>::last).cloned().collect();
    let (results, data_type) = unify(&results).ok_or(CallError::Arguments)?;
    for (branch, result) in args.chunks_mut(2).zip(results) {
        if let [condition, _] = branch {
            *condition = coerce(condition, &Boolean)?;
        }
        branch[branch.len() - 1] = result;
    }
    Ok(Expr::call(F::Case, args, data_type))
}

/// An arithmetic operator on two numbers, or else on times and intervals.
fn operator(function: F, args: &[Expr]) -> Checked {
    arithmetic::binary(function, args).or_else(|error| match args {
        [left, right] => temporal::arithmetic(function, left, right),
        _ => Err(error),
    })
}

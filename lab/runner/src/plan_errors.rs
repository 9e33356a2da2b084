//! Words a plan's errors like a manifest's: `FILE:LINE: PATH: CAUSE`, with "did you mean".
//!
//! The plan crate cannot do this itself, because the simulator links it without the local host.

use anyhow::{Error, anyhow};
use quorate_lab_plan::Outline;
use quorate_local::nearest;

const MAX_ERRORS: usize = 20;

/// Rewords each line of an error that names a field or a position in the plan `text`.
pub(crate) fn explain(file: &str, text: &str, error: &Error) -> Error {
    let file = if file == "-" { "standard input" } else { file };
    let outline = Outline::of(text);
    let errors = format!("{error:#}");
    let mut errors: Vec<_> = errors.lines().collect();
    errors.sort_by_cached_key(|error| outline.line(&split_path(error).0));
    let shown = errors.iter().take(MAX_ERRORS);
    let mut lines: Vec<_> = shown.map(|it| explain_line(file, &outline, it)).collect();
    if errors.len() > MAX_ERRORS {
        lines.push(format!("and {} more", errors.len() - MAX_ERRORS));
    }
    anyhow!(lines.join("\n"))
}

fn explain_line(file: &str, outline: &Outline, error: &str) -> String {
    if error.starts_with(|c: char| c.is_ascii_digit()) {
        return format!("{file}:{error}");
    }
    let (path, cause) = split_path(error);
    if path.is_empty() {
        return error.to_owned();
    }
    let line = outline
        .line(&path)
        .map_or_else(String::new, |line| format!(":{line}"));
    let reworded = unknown_name(cause).or_else(|| wrong_type(cause));
    format!(
        "{file}{line}: {path}: {}",
        reworded.as_deref().unwrap_or(cause)
    )
}

/// The path of an error, which may be empty, and its cause.
fn split_path(error: &str) -> (String, &str) {
    // Each level of a nemesis puts its own field in front.
    let mut fields = Vec::new();
    let mut cause = error;
    while let Some((field, rest)) = cause.split_once(": ")
        && !field.contains(' ')
    {
        fields.push(field);
        cause = rest;
    }
    (fields.join("."), cause)
}

/// Rewords serde's "unknown field `a`, expected one of `b`, `c`".
fn unknown_name(cause: &str) -> Option<String> {
    let (noun, rest) = cause.strip_prefix("unknown ")?.split_once(" `")?;
    let (name, known) = rest.split_once("`, expected ")?;
    let known = known
        .trim_start_matches("one of ")
        .replace(" or ", ", ")
        .replace('`', "");
    let noun = if noun == "variant" { "value" } else { noun };
    let advice = match nearest(name, known.split(", ").map(|it| (it, it))) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => format!("the {noun}s here are {known}"),
    };
    Some(match noun {
        "field" => format!("unknown field; {advice}"),
        _ => format!("unknown {noun} `{name}`; {advice}"),
    })
}

/// Rewords serde's "invalid type: sequence, expected u32".
fn wrong_type(cause: &str) -> Option<String> {
    let (_, rest) = cause.strip_prefix("invalid ")?.split_once(": ")?;
    let (found, expected) = rest.rsplit_once(", expected ")?;
    let expected = match expected {
        "u8" => "a whole number from 0 to 255",
        "a nonzero u8" => "a whole number from 1 to 255",
        "a nonzero u16" => "a whole number from 1 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "usize" => "a whole number of 0 or more",
        "i32" | "i64" => "a whole number",
        "f64" => "a number",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "string or map" | "map with a single key" => "a name",
        "newtype variant" => "a map with its value",
        other if other.starts_with("struct ") => "a map",
        other => other,
    };
    let found = match found {
        "sequence" => "a list",
        "map" => "a map",
        "unit variant" => "a name alone",
        // A command line or an environment may hold a password.
        text if text.starts_with("string ") && matches!(expected, "a list" | "a map") => "text",
        value => value.find(['`', '"']).map_or(value, |at| &value[at..]),
    };
    Some(format!(
        "must be {expected}, not {}",
        found.trim_matches('`')
    ))
}

#[cfg(test)]
mod tests {
    use quorate_lab_plan::Plan;

    use super::*;

    fn errors(text: &str) -> Vec<String> {
        let error = explain("p.yaml", text, &Plan::parse(text).unwrap_err());
        error.to_string().lines().map(str::to_owned).collect()
    }

    #[test]
    fn every_mistake_has_its_line_its_path_and_a_suggestion() {
        let text = "workload: regster
concurency: 5
seed: abc
nemeses:
  - kil
  - fault: pause
    duraton: 1s
checkers: linearizable
";
        let expected = [
            "p.yaml: target: is missing; add a line such as `target: KIND`",
            "p.yaml:1: workload.type: unknown value `regster`; did you mean `register`?",
            "p.yaml:2: concurency: unknown field; did you mean `concurrency`?",
            r#"p.yaml:3: seed: must be a whole number of 0 or more, not "abc""#,
            "p.yaml:5: nemeses[0]: unknown fault `kil`; did you mean `kill`?",
            "p.yaml:7: nemeses[1].duraton: unknown field; did you mean `duration`?",
            "p.yaml:8: checkers: must be a list, not text",
        ];
        assert_eq!(errors(text), expected);
    }

    #[test]
    fn a_syntax_error_has_its_position_and_quotes_no_value() {
        let error = errors("a: secret\na: secret\n").concat();
        assert!(error.starts_with("p.yaml:2:1: invalid YAML: "), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}

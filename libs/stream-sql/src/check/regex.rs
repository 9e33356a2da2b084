//! Translates Java's regular expressions and `SIMILAR TO` patterns for `regex_lite`.

use regex_lite::Regex;

use super::{CallError, Checked, constant};
use crate::expr::Expr;

pub(super) fn compile(pattern: &Expr) -> Checked<Regex> {
    let pattern = constant(pattern, "regular expression")?;
    Regex::new(pattern)
        .or_else(|_| Regex::new(&escape_hyphens(pattern)))
        .map_err(|error| CallError::Other(format!("invalid regular expression: {error}")))
}

/// Java takes a hyphen after a class, as in `[\w-.]`, literally instead of as a range.
fn escape_hyphens(pattern: &str) -> String {
    let mut escaped = String::new();
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        escaped.push(letter);
        if letter == '\\'
            && let Some(next) = letters.next()
        {
            escaped.push(next);
            if "wds".contains(next) && letters.as_str().starts_with('-') {
                escaped.push('\\');
            }
        }
    }
    escaped
}

pub(super) fn from_similar(pattern: &Expr, escape: Option<&Expr>) -> Checked {
    let escape = escape
        .map(|it| {
            constant(it, "escape character")?
                .parse::<char>()
                .or(Err(CallError::Arguments))
        })
        .transpose()?;
    let mut letters = constant(pattern, "pattern of SIMILAR TO")?.chars();
    let mut regex = String::new();
    // At 2, the letters name a class, as in `[[:DIGIT:]]`.
    let mut brackets = 0;
    while let Some(letter) = letters.next() {
        match letter {
            _ if Some(letter) == escape => {
                regex += &regex_lite::escape(&letters.next().unwrap_or(letter).to_string())
            }
            '%' if brackets == 0 => regex += "(?s:.*)",
            '_' if brackets == 0 => regex.push('.'),
            '\\' | '$' => regex.extend(['\\', letter]),
            _ => {
                brackets += i32::from(letter == '[') - i32::from(letter == ']');
                regex.push(if brackets == 2 {
                    letter.to_ascii_lowercase()
                } else {
                    letter
                });
            }
        }
    }
    Ok(Expr::string(&format!("^(?:{regex})$")))
}

//! Translates Java's regular expressions and `SIMILAR TO` patterns for `regex_lite`.

use std::cell::Cell;

use regex_lite::{Regex, RegexBuilder};

use super::{CallError, Checked, constant};
use crate::expr::Expr;
use crate::limits::{LARGE_REGEX_BYTES, MAX_LARGE_REGEXES};

thread_local! {
    /// The large regular expressions so far. Each script is compiled on a thread of its own.
    static LARGE_REGEXES: Cell<usize> = const { Cell::new(0) };
}

pub(super) fn compile(pattern: &Expr) -> Checked<Regex> {
    let pattern = constant(pattern, "regular expression")?;
    build(pattern)
        .or_else(|_| build(&escape_hyphens(pattern)))
        .map_err(|error| CallError::Other(format!("invalid regular expression: {error}")))
}

fn build(pattern: &str) -> Result<Regex, String> {
    let small = RegexBuilder::new(pattern)
        .size_limit(LARGE_REGEX_BYTES)
        .build();
    match small.map_err(|error| error.to_string()) {
        Err(error) if error.contains("size limit") => {}
        other => return other,
    }
    LARGE_REGEXES.set(LARGE_REGEXES.get() + 1);
    if LARGE_REGEXES.get() > MAX_LARGE_REGEXES {
        return Err(format!(
            "the script has more than {MAX_LARGE_REGEXES} large ones; use smaller repetition counts"
        ));
    }
    Regex::new(pattern).map_err(|error| error.to_string())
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

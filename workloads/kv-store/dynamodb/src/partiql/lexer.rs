//! The tokens of a statement.

use std::fmt::Display;

use crate::error::{Error, Result};

pub fn malformed(problem: impl Display) -> Error {
    Error::validation(format!(
        "Statement wasn't well formed, can't be processed: {problem}"
    ))
}

pub fn is_word(token: &str) -> bool {
    token.starts_with(|first: char| first.is_ascii_alphabetic() || matches!(first, '_' | '$'))
}

pub fn is_number(token: &str) -> bool {
    token
        .strip_prefix('.')
        .unwrap_or(token)
        .starts_with(|first: char| first.is_ascii_digit())
}

/// The content of a token in these quotes, within which a doubled quote stands for one.
pub fn unquote(token: &str, quote: &str) -> Option<String> {
    let content = token.strip_prefix(quote)?.strip_suffix(quote)?;
    Some(content.replace(&quote.repeat(2), quote))
}

/// Splits off the first token, with its quotes. It is empty at the end of the text.
pub fn split_token(text: &str) -> Result<(&str, &str)> {
    let text = skip_comments(text)?;
    let rest = match text.chars().next() {
        None => text,
        Some(quote @ ('\'' | '"')) => {
            let mut rest = text;
            while let Some(content) = rest.strip_prefix(quote) {
                rest = content
                    .split_once(quote)
                    .ok_or_else(|| malformed("Unterminated quote"))?
                    .1;
            }
            rest
        }
        _ if is_word(text) => text.trim_start_matches(|next: char| {
            next.is_ascii_alphanumeric() || matches!(next, '_' | '$')
        }),
        _ if is_number(text) => skip_number(text),
        _ if matches!(text.get(..2), Some("<>" | "!=" | "<=" | ">=" | "<<" | ">>")) => &text[2..],
        Some(first) => &text[first.len_utf8()..],
    };
    Ok(text.split_at(text.len() - rest.len()))
}

fn skip_comments(mut text: &str) -> Result<&str> {
    loop {
        text = text.trim_start();
        if text.starts_with("--") {
            text = text.trim_start_matches(|next| next != '\n');
        } else if let Some(comment) = text.strip_prefix("/*") {
            text = comment
                .split_once("*/")
                .ok_or_else(|| malformed("Unterminated comment"))?
                .1;
        } else {
            return Ok(text);
        }
    }
}

fn skip_number(text: &str) -> &str {
    let is_digit = |next: char| next.is_ascii_digit();
    let rest = text.trim_start_matches(|next| is_digit(next) || next == '.');
    rest.strip_prefix(['e', 'E']).map_or(rest, |exponent| {
        exponent
            .strip_prefix(['+', '-'])
            .unwrap_or(exponent)
            .trim_start_matches(is_digit)
    })
}

//! Turns the parser's errors into ones that name the place and the unsupported feature.

use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::{here, peek_word};
use crate::error::{Position, SqlError};

/// Syntax of Flink that the parser cannot read: a keyword, and the feature that it belongs to.
const FEATURES: [(&str, &str); 10] = [
    ("SYMMETRIC", "BETWEEN SYMMETRIC"),
    ("ASYMMETRIC", "BETWEEN ASYMMETRIC"),
    (
        "JSON_QUERY",
        "JSON_QUERY with RETURNING, WRAPPER, ON EMPTY or ON ERROR",
    ),
    ("JSON_EXISTS", "JSON_EXISTS with ON ERROR"),
    ("JSON_OBJECTAGG", "the function JSON_OBJECTAGG"),
    ("JSON_ARRAYAGG", "the function JSON_ARRAYAGG"),
    ("MULTISET", "this use of MULTISET"),
    ("ML_PREDICT", "model inference"),
    ("VECTOR_SEARCH", "vector search"),
    ("UNIQUE", "UNIQUE"),
];
/// How many tokens before a syntax error such a keyword is taken for its cause.
const FEATURE_REACH: usize = 6;

/// Describes the error of the statement at the token index `start`, and skips the statement.
pub(super) fn diagnose(parser: &mut Parser<'_>, start: usize, error: ParserError) -> SqlError {
    let error = innermost_error(parser, start, error);
    while parser.index() > start {
        parser.prev_token();
    }
    let mut before = Vec::new();
    while !matches!(parser.peek_token_ref().token, Token::SemiColon | Token::EOF) {
        if here(parser) <= error.position {
            before.push((here(parser), peek_word(parser, 0)));
        }
        parser.advance_token();
    }
    let named = before
        .iter()
        .rev()
        .take(FEATURE_REACH)
        .find_map(|(position, word)| {
            let (_, feature) = FEATURES.iter().find(|(keyword, _)| keyword == word)?;
            Some(position.error(format!("{feature} is not supported")))
        });
    named
        .filter(|_| error.message.starts_with("expected"))
        .unwrap_or(error)
}

pub(super) fn located(error: ParserError, fallback: Position) -> SqlError {
    let (ParserError::ParserError(text) | ParserError::TokenizerError(text)) = error else {
        return fallback.error(
            "the statement is nested too deeply or has too many operators; split it into views",
        );
    };
    let text = text
        .replacen("Expected:", "expected", 1)
        .replacen("found: EOF", "found the end of the script", 1)
        .replacen("found:", "found", 1);
    let split = || {
        let (message, location) = text.rsplit_once(" at Line: ")?;
        let (line, column) = location.split_once(", Column: ")?;
        Some(
            Position {
                line: line.parse().ok()?,
                column: column.parse().ok()?,
            }
            .error(message),
        )
    };
    split().unwrap_or_else(|| fallback.error(&text))
}

/// Locates a syntax error. The parser backtracks out of a faulty subquery and reports its start,
/// so each subquery up to the error is parsed again on its own.
fn innermost_error(parser: &mut Parser<'_>, start: usize, error: ParserError) -> SqlError {
    let too_deep = error == ParserError::RecursionLimitExceeded;
    while parser.index() > start {
        parser.prev_token();
    }
    let mut best = located(error, here(parser));
    while !too_deep && parser.peek_token_ref().token != Token::EOF && here(parser) <= best.position
    {
        if parser.next_token().token == Token::LParen
            && matches!(peek_word(parser, 0).as_str(), "SELECT" | "WITH")
        {
            let subquery = parser.try_parse(|parser| {
                parser
                    .parse_query()
                    .and_then(|_| parser.expect_token(&Token::RParen))
            });
            if let Err(error) = subquery {
                best = std::cmp::max_by_key(best, located(error, Position::START), |error| {
                    error.position
                });
            }
        }
    }
    best
}

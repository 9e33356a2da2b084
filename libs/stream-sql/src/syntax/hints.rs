//! The text of hint comments.

use sqlparser::dialect::GenericDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::diagnosis::located;
use super::property::{Property, properties};
use super::{Parsed, accept, names, peek_word, refuse};
use crate::error::{Position, Result};
use crate::session;

/// Hints that only choose among Flink's join algorithms.
const JOIN_HINTS: [&str; 5] = [
    "BROADCAST",
    "SHUFFLE_HASH",
    "SHUFFLE_MERGE",
    "NEST_LOOP",
    "MULTI_JOIN",
];

/// The hints after `SELECT`: `STATE_TTL('table' = 'duration', ...)`.
pub(crate) fn parse_ttl_hints(text: &str, position: Position) -> Result<Vec<Property>> {
    parse(text, "STATE_TTL", position)
}

/// The hints after a table's name: `OPTIONS('key' = 'value', ...)`.
pub(super) fn parse_table_hints(text: &str, position: Position) -> Result<Vec<Property>> {
    parse(text, "OPTIONS", position)
}

fn parse(text: &str, expected: &str, position: Position) -> Result<Vec<Property>> {
    let hint = |parser: &mut Parser<'_>| {
        if accept(parser, expected) {
            return properties(parser);
        }
        let name = peek_word(parser, 0);
        let span = parser.next_token().span;
        if !JOIN_HINTS.contains(&name.as_str()) {
            return refuse(
                span,
                &format!(
                    "the hint {name} is not supported here; expected {expected}('name' = 'value')"
                ),
            );
        }
        session::ignore(position, format!("the hint {name}"));
        names(parser).map(|_| Vec::new())
    };
    let all = || -> Parsed<_> {
        let mut parser = Parser::new(&GenericDialect {}).try_with_sql(text)?;
        let hints = parser.parse_comma_separated(hint)?;
        parser.expect_token(&Token::EOF)?;
        Ok(hints.into_iter().flatten())
    };
    // The parser's locations count from the start of the comment.
    let hints = all().or_else(|error| position.fail(located(error, position).message))?;
    Ok(hints.map(|hint| Property { position, ..hint }).collect())
}

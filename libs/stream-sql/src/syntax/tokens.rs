//! Splits a script into tokens, and records the qualifiers and table hints of its names.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer, Whitespace};

use super::FlinkDialect;
use super::hints::parse_table_hints;
use crate::error::{Errors, Position, Result};

/// One more than a table can have, so that a longer name is noticed.
const MAX_QUALIFIERS: usize = 3;

pub(super) fn tokenize(
    dialect: &FlinkDialect,
    sql: &str,
    errors: &mut Errors,
) -> Result<Vec<TokenWithSpan>> {
    // Some editors start a file with a byte order mark.
    let sql = sql.trim_start_matches('\u{feff}');
    let raw = Tokenizer::new(dialect, sql)
        .tokenize_with_location()
        .map_err(|error| {
            Position::START
                .narrow(error.location.span_to(error.location))
                .error(error.message)
        })?;
    let mut tokens = Vec::new();
    // The last token other than white space.
    let mut previous = TokenWithSpan::new_eof();
    let mut path = Vec::new();
    for mut token in raw {
        let position = Position::START.narrow(token.span);
        match &mut token.token {
            Token::Whitespace(Whitespace::MultiLineComment(text)) if text.starts_with('+') => {
                let follows_select =
                    matches!(&previous.token, Token::Word(word) if word.keyword == Keyword::SELECT);
                if !follows_select {
                    if let Some(options) = errors.check(parse_table_hints(&text[1..], position)) {
                        let mut hints = dialect.table_hints.borrow_mut();
                        let (all, _) = hints.entry(previous.span.start).or_default();
                        all.extend(options);
                    }
                    continue;
                }
            }
            // The parser would take some other comments for hints.
            Token::Whitespace(space) => *space = Whitespace::Space,
            Token::Word(word) => {
                if previous.token == Token::Period {
                    path.truncate(MAX_QUALIFIERS);
                    dialect
                        .qualifiers
                        .borrow_mut()
                        .insert(token.span.start, path.clone());
                } else {
                    path.clear();
                }
                // No valid name is this long, and each later part copies it.
                path.push(format!("{:.256}", word.value));
            }
            Token::DoubleQuotedString(_) => {
                return position.fail("write strings in single quotes, and names in backticks");
            }
            // Flink has no shift operator: this closes two nested types.
            Token::ShiftRight => {
                token.token = Token::Gt;
                tokens.push(token.clone());
            }
            _ => {}
        }
        if !matches!(token.token, Token::Whitespace(_)) {
            previous = token.clone();
        }
        tokens.push(token);
    }
    // Gives an unexpected end of the script a location.
    tokens.push(TokenWithSpan::at(
        Token::EOF,
        previous.span.end,
        previous.span.end,
    ));
    Ok(tokens)
}

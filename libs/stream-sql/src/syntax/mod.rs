//! Parsing. `sqlparser` reads queries and expressions; this module adds Flink's statements, types
//! and table arguments.

mod data_type;
mod dialect;
mod literal;
mod match_recognize;
mod statement;
mod term;

use sqlparser::ast::{Ident, ObjectName, Spanned};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token};

use crate::error::{Position, Result};
pub(crate) use data_type::Length;
pub(crate) use dialect::FlinkDialect;
pub(crate) use literal::interval_unit;
pub(crate) use match_recognize::MatchClause;
pub(crate) use statement::{
    ColumnSource, CreateTable, Insert, Property, Statement, parse_script, parse_ttl_hints,
};
pub(crate) use term::{Call, Order, Over, OverClause, Term, TermKind};

type Parsed<T> = Result<T, ParserError>;

impl Position {
    pub(crate) const START: Self = Self { line: 1, column: 1 };

    /// The start of a span, or this position if the parser recorded none.
    pub(crate) fn narrow(self, span: Span) -> Self {
        let Location { line, column } = span.start;
        if line == 0 {
            self
        } else {
            Self { line, column }
        }
    }

    pub(crate) fn of(name: &Ident) -> Self {
        Self::START.narrow(name.span)
    }
}

/// The only part of a name. There are no catalogs or databases.
pub(crate) fn simple_name(name: &ObjectName) -> Result<&Ident> {
    match name.0.as_slice() {
        [part] if let Some(name) = part.as_ident() => Ok(name),
        _ => Position::START
            .narrow(name.span())
            .unsupported("a name with a catalog or database"),
    }
}

/// The unquoted word `ahead` tokens from here, in upper case. Empty for any other token.
fn peek_word(parser: &Parser<'_>, ahead: usize) -> String {
    match &parser.peek_nth_token_ref(ahead).token {
        Token::Word(word) if word.quote_style.is_none() => word.value.to_ascii_uppercase(),
        _ => String::new(),
    }
}

/// Consumes all of these words or none. `sqlparser` has no keyword for some of Flink's.
fn accept(parser: &mut Parser<'_>, words: &str) -> bool {
    let found = words
        .split(' ')
        .enumerate()
        .all(|(ahead, word)| peek_word(parser, ahead) == word);
    if found {
        words.split(' ').for_each(|_| parser.advance_token());
    }
    found
}

fn expect(parser: &mut Parser<'_>, words: &str) -> Parsed<()> {
    if accept(parser, words) {
        return Ok(());
    }
    parser.expected_ref(words, parser.peek_token_ref())
}

/// An error in the form of the parser's own, which end with their location.
fn refuse<T>(span: Span, message: &str) -> Parsed<T> {
    Err(ParserError::ParserError(format!("{message}{}", span.start)))
}

/// A string literal. The error omits what was found, which may be a secret.
fn string(parser: &mut Parser<'_>) -> Parsed<String> {
    let next = parser.next_token();
    match next.token {
        Token::SingleQuotedString(text) => Ok(text),
        _ => refuse(next.span, "expected a string in single quotes"),
    }
}

/// An optional list of names in parentheses.
fn names(parser: &mut Parser<'_>) -> Parsed<Vec<Ident>> {
    if !parser.consume_token(&Token::LParen) {
        return Ok(Vec::new());
    }
    let names = parser.parse_comma_separated(Parser::parse_identifier)?;
    parser.expect_token(&Token::RParen)?;
    Ok(names)
}

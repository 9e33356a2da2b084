//! Parsing. `sqlparser` reads queries and expressions; this module adds Flink's statements, types
//! and table arguments.

mod create_table;
mod data_type;
mod diagnosis;
mod dialect;
mod hints;
mod json;
mod literal;
mod match_recognize;
mod property;
mod statement;
mod term;
mod tokens;

use sqlparser::ast::{Ident, ObjectName, Spanned};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token};

use crate::error::{Position, Result};
pub(crate) use create_table::{ColumnSource, CreateTable, Like, Merge};
pub(crate) use data_type::Length;
pub(crate) use dialect::FlinkDialect;
pub(crate) use hints::parse_ttl_hints;
pub(crate) use literal::interval_unit;
pub(crate) use match_recognize::MatchClause;
pub(crate) use property::Property;
pub(crate) use statement::{Statement, parse_script};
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

/// The last part of a table's name.
pub(crate) fn table_name(name: &ObjectName) -> Result<&Ident> {
    let last = name.0.last().and_then(|part| part.as_ident());
    last.map_or_else(|| simple_name(name), Ok)
}

/// The only part of the name of a function, a column or an alias.
pub(crate) fn simple_name(name: &ObjectName) -> Result<&Ident> {
    match name.0.as_slice() {
        [part] if let Some(name) = part.as_ident() => Ok(name),
        _ => Position::START
            .narrow(name.span())
            .unsupported("a qualified name in this place"),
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

fn here(parser: &Parser<'_>) -> Position {
    Position::START.narrow(parser.peek_token_ref().span)
}

fn refuse_clauses(parser: &mut Parser<'_>, clauses: &[&str]) -> Parsed<()> {
    let span = parser.peek_token_ref().span;
    match clauses.iter().find(|clause| accept(parser, clause)) {
        Some(clause) => refuse(
            span,
            &format!("{clause} is not supported in this statement"),
        ),
        None => Ok(()),
    }
}

fn comment(parser: &mut Parser<'_>) -> Parsed<()> {
    if accept(parser, "COMMENT") {
        string(parser)?;
    }
    Ok(())
}

/// `[[catalog.]database.]name`. Returns the last part; [`FlinkDialect::qualifiers`] has the others.
fn qualified_name(parser: &mut Parser<'_>) -> Parsed<Ident> {
    let mut name = parser.parse_identifier()?;
    while parser.consume_token(&Token::Period) {
        name = parser.parse_identifier()?;
    }
    Ok(name)
}

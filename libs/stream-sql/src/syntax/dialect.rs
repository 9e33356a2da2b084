//! The Flink dialect for `sqlparser`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use sqlparser::ast::{Expr, Ident, Value};
use sqlparser::dialect::Dialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token};

use super::data_type::{DeclaredType, parse_type};
use super::match_recognize::{self, MatchClause};
use super::{Parsed, accept, expect, names, peek_word};
use crate::limits::MAX_OPERATORS;

/// Parses the expressions that `sqlparser` lacks into `Expr::Prefixed`, with a tuple of operands.
#[derive(Debug, Default)]
pub(crate) struct FlinkDialect {
    /// The target of each cast, by its location. The syntax tree cannot hold Flink's types.
    pub(super) casts: RefCell<BTreeMap<Location, DeclaredType>>,
    /// Each `MATCH_RECOGNIZE`, by its location.
    matches: RefCell<BTreeMap<Location, Rc<MatchClause>>>,
    /// Infix operators in the current statement.
    pub(super) operators: Cell<usize>,
}

impl FlinkDialect {
    /// The `MATCH_RECOGNIZE` that the argument of a `TABLE(...)` stands for, and its keyword.
    pub fn match_clause<'a>(&self, expr: &'a Expr) -> Option<(&'a Ident, Rc<MatchClause>)> {
        let Expr::Prefixed { prefix, .. } = expr else {
            return None;
        };
        Some((
            prefix,
            self.matches.borrow().get(&prefix.span.start)?.clone(),
        ))
    }

    fn parse_extension(&self, parser: &mut Parser<'_>, word: &str) -> Parsed<Expr> {
        let span = parser.next_token().span;
        let operands = match word {
            "MATCH_RECOGNIZE" => {
                let clause = match_recognize::parse(parser)?;
                self.matches
                    .borrow_mut()
                    .insert(span.start, Rc::new(clause));
                Vec::new()
            }
            "TABLE" => {
                let mut operands = vec![parser.parse_identifier()?];
                if accept(parser, "PARTITION BY") {
                    operands.extend(names(parser)?);
                    if operands.len() == 1 {
                        operands.push(parser.parse_identifier()?);
                    }
                }
                operands.into_iter().map(Expr::Identifier).collect()
            }
            "JSON_OBJECT" => json_object(parser)?,
            "MAP" | "ARRAY" => {
                parser.expect_token(&Token::LBracket)?;
                let operands = parser.parse_comma_separated(Parser::parse_expr)?;
                parser.expect_token(&Token::RBracket)?;
                operands
            }
            _ => {
                parser.expect_token(&Token::LParen)?;
                let operand = parser.parse_expr()?;
                expect(parser, "AS")?;
                let target = parse_type(parser, 0)?;
                self.casts.borrow_mut().insert(span.start, target);
                parser.expect_token(&Token::RParen)?;
                vec![operand]
            }
        };
        Ok(Expr::Prefixed {
            prefix: Ident::with_span(span, word),
            value: Box::new(Expr::Tuple(operands)),
        })
    }
}

/// The operands of `JSON_OBJECT`: whether to omit nulls, then alternating keys and values.
fn json_object(parser: &mut Parser<'_>) -> Parsed<Vec<Expr>> {
    parser.expect_token(&Token::LParen)?;
    let mut operands = Vec::new();
    let mut more = parser.peek_token_ref().token != Token::RParen;
    while more {
        accept(parser, "KEY");
        operands.push(parser.parse_expr()?);
        expect(parser, "VALUE")?;
        operands.push(parser.parse_expr()?);
        more = parser.consume_token(&Token::Comma);
    }
    let omit_nulls = !accept(parser, "NULL ON NULL") && accept(parser, "ABSENT ON NULL");
    operands.insert(0, Expr::value(Value::Boolean(omit_nulls)));
    parser.expect_token(&Token::RParen)?;
    Ok(operands)
}

impl Dialect for FlinkDialect {
    fn is_identifier_start(&self, letter: char) -> bool {
        letter.is_alphabetic() || letter == '_'
    }

    fn is_identifier_part(&self, letter: char) -> bool {
        letter.is_alphanumeric() || matches!(letter, '_' | '$')
    }

    fn is_delimited_identifier_start(&self, letter: char) -> bool {
        letter == '`'
    }

    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        matches!(
            keyword,
            Keyword::CASE | Keyword::EXISTS | Keyword::INTERVAL | Keyword::NOT | Keyword::TRIM
        )
    }

    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }

    fn supports_window_function_null_treatment_arg(&self) -> bool {
        true
    }

    fn supports_group_by_expr(&self) -> bool {
        true
    }

    fn supports_table_versioning(&self) -> bool {
        true
    }

    fn supports_comment_optimizer_hint(&self) -> bool {
        true
    }

    fn supports_comma_separated_trim(&self) -> bool {
        true
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Parsed<Expr>> {
        let word = peek_word(parser, 0);
        match (word.as_str(), &parser.peek_nth_token_ref(1).token) {
            ("MATCH_RECOGNIZE", _)
            | ("TABLE", Token::Word(_))
            | ("MAP" | "ARRAY", Token::LBracket)
            | ("CAST" | "TRY_CAST" | "JSON_OBJECT", Token::LParen) => {
                Some(self.parse_extension(parser, &word))
            }
            // The parser would take these for column names, and report an error further on.
            ("FROM" | "WHERE" | "GROUP" | "AND" | "OR" | "THEN", _) => {
                Some(parser.expected_ref("an expression", parser.peek_token_ref()))
            }
            _ => None,
        }
    }

    fn parse_infix(&self, _: &mut Parser<'_>, _: &Expr, _: u8) -> Option<Parsed<Expr>> {
        self.operators.set(self.operators.get() + 1);
        (self.operators.get() > MAX_OPERATORS).then_some(Err(ParserError::RecursionLimitExceeded))
    }
}

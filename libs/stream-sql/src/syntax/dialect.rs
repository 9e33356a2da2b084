//! The Flink dialect for `sqlparser`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use sqlparser::ast::{Expr, Ident};
use sqlparser::dialect::Dialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token};

use super::data_type::{DeclaredType, parse_type};
use super::match_recognize::{self, MatchClause};
use super::property::Property;
use super::{Parsed, accept, expect, json, names, peek_word, qualified_name};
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
    /// The earlier parts of each dotted name, by the location of its last part.
    pub(super) qualifiers: RefCell<BTreeMap<Location, Vec<String>>>,
    /// Each `OPTIONS` hint and whether it was applied, by the location of the token before it.
    pub(super) table_hints: RefCell<BTreeMap<Location, (Vec<Property>, bool)>>,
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

    /// The catalog and database that precede a name.
    pub fn qualifiers(&self, name: &Ident) -> Vec<String> {
        let qualifiers = self.qualifiers.borrow();
        qualifiers
            .get(&name.span.start)
            .map_or(Vec::new(), Clone::clone)
    }

    /// The options in the hint that follows a table's name.
    pub fn apply_table_hint(&self, name: &Ident) -> Option<Vec<Property>> {
        let mut hints = self.table_hints.borrow_mut();
        let (options, is_applied) = hints.get_mut(&name.span.start)?;
        *is_applied = true;
        Some(options.clone())
    }

    /// An option in a hint that follows no table's name.
    pub fn stray_table_hint(&self) -> Option<Property> {
        let hints = self.table_hints.borrow();
        let mut stray = hints.values().filter(|(_, is_applied)| !is_applied);
        stray.find_map(|(options, _)| options.first().cloned())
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
                let mut operands = vec![qualified_name(parser)?];
                if accept(parser, "PARTITION BY") {
                    operands.extend(names(parser)?);
                    if operands.len() == 1 {
                        operands.push(parser.parse_identifier()?);
                    }
                }
                operands.into_iter().map(Expr::Identifier).collect()
            }
            "JSON_OBJECT" => json::object(parser)?,
            "JSON_ARRAY" => json::array(parser)?,
            "JSON_VALUE" => json::value(parser)?,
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
            | ("CAST" | "TRY_CAST" | "JSON_OBJECT" | "JSON_ARRAY" | "JSON_VALUE", Token::LParen) => {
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

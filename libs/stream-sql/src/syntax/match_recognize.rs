//! `MATCH_RECOGNIZE`. The version in `sqlparser` lacks `WITHIN`, and cannot follow a subquery.

use sqlparser::ast::{Expr, Ident, OrderByExpr, TableFactor};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{Parsed, accept, expect, refuse};
use crate::limits::MAX_VARIABLES;
use crate::row_pattern::{AfterMatch, Quantifier};

#[derive(Debug)]
pub(crate) struct MatchClause {
    pub input: TableFactor,
    pub partition: Vec<Expr>,
    pub order: Vec<OrderByExpr>,
    pub measures: Vec<(Expr, Ident)>,
    pub after_match: AfterMatch<Ident>,
    pub pattern: Vec<(Ident, Quantifier)>,
    pub within: Option<Expr>,
    pub definitions: Vec<(Ident, Expr)>,
}

/// Rewrites `t MATCH_RECOGNIZE (...)` to `TABLE(MATCH_RECOGNIZE t MATCH_RECOGNIZE (...))`, because
/// a dialect can extend only expressions.
pub(super) fn wrap_clauses(input: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut tokens = Vec::new();
    let mut table_start = 0;
    let mut after_keyword = false;
    // Both of these for each open parenthesis.
    let mut enclosing = Vec::new();
    for token in input {
        tokens.push(token.clone());
        match &token.token {
            Token::LParen => {
                enclosing.push((table_start, std::mem::take(&mut after_keyword)));
                table_start = tokens.len();
            }
            Token::RParen => {
                if let Some((start, ends_clause)) = enclosing.pop() {
                    table_start = start;
                    tokens.extend(ends_clause.then_some(token));
                }
            }
            Token::Comma | Token::SemiColon => table_start = tokens.len(),
            Token::Word(word) if matches!(word.keyword, Keyword::FROM | Keyword::JOIN) => {
                table_start = tokens.len()
            }
            Token::Word(word) if word.keyword == Keyword::MATCH_RECOGNIZE => {
                let opening = [
                    Token::make_keyword("TABLE"),
                    Token::LParen,
                    token.token.clone(),
                ];
                tokens.splice(
                    table_start..table_start,
                    opening.map(|it| TokenWithSpan::new(it, token.span)),
                );
                table_start = tokens.len();
                after_keyword = true;
            }
            _ => {}
        }
    }
    tokens
}

/// Parses a table and its clause.
pub(super) fn parse(parser: &mut Parser<'_>) -> Parsed<MatchClause> {
    let input = parser.parse_table_factor()?;
    expect(parser, "MATCH_RECOGNIZE")?;
    parser.expect_token(&Token::LParen)?;
    let partition = list(parser, "PARTITION BY", Parser::parse_expr)?;
    let order = list(parser, "ORDER BY", Parser::parse_order_by_expr)?;
    let measures = list(parser, "MEASURES", |parser| {
        let value = parser.parse_expr()?;
        expect(parser, "AS")?;
        Ok((value, parser.parse_identifier()?))
    })?;
    refuse_words(parser, "ALL ROWS PER MATCH")?;
    accept(parser, "ONE ROW PER MATCH");
    let after_match = after_match(parser)?;
    let pattern = pattern(parser)?;
    let within = accept(parser, "WITHIN")
        .then(|| parser.parse_expr())
        .transpose()?;
    refuse_words(parser, "SUBSET")?;
    let definitions = list(parser, "DEFINE", |parser| {
        let name = parser.parse_identifier()?;
        expect(parser, "AS")?;
        Ok((name, parser.parse_expr()?))
    })?;
    parser.expect_token(&Token::RParen)?;
    Ok(MatchClause {
        input,
        partition,
        order,
        measures,
        after_match,
        pattern,
        within,
        definitions,
    })
}

fn list<'a, T>(
    parser: &mut Parser<'a>,
    words: &str,
    item: impl FnMut(&mut Parser<'a>) -> Parsed<T>,
) -> Parsed<Vec<T>> {
    if accept(parser, words) {
        parser.parse_comma_separated(item)
    } else {
        Ok(Vec::new())
    }
}

fn refuse_words(parser: &mut Parser<'_>, words: &str) -> Parsed<()> {
    let span = parser.peek_token_ref().span;
    if accept(parser, words) {
        return refuse(span, &format!("{words} is not supported"));
    }
    Ok(())
}

fn after_match(parser: &mut Parser<'_>) -> Parsed<AfterMatch<Ident>> {
    // Flink's default differs from the standard's.
    Ok(
        if !accept(parser, "AFTER MATCH SKIP") || accept(parser, "TO NEXT ROW") {
            AfterMatch::ToNextRow
        } else if accept(parser, "PAST LAST ROW") {
            AfterMatch::PastLastRow
        } else if accept(parser, "TO FIRST") {
            AfterMatch::ToFirst(parser.parse_identifier()?)
        } else {
            expect(parser, "TO")?;
            accept(parser, "LAST");
            AfterMatch::ToLast(parser.parse_identifier()?)
        },
    )
}

fn pattern(parser: &mut Parser<'_>) -> Parsed<Vec<(Ident, Quantifier)>> {
    expect(parser, "PATTERN")?;
    parser.expect_token(&Token::LParen)?;
    let mut variables = Vec::new();
    while !parser.consume_token(&Token::RParen) {
        let next = parser.peek_token();
        if !matches!(next.token, Token::Word(_)) {
            return refuse(
                next.span,
                "expected a variable; a PATTERN cannot have groups, alternatives or anchors",
            );
        }
        if variables.len() == MAX_VARIABLES {
            return refuse(
                next.span,
                &format!("a PATTERN can have at most {MAX_VARIABLES} variables"),
            );
        }
        variables.push((parser.parse_identifier()?, quantifier(parser)?));
    }
    Ok(variables)
}

fn quantifier(parser: &mut Parser<'_>) -> Parsed<Quantifier> {
    let question_mark = Token::Placeholder("?".to_owned());
    let next = parser.next_token();
    let (min, max) = match next.token {
        Token::Mul => (0, None),
        Token::Plus => (1, None),
        Token::LBrace => {
            let min = count(parser);
            let max = if parser.consume_token(&Token::Comma) {
                count(parser)
            } else {
                min.or(Some(0))
            };
            parser.expect_token(&Token::RBrace)?;
            (min.unwrap_or(0), max)
        }
        token if token == question_mark => (0, Some(1)),
        _ => {
            parser.prev_token();
            (1, Some(1))
        }
    };
    if max.is_some_and(|max| max < min.max(1)) {
        return refuse(
            next.span,
            "a quantifier's maximum must be at least 1, and at least its minimum",
        );
    }
    let is_reluctant = parser.consume_token(&question_mark);
    if is_reluctant && (min, max) == (0, Some(1)) {
        return refuse(next.span, "a reluctant optional variable is not supported");
    }
    Ok(Quantifier {
        min,
        max,
        greedy: !is_reluctant && max != Some(min) && max != Some(1),
    })
}

fn count(parser: &mut Parser<'_>) -> Option<u32> {
    let Token::Number(digits, _) = &parser.peek_token_ref().token else {
        return None;
    };
    let count = digits.parse().ok()?;
    parser.advance_token();
    Some(count)
}

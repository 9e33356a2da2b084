//! The clauses of JSON functions, as plain operands.

use sqlparser::ast::{Expr, Value};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::data_type::parse_type;
use super::{Parsed, accept, expect, refuse_clauses};

/// The operands of `JSON_OBJECT`: whether to omit nulls, then alternating keys and values.
pub(super) fn object(parser: &mut Parser<'_>) -> Parsed<Vec<Expr>> {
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

/// The operands of `JSON_ARRAY`: whether to omit nulls, then the elements.
pub(super) fn array(parser: &mut Parser<'_>) -> Parsed<Vec<Expr>> {
    parser.expect_token(&Token::LParen)?;
    let mut operands = parser.parse_comma_separated0(Parser::parse_expr, Token::RParen)?;
    let omit_nulls = accept(parser, "ABSENT ON NULL") || !accept(parser, "NULL ON NULL");
    operands.insert(0, Expr::value(Value::Boolean(omit_nulls)));
    parser.expect_token(&Token::RParen)?;
    Ok(operands)
}

/// The operands of `JSON_VALUE`: the text, the path, the name of the result type, and the results
/// on empty and on error.
pub(super) fn value(parser: &mut Parser<'_>) -> Parsed<Vec<Expr>> {
    parser.expect_token(&Token::LParen)?;
    let mut operands = parser.parse_comma_separated(Parser::parse_expr)?;
    let returning = if accept(parser, "RETURNING") {
        parse_type(parser, 0)?.data_type.to_string()
    } else {
        "STRING".to_owned()
    };
    operands.push(Expr::value(Value::SingleQuotedString(returning)));
    let mut defaults = [Value::Null, Value::Null].map(Expr::value);
    loop {
        refuse_clauses(parser, &["ERROR ON EMPTY", "ERROR ON ERROR"])?;
        let default = if accept(parser, "DEFAULT") {
            parser.parse_expr()?
        } else if accept(parser, "NULL") {
            Expr::value(Value::Null)
        } else {
            break;
        };
        if accept(parser, "ON EMPTY") {
            defaults[0] = default;
        } else {
            expect(parser, "ON ERROR")?;
            defaults[1] = default;
        }
    }
    operands.extend(defaults);
    parser.expect_token(&Token::RParen)?;
    Ok(operands)
}

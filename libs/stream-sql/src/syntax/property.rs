//! Options and settings. Credentials are refused here, before an error could repeat them.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{Parsed, here, refuse, string};
use crate::error::Position;

/// Parts of option names that mark credentials and their settings.
const CREDENTIALS: [&str; 8] = [
    "password",
    "secret",
    "token",
    "sasl.",
    "ssl.",
    "security.",
    "auth.",
    "credential",
];

/// `'key' = 'value'`.
#[derive(Clone, Debug)]
pub(crate) struct Property {
    pub position: Position,
    pub key: String,
    pub value: String,
}

/// A key or value of `SET`, whose quotes are optional.
pub(super) fn setting_text(parser: &mut Parser<'_>) -> Parsed<String> {
    let mut text = String::new();
    while let token @ (Token::Word(_)
    | Token::Number(..)
    | Token::Period
    | Token::Minus
    | Token::Plus
    | Token::Div
    | Token::Colon) = &parser.peek_token_ref().token
    {
        text += &token.to_string();
        parser.advance_token();
    }
    if text.is_empty() {
        string(parser)
    } else {
        Ok(text)
    }
}

pub(super) fn property(
    parser: &mut Parser<'_>,
    text: fn(&mut Parser<'_>) -> Parsed<String>,
) -> Parsed<Property> {
    let (position, span) = (here(parser), parser.peek_token_ref().span);
    let key = text(parser)?;
    let name = key.to_ascii_lowercase();
    let credentials = || {
        refuse(
            span,
            "credentials and TLS settings are not allowed in SQL; name a CommitLog in spec.commitLog, or Secrets in spec.kafka",
        )
    };
    if !name.starts_with("fields.") && CREDENTIALS.iter().any(|part| name.contains(part)) {
        return credentials();
    }
    if !parser.consume_token(&Token::Eq) {
        return refuse(span, "expected 'name' = 'value'");
    }
    let value = text(parser)?;
    if (name.ends_with("url") || name.ends_with("servers")) && value.contains(['@', '?']) {
        return credentials();
    }
    Ok(Property {
        position,
        key,
        value,
    })
}

pub(super) fn properties(parser: &mut Parser<'_>) -> Parsed<Vec<Property>> {
    parser.expect_token(&Token::LParen)?;
    let properties = parser.parse_comma_separated(|parser| property(parser, string))?;
    if !parser.consume_token(&Token::RParen) {
        return refuse(parser.peek_token_ref().span, "expected `,` or `)`");
    }
    Ok(properties)
}

//! The statements of a script.

use sqlparser::ast::{Expr, Ident, Query};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer, Whitespace};

use super::data_type::{DeclaredType, parse_type};
use super::{FlinkDialect, Parsed, accept, expect, names, peek_word, refuse, string};
use crate::error::{Position, Result, SqlError};
use crate::limits::MAX_DEPTH;
use crate::types::Field;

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

pub(crate) enum Statement {
    CreateTable(Box<CreateTable>),
    CreateView(Ident, Vec<Ident>, Box<Query>),
    Insert(Insert),
    Select(Box<Query>),
    Set(Property),
}

pub(crate) struct CreateTable {
    pub name: Ident,
    pub columns: Vec<(Ident, ColumnSource)>,
    pub primary_key: Vec<Ident>,
    pub watermark: Option<(Ident, Expr)>,
    pub options: Vec<Property>,
}

pub(crate) enum ColumnSource {
    Physical(Field),
    Metadata {
        field: Field,
        key: String,
        is_virtual: bool,
    },
    Computed(Box<Expr>),
}

pub(crate) struct Insert {
    pub table: Ident,
    pub columns: Vec<Ident>,
    pub query: Box<Query>,
}

/// `'key' = 'value'`.
#[derive(Clone)]
pub(crate) struct Property {
    pub position: Position,
    pub key: String,
    pub value: String,
}

pub(crate) fn parse_script(
    dialect: &FlinkDialect,
    sql: &str,
) -> Result<Vec<(Position, Statement)>> {
    let mut parser = Parser::new(dialect)
        .with_recursion_limit(MAX_DEPTH)
        .with_tokens_with_locations(super::match_recognize::wrap_clauses(tokenize(
            dialect, sql,
        )?));
    let parser = &mut parser;
    let mut statements = Vec::new();
    // All INSERTs form one job, so a statement set only has to be well-formed.
    let mut open_set = None;
    while parser.peek_token_ref().token != Token::EOF {
        // Skips whitespace, to which the parser cannot rewind.
        parser.advance_token();
        parser.prev_token();
        let (start, position) = (parser.index(), here(parser));
        dialect.operators.set(0);
        if open_set.is_none()
            && (accept(parser, "EXECUTE STATEMENT SET BEGIN")
                || accept(parser, "BEGIN STATEMENT SET"))
        {
            open_set = Some(position);
        } else if open_set.is_some() && accept(parser, "END") {
            open_set = None;
        } else if !parser.consume_token(&Token::SemiColon) {
            let statement =
                statement(parser).map_err(|error| innermost_error(parser, start, error))?;
            statements.push((position, statement));
        }
    }
    match open_set {
        Some(position) => position.fail("the statement set has no END"),
        None => Ok(statements),
    }
}

fn tokenize(dialect: &FlinkDialect, sql: &str) -> Result<Vec<TokenWithSpan>> {
    // Some editors start a file with a byte order mark.
    let sql = sql.trim_start_matches('\u{feff}');
    let raw = Tokenizer::new(dialect, sql)
        .tokenize_with_location()
        .map_err(|error| {
            Position::START
                .narrow(error.location.span_to(error.location))
                .error(error.message)
        })?;
    let (mut tokens, mut after_select) = (Vec::new(), false);
    for mut token in raw {
        let position = Position::START.narrow(token.span);
        match &mut token.token {
            Token::Whitespace(Whitespace::MultiLineComment(text)) if text.starts_with('+') => {
                if !after_select {
                    return position.unsupported("a table hint");
                }
            }
            // The parser would take some other comments for hints.
            Token::Whitespace(space) => *space = Whitespace::Space,

            Token::Word(word) => after_select = word.keyword == Keyword::SELECT,
            Token::DoubleQuotedString(_) => {
                return position.fail("write strings in single quotes, and names in backticks");
            }
            // Flink has no shift operator: this closes two nested types.
            Token::ShiftRight => {
                token.token = Token::Gt;
                tokens.push(token.clone());
            }
            _ => after_select = false,
        }
        tokens.push(token);
    }
    // Gives an unexpected end of the script a location.
    if let Some(last) = tokens
        .iter()
        .rfind(|token| !matches!(token.token, Token::Whitespace(_)))
    {
        tokens.push(TokenWithSpan::at(Token::EOF, last.span.end, last.span.end));
    }
    Ok(tokens)
}

fn here(parser: &Parser<'_>) -> Position {
    Position::START.narrow(parser.peek_token_ref().span)
}

fn located(error: ParserError, fallback: Position) -> SqlError {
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

fn starts_query(parser: &Parser<'_>, ahead: usize) -> bool {
    matches!(
        peek_word(parser, ahead).as_str(),
        "SELECT" | "WITH" | "VALUES"
    ) || parser.peek_nth_token_ref(ahead).token == Token::LParen
}

fn statement(parser: &mut Parser<'_>) -> Parsed<Statement> {
    let statement = if accept(parser, "CREATE TABLE") || accept(parser, "CREATE TEMPORARY TABLE") {
        Statement::CreateTable(Box::new(create_table(parser)?))
    } else if accept(parser, "CREATE VIEW") || accept(parser, "CREATE TEMPORARY VIEW") {
        accept(parser, "IF NOT EXISTS");
        let (name, columns) = (parser.parse_identifier()?, names(parser)?);
        comment(parser)?;
        expect(parser, "AS")?;
        Statement::CreateView(name, columns, parser.parse_query()?)
    } else if accept(parser, "INSERT INTO") {
        let table = parser.parse_identifier()?;
        refuse_clauses(parser, &["PARTITION"])?;
        let columns = if starts_query(parser, 1) {
            Vec::new()
        } else {
            names(parser)?
        };
        let query = parser.parse_query()?;
        // This names what every upsert sink does.
        accept(parser, "ON CONFLICT DO DEDUPLICATE");
        refuse_clauses(parser, &["ON CONFLICT DO NOTHING", "ON CONFLICT DO ERROR"])?;
        Statement::Insert(Insert {
            table,
            columns,
            query,
        })
    } else if accept(parser, "SET") {
        Statement::Set(property(parser)?)
    } else if starts_query(parser, 0) {
        Statement::Select(parser.parse_query()?)
    } else {
        return refuse(
            parser.peek_token_ref().span,
            "this statement is not supported; use CREATE TABLE, CREATE VIEW, INSERT INTO or SET",
        );
    };
    match parser.peek_token_ref().token {
        Token::SemiColon | Token::EOF => Ok(statement),
        _ => parser.expected_ref("`;`", parser.peek_token_ref()),
    }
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

fn property(parser: &mut Parser<'_>) -> Parsed<Property> {
    let (position, span) = (here(parser), parser.peek_token_ref().span);
    let key = string(parser)?;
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
    let value = string(parser)?;
    if (name.ends_with("url") || name.ends_with("servers")) && value.contains(['@', '?']) {
        return credentials();
    }
    Ok(Property {
        position,
        key,
        value,
    })
}

fn properties(parser: &mut Parser<'_>) -> Parsed<Vec<Property>> {
    parser.expect_token(&Token::LParen)?;
    let properties = parser.parse_comma_separated(property)?;
    if !parser.consume_token(&Token::RParen) {
        return refuse(parser.peek_token_ref().span, "expected `,` or `)`");
    }
    Ok(properties)
}

/// Parses the text of a hint comment: `STATE_TTL('table' = 'duration', ...), ...`.
pub(crate) fn parse_ttl_hints(text: &str, position: Position) -> Result<Vec<Property>> {
    let dialect = FlinkDialect::default();
    let parse = || -> Parsed<_> {
        let mut parser = Parser::new(&dialect).try_with_sql(text)?;
        let hints = parser.parse_comma_separated(|parser| {
            expect(parser, "STATE_TTL").and_then(|()| properties(parser))
        })?;
        parser.expect_token(&Token::EOF)?;
        Ok(hints
            .into_iter()
            .flatten()
            .map(|hint| Property { position, ..hint })
            .collect())
    };
    parse().or_else(|_| position.unsupported("a hint other than STATE_TTL('table' = 'duration')"))
}

fn create_table(parser: &mut Parser<'_>) -> Parsed<CreateTable> {
    const UNSUPPORTED: &[&str] = &["LIKE", "AS", "PARTITIONED BY", "DISTRIBUTED"];
    accept(parser, "IF NOT EXISTS");
    let mut table = CreateTable {
        name: parser.parse_identifier()?,
        columns: Vec::new(),
        primary_key: Vec::new(),
        watermark: None,
        options: Vec::new(),
    };
    refuse_clauses(parser, UNSUPPORTED)?;
    parser.expect_token(&Token::LParen)?;
    parser.parse_comma_separated(|parser| table_element(parser, &mut table))?;
    if !parser.consume_token(&Token::RParen) {
        return parser.expected_ref("`,` or `)`", parser.peek_token_ref());
    }
    comment(parser)?;
    refuse_clauses(parser, UNSUPPORTED)?;
    expect(parser, "WITH")?;
    table.options = properties(parser)?;
    refuse_clauses(parser, UNSUPPORTED)?;
    Ok(table)
}

fn table_element(parser: &mut Parser<'_>, table: &mut CreateTable) -> Parsed<()> {
    if accept(parser, "WATERMARK FOR") {
        let column = parser.parse_identifier()?;
        if table.watermark.is_some() {
            return refuse(column.span, "a table can have only one watermark");
        }
        expect(parser, "AS")?;
        table.watermark = Some((column, parser.parse_expr()?));
        return Ok(());
    }
    if primary_key(parser, table, None)? {
        return Ok(());
    }
    let name = parser.parse_identifier()?;
    let source = if accept(parser, "AS") {
        ColumnSource::Computed(Box::new(parser.parse_expr()?))
    } else {
        let DeclaredType {
            data_type,
            nullable,
            ..
        } = parse_type(parser, 0)?;
        let field = Field {
            name: name.value.clone(),
            data_type,
            nullable,
        };
        if accept(parser, "METADATA") {
            let key = if accept(parser, "FROM") {
                string(parser)?
            } else {
                name.value.clone()
            };
            ColumnSource::Metadata {
                field,
                key,
                is_virtual: accept(parser, "VIRTUAL"),
            }
        } else {
            primary_key(parser, table, Some(&name))?;
            ColumnSource::Physical(field)
        }
    };
    table.columns.push((name, source));
    comment(parser)
}

/// Parses the constraint of the table or of a column, and returns whether there is one.
fn primary_key(
    parser: &mut Parser<'_>,
    table: &mut CreateTable,
    column: Option<&Ident>,
) -> Parsed<bool> {
    let span = parser.peek_token_ref().span;
    if accept(parser, "CONSTRAINT") {
        parser.parse_identifier()?;
        expect(parser, "PRIMARY KEY")?;
    } else if !accept(parser, "PRIMARY KEY") {
        return Ok(false);
    }
    if !table.primary_key.is_empty() {
        return refuse(span, "a table can have only one primary key");
    }
    table.primary_key = match column {
        Some(column) => vec![column.clone()],
        None => names(parser)?,
    };
    if table.primary_key.is_empty() {
        return refuse(span, "expected PRIMARY KEY (column, ...)");
    }
    expect(parser, "NOT ENFORCED")?;
    Ok(true)
}

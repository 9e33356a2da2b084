//! The statements of a script.

use sqlparser::ast::{Ident, Query};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::create_table::{CreateTable, Like, alter_table, create_table};
use super::diagnosis::diagnose;
use super::property::{Property, properties, property, setting_text};
use super::tokens::tokenize;
use super::{
    FlinkDialect, Parsed, accept, comment, expect, here, names, peek_word, qualified_name, refuse,
    refuse_clauses,
};
use crate::error::{Errors, Position, Result, SqlError};
use crate::limits::{MAX_DEPTH, MAX_ERRORS};

/// Flink's other statements, by their first words.
const UNSUPPORTED: [(&str, &[&str]); 8] = [
    (
        "user-defined functions are not supported",
        &[
            "CREATE FUNCTION",
            "CREATE TEMPORARY FUNCTION",
            "CREATE TEMPORARY SYSTEM FUNCTION",
            "DROP FUNCTION",
            "ADD JAR",
            "LOAD MODULE",
            "USE MODULES",
        ],
    ),
    (
        "ALTER is supported only for tables; edit the CREATE statement",
        &["ALTER"],
    ),
    (
        "replacing a table or view is not supported; use DROP and CREATE",
        &["CREATE OR REPLACE", "REPLACE TABLE"],
    ),
    (
        "materialized tables are not supported; use CREATE TABLE ... AS",
        &["CREATE MATERIALIZED"],
    ),
    (
        "models are not supported",
        &["CREATE MODEL", "CREATE TEMPORARY MODEL"],
    ),
    (
        "INSERT OVERWRITE, UPDATE, DELETE and TRUNCATE need batch mode, which is not supported",
        &["INSERT OVERWRITE", "UPDATE", "DELETE", "TRUNCATE"],
    ),
    (
        "EXPLAIN is not supported in a script; run `quorate stream explain`",
        &["EXPLAIN"],
    ),
    (
        "dropping a database or catalog is not supported",
        &["DROP DATABASE", "DROP CATALOG"],
    ),
];

pub(crate) enum Statement {
    CreateTable {
        ddl: Box<CreateTable>,
        query: Option<Box<Query>>,
        if_not_exists: bool,
    },
    AlterTable(Box<CreateTable>, Like),
    CreateView {
        name: Ident,
        columns: Vec<Ident>,
        query: Box<Query>,
        if_not_exists: bool,
    },
    Drop {
        name: Ident,
        if_exists: bool,
    },
    UseCatalog(Ident),
    UseDatabase(Ident),
    Insert(Insert),
    Select(Box<Query>),
    Set(Property),
    /// `RESET`, of one setting or of all.
    Reset(Option<String>),
    /// A statement without effect, by its first words.
    Ignored(&'static str),
    /// A syntax error, and the table or view that the statement declares.
    Invalid(SqlError, Option<Ident>),
}

pub(crate) struct Insert {
    pub table: Ident,
    pub columns: Vec<Ident>,
    pub query: Box<Query>,
}

pub(crate) fn parse_script(
    dialect: &FlinkDialect,
    sql: &str,
    errors: &mut Errors,
) -> Result<Vec<(Position, Statement)>> {
    let mut parser = Parser::new(dialect)
        .with_recursion_limit(MAX_DEPTH)
        .with_tokens_with_locations(super::match_recognize::wrap_clauses(tokenize(
            dialect, sql, errors,
        )?));
    let parser = &mut parser;
    let mut statements = Vec::new();
    // All INSERTs form one job, so a statement set only has to be well-formed.
    let mut open_set = None;
    let mut invalid = 0;
    while invalid < MAX_ERRORS && parser.peek_token_ref().token != Token::EOF {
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
            let mut declared = None;
            let statement = statement(parser, &mut declared).unwrap_or_else(|error| {
                invalid += 1;
                Statement::Invalid(diagnose(parser, start, error), declared)
            });
            statements.push((position, statement));
        }
    }
    if let Some(position) = open_set
        && invalid < MAX_ERRORS
    {
        errors.add(position.error("the statement set has no END"));
    }
    Ok(statements)
}

fn starts_query(parser: &Parser<'_>, ahead: usize) -> bool {
    matches!(
        peek_word(parser, ahead).as_str(),
        "SELECT" | "WITH" | "VALUES"
    ) || parser.peek_nth_token_ref(ahead).token == Token::LParen
}

/// Sets `declared` as soon as the name of a new table or view is known.
fn statement(parser: &mut Parser<'_>, declared: &mut Option<Ident>) -> Parsed<Statement> {
    let statement = if accept(parser, "CREATE TABLE") || accept(parser, "CREATE TEMPORARY TABLE") {
        let if_not_exists = accept(parser, "IF NOT EXISTS");
        let name = declared.insert(qualified_name(parser)?).clone();
        let ddl = Box::new(create_table(parser, name)?);
        let query = accept(parser, "AS")
            .then(|| parser.parse_query())
            .transpose()?;
        Statement::CreateTable {
            ddl,
            query,
            if_not_exists,
        }
    } else if accept(parser, "CREATE VIEW") || accept(parser, "CREATE TEMPORARY VIEW") {
        let if_not_exists = accept(parser, "IF NOT EXISTS");
        let name = declared.insert(qualified_name(parser)?).clone();
        let columns = names(parser)?;
        comment(parser)?;
        expect(parser, "AS")?;
        Statement::CreateView {
            name,
            columns,
            query: parser.parse_query()?,
            if_not_exists,
        }
    } else if accept(parser, "INSERT INTO") || accept(parser, "EXECUTE INSERT INTO") {
        let table = qualified_name(parser)?;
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
    } else if accept(parser, "ALTER TABLE") {
        let (ddl, like) = alter_table(parser)?;
        Statement::AlterTable(Box::new(ddl), like)
    } else if accept(parser, "SET") {
        Statement::Set(property(parser, setting_text)?)
    } else if accept(parser, "RESET") {
        Statement::Reset(parser.maybe_parse(setting_text)?)
    } else if starts_query(parser, 0) {
        Statement::Select(parser.parse_query()?)
    } else {
        catalog_statement(parser)?
    };
    match parser.peek_token_ref().token {
        Token::SemiColon | Token::EOF => Ok(statement),
        _ => parser.expected_ref("`;`", parser.peek_token_ref()),
    }
}

fn accept_any(parser: &mut Parser<'_>, choices: &[&'static str]) -> Option<&'static str> {
    choices.iter().copied().find(|words| accept(parser, words))
}

fn catalog_statement(parser: &mut Parser<'_>) -> Parsed<Statement> {
    const DROP: [&str; 4] = [
        "DROP TABLE",
        "DROP VIEW",
        "DROP TEMPORARY TABLE",
        "DROP TEMPORARY VIEW",
    ];
    let span = parser.peek_token_ref().span;
    for (message, starts) in UNSUPPORTED {
        if accept_any(parser, starts).is_some() {
            return refuse(span, message);
        }
    }
    Ok(if accept_any(parser, &DROP).is_some() {
        Statement::Drop {
            if_exists: accept(parser, "IF EXISTS"),
            name: qualified_name(parser)?,
        }
    } else if accept(parser, "USE CATALOG") {
        Statement::UseCatalog(parser.parse_identifier()?)
    } else if accept(parser, "USE") {
        Statement::UseDatabase(qualified_name(parser)?)
    } else if let Some(words) = accept_any(parser, &["CREATE DATABASE", "CREATE CATALOG"]) {
        accept(parser, "IF NOT EXISTS");
        qualified_name(parser)?;
        comment(parser)?;
        let is_in_memory = |it: &Property| it.key == "type" && it.value == "generic_in_memory";
        if accept(parser, "WITH") && !properties(parser)?.iter().all(is_in_memory) {
            return refuse(
                span,
                "external catalogs and their options are not supported; declare the tables in the script",
            );
        }
        Statement::Ignored(words)
    } else if let Some(words) = accept_any(
        parser,
        &[
            "SHOW CREATE TABLE",
            "SHOW CURRENT",
            "SHOW",
            "DESCRIBE",
            "DESC",
        ],
    ) {
        qualified_name(parser)?;
        Statement::Ignored(words)
    } else {
        return refuse(
            span,
            "this statement is not supported; use CREATE TABLE, CREATE VIEW, INSERT INTO or SET",
        );
    })
}

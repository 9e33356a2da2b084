//! `CREATE TABLE` and `ALTER TABLE`.

use sqlparser::ast::{Expr, Ident};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::data_type::{DeclaredType, parse_type};
use super::property::{Property, properties};
use super::{
    Parsed, accept, comment, expect, names, peek_word, qualified_name, refuse, refuse_clauses,
    string,
};
use crate::types::Field;

#[derive(Clone)]
pub(crate) struct CreateTable {
    pub name: Ident,
    pub columns: Vec<(Ident, ColumnSource)>,
    pub primary_key: Vec<Ident>,
    pub watermark: Option<(Ident, Expr)>,
    pub options: Vec<Property>,
    /// Whether an array or map has `NOT NULL` elements, which a `DataType` does not record.
    pub has_required_elements: bool,
    pub like: Option<Like>,
    /// The length of its text, including what `LIKE` has copied.
    pub bytes: usize,
}

#[derive(Clone)]
pub(crate) enum ColumnSource {
    Physical(Field),
    Metadata {
        field: Field,
        key: String,
        is_virtual: bool,
    },
    Computed(Box<Expr>),
}

/// `LIKE table (EXCLUDING OPTIONS ...)`.
#[derive(Clone)]
pub(crate) struct Like {
    pub table: Ident,
    pub rules: Vec<(Merge, &'static str)>,
}

/// What `LIKE` does with one part of the original table.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Merge {
    Including,
    Excluding,
    Overwriting,
}

impl CreateTable {
    fn empty(name: Ident) -> Self {
        Self {
            name,
            columns: Vec::new(),
            primary_key: Vec::new(),
            watermark: None,
            options: Vec::new(),
            has_required_elements: false,
            like: None,
            bytes: 0,
        }
    }
}

/// Parses what follows `ALTER TABLE`, as a table that is `LIKE` its former self.
pub(super) fn alter_table(parser: &mut Parser<'_>) -> Parsed<(CreateTable, Like)> {
    let start = parser.index();
    let name = qualified_name(parser)?;
    let mut table = CreateTable::empty(name.clone());
    let mut rules = Vec::new();
    if accept(parser, "SET") {
        table.options = properties(parser)?;
    } else if peek_word(parser, 1) == "WATERMARK" && accept(parser, "MODIFY") {
        rules.push((Merge::Overwriting, "WATERMARKS"));
        table_element(parser, &mut table)?;
    } else if !accept(parser, "ADD") {
        return refuse(
            parser.peek_token_ref().span,
            "ALTER TABLE supports only SET, ADD and MODIFY WATERMARK; edit the CREATE statement",
        );
    } else if !element_list(parser, &mut table)? {
        table_element(parser, &mut table)?;
    }
    refuse_clauses(parser, &["FIRST", "AFTER"])?;
    table.bytes = bytes_since(parser, start);
    Ok((table, Like { table: name, rules }))
}

fn bytes_since(parser: &Parser<'_>, start: usize) -> usize {
    (start..parser.index())
        .map(|index| parser.token_at(index).to_string().len())
        .sum()
}

/// Parses elements in parentheses, and returns whether there are any.
fn element_list(parser: &mut Parser<'_>, table: &mut CreateTable) -> Parsed<bool> {
    if !parser.consume_token(&Token::LParen) {
        return Ok(false);
    }
    parser.parse_comma_separated(|parser| table_element(parser, table))?;
    if !parser.consume_token(&Token::RParen) {
        return parser.expected_ref("`,` or `)`", parser.peek_token_ref());
    }
    Ok(true)
}

/// Parses what follows the name, up to `AS`.
pub(super) fn create_table(parser: &mut Parser<'_>, name: Ident) -> Parsed<CreateTable> {
    let start = parser.index();
    let mut table = CreateTable::empty(name);
    element_list(parser, &mut table)?;
    comment(parser)?;
    refuse_clauses(parser, &["PARTITIONED BY", "DISTRIBUTED"])?;
    if accept(parser, "WITH") {
        table.options = properties(parser)?;
    }
    if accept(parser, "LIKE") {
        table.like = Some(like(parser)?);
    }
    table.bytes = bytes_since(parser, start);
    Ok(table)
}

fn like(parser: &mut Parser<'_>) -> Parsed<Like> {
    const MERGES: [(&str, Merge); 3] = [
        ("INCLUDING", Merge::Including),
        ("EXCLUDING", Merge::Excluding),
        ("OVERWRITING", Merge::Overwriting),
    ];
    const PARTS: [&str; 8] = [
        "ALL",
        "CONSTRAINTS",
        "DISTRIBUTION",
        "GENERATED",
        "METADATA",
        "OPTIONS",
        "PARTITIONS",
        "WATERMARKS",
    ];
    let table = qualified_name(parser)?;
    let mut rules = Vec::new();
    if parser.consume_token(&Token::LParen) {
        while let Some((_, merge)) = MERGES.iter().find(|(word, _)| accept(parser, word)) {
            let Some(part) = PARTS.iter().find(|part| accept(parser, part)) else {
                return parser.expected_ref(&PARTS.join(" or "), parser.peek_token_ref());
            };
            rules.push((*merge, *part));
        }
        parser.expect_token(&Token::RParen)?;
    }
    Ok(Like { table, rules })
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
            has_required_elements,
            ..
        } = parse_type(parser, 0)?;
        table.has_required_elements |= has_required_elements;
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

//! Statements, and their grammar.

use std::sync::Arc;

use quorate_parser_guard::guard;

use super::lexer::{malformed, split_token};
use super::parser::Parser;
use crate::error::{Error, Result, reject, require};
use crate::expression::{Action, Condition, Path, Projection, Step, Term, Update, check_type};
use crate::shape::name_in_arn;
use crate::value::{Item, Value};

pub struct Statement {
    pub table: String,
    pub verb: Verb,
    /// The `WHERE` clause, with its tests of the key.
    pub condition: Option<Condition>,
    /// The `RETURNING` clause, as a value of `ReturnValues`.
    pub returning: Option<&'static str>,
}

pub enum Verb {
    Select(Select),
    Insert(Item),
    Update(Update),
    Delete,
    /// `EXISTS(SELECT ...)`, a transaction's condition check.
    Exists,
}

pub struct Select {
    pub index: Option<String>,
    /// `None` for `*`.
    pub columns: Option<Vec<Path>>,
    /// The attributes of `ORDER BY`, and whether each descends.
    pub order: Vec<(String, bool)>,
}

/// Tells a read from a write without parsing it.
pub fn is_select(text: &str) -> bool {
    split_token(text).is_ok_and(|(token, _)| token.eq_ignore_ascii_case("SELECT"))
}

impl Statement {
    pub fn parse(text: &str, parameters: Vec<Value>) -> Result<Self> {
        guard(|| Self::parse_unguarded(text, parameters)).map_err(Error::validation)?
    }

    fn parse_unguarded(text: &str, parameters: Vec<Value>) -> Result<Self> {
        let mut parser = Parser::new(text, parameters)?;
        let statement = match parser.advance().to_ascii_uppercase().as_str() {
            "SELECT" => parser.select()?,
            "INSERT" => parser.insert()?,
            "UPDATE" => parser.update()?,
            "DELETE" => parser.delete()?,
            "EXISTS" => parser.parenthesized(Parser::exists)?,
            _ => return Err(malformed("Expected data manipulation")),
        };
        parser.accept(";");
        if !parser.peek().is_empty() {
            return Err(parser.expected("the end"));
        }
        Ok(statement)
    }
}

impl Select {
    /// Unlike a projection expression, it returns a nested attribute at the top level.
    pub fn project(&self, item: Item) -> Item {
        let Some(columns) = &self.columns else {
            return item;
        };
        let name = |path: &Path| {
            path.steps
                .iter()
                .fold(path.attribute.clone(), |name, step| match step {
                    Step::Member(member) => member.clone(),
                    Step::Index(index) => format!("{name}[{index}]"),
                })
        };
        columns
            .iter()
            .filter_map(|path| Some((name(path), path.get(&item)?.clone())))
            .collect()
    }
}

impl Parser<'_> {
    fn table(&mut self) -> Result<String> {
        let given = self.name()?;
        let name = name_in_arn(&given);
        require!(
            (3..=255).contains(&name.len()),
            "TableName must be at least 3 characters long and at most 255 characters long"
        );
        Ok(name.into())
    }

    fn where_clause(&mut self) -> Result<Option<Condition>> {
        self.accept("WHERE").then(|| self.condition()).transpose()
    }

    fn select(&mut self) -> Result<Statement> {
        let columns = if self.accept("*") {
            None
        } else {
            Some(self.separated(",", Self::path)?)
        };
        // Overlapping paths could make a response many times as large as its items.
        columns.clone().map(Projection::new).transpose()?;
        self.consume("FROM")?;
        let table = self.table()?;
        let index = self.accept(".").then(|| self.name()).transpose()?;
        let condition = self.where_clause()?;
        let mut order = Vec::new();
        if self.accept("ORDER") {
            self.consume("BY")?;
            order = self.separated(",", |parser| {
                Ok((
                    parser.name()?,
                    !parser.accept("ASC") && parser.accept("DESC"),
                ))
            })?;
        }
        require!(
            !self.accept("LIMIT"),
            "Unsupported clause: LIMIT; use the parameter Limit"
        );
        Ok(Statement {
            table,
            verb: Verb::Select(Select {
                index,
                columns,
                order,
            }),
            condition,
            returning: None,
        })
    }

    fn exists(&mut self) -> Result<Statement> {
        self.consume("SELECT")?;
        let statement = self.select()?;
        require!(
            matches!(&statement.verb, Verb::Select(Select { index: None, .. })),
            "EXISTS cannot read an index"
        );
        Ok(Statement {
            verb: Verb::Exists,
            ..statement
        })
    }

    fn insert(&mut self) -> Result<Statement> {
        self.consume("INTO")?;
        let table = self.table()?;
        self.consume("VALUE")?;
        let Value::Map(item) = self.value()? else {
            reject!("The VALUE of an INSERT must be a map");
        };
        Ok(Statement {
            table,
            verb: Verb::Insert(item),
            condition: None,
            returning: None,
        })
    }

    fn update(&mut self) -> Result<Statement> {
        let table = self.table()?;
        let mut actions = Vec::new();
        loop {
            if self.accept("SET") {
                actions.extend(self.separated(",", Self::assignment)?);
            } else if self.accept("REMOVE") {
                actions.extend(self.separated(",", |parser| Ok((parser.path()?, Action::Remove)))?);
            } else if actions.is_empty() {
                return Err(self.expected("SET or REMOVE"));
            } else {
                return Ok(Statement {
                    table,
                    verb: Verb::Update(Update::new(actions)?),
                    condition: self.where_clause()?,
                    returning: self.returning()?,
                });
            }
        }
    }

    fn delete(&mut self) -> Result<Statement> {
        self.consume("FROM")?;
        let statement = Statement {
            table: self.table()?,
            verb: Verb::Delete,
            condition: self.where_clause()?,
            returning: self.returning()?,
        };
        require!(
            matches!(statement.returning, None | Some("ALL_OLD")),
            "Invalid returning clause: only RETURNING ALL OLD * is allowed in DELETE statements"
        );
        Ok(statement)
    }

    fn returning(&mut self) -> Result<Option<&'static str>> {
        if !self.accept("RETURNING") {
            return Ok(None);
        }
        let words = [self.advance(), self.advance(), self.advance()].join(" ");
        Ok(Some(match words.to_ascii_uppercase().as_str() {
            "ALL OLD *" => "ALL_OLD",
            "ALL NEW *" => "ALL_NEW",
            "MODIFIED OLD *" => "UPDATED_OLD",
            "MODIFIED NEW *" => "UPDATED_NEW",
            _ => return Err(malformed("Expected RETURNING ALL|MODIFIED OLD|NEW *")),
        }))
    }

    fn assignment(&mut self) -> Result<(Path, Action)> {
        let target = self.path()?;
        self.consume("=")?;
        let action = match self.peek_function().as_deref() {
            Some("set_add") => Action::Add,
            Some("set_delete") => Action::Delete,
            _ => return Ok((target, Action::Set(self.sum()?))),
        };
        let name = self.advance();
        match self.list(["(", ")"], Self::term)?.as_slice() {
            [Term::Path(path), Term::Value(set)] if *path == target => {
                check_type(name, set, &["SS", "NS", "BS"])?;
                Ok((target, action(Arc::clone(set))))
            }
            _ => reject!("{name} takes the attribute that is assigned, and a set"),
        }
    }

    fn sum(&mut self) -> Result<Term> {
        let left = self.term()?;
        if matches!(self.peek(), "+" | "-") {
            return Term::call(self.advance(), vec![left, self.term()?]);
        }
        Ok(left)
    }

    fn term(&mut self) -> Result<Term> {
        if let Some(name) = self.peek_function() {
            self.advance();
            Term::call(&name, self.list(["(", ")"], Self::term)?)
        } else if self.peek() == "(" {
            self.parenthesized(Self::sum)
        } else if self.is_at_name() {
            self.path().map(Term::Path)
        } else {
            Ok(Term::Value(Arc::new(self.value()?)))
        }
    }
}

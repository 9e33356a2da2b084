//! A recursive-descent parser for condition, update and projection expressions.

use std::sync::Arc;

use quorate_parser_guard::guard;

use super::condition::{Condition, Operand, Operator};
use super::path::{MAX_PATH_STEPS, Path, Projection, Step};
use super::placeholders::{Placeholders, is_word_character};
use super::reserved::is_reserved;
use super::update::{Action, Term, Update};
use crate::error::{Error, Result, reject, require};
use crate::value::Value;

const MAX_EXPRESSION_BYTES: usize = 4096;
/// Bounds the stack. Expression builders put each operator of a chain in its own parentheses.
const MAX_CONDITION_DEPTH: usize = 300;
const MAX_FUNCTION_DEPTH: usize = 16;
const KEYWORDS: [&str; 8] = ["AND", "OR", "NOT", "BETWEEN", "IN", "SET", "ADD", "DELETE"];

pub struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    is_strict: bool,
    /// The first breach of a strict rule. A syntax error takes precedence.
    breach: Option<String>,
    /// How much text remained before and after the last condition in parentheses.
    last_group: Option<[usize; 2]>,
    names: &'a mut Placeholders<String>,
    values: &'a mut Placeholders<Arc<Value>>,
}

/// Splits off the first token. It is empty at the end of the text.
fn split_token(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    let length = match text.chars().next() {
        None => 0,
        Some(first) if is_word_character(first) || matches!(first, '#' | ':') => {
            text.len() - text[1..].trim_start_matches(is_word_character).len()
        }
        Some(_) if matches!(text.get(..2), Some("<>" | "<=" | ">=")) => 2,
        Some(first) => first.len_utf8(),
    };
    text.split_at(length)
}

impl<'a> Parser<'a> {
    /// Parses all of `text` with one rule of the grammar.
    pub fn parse<T>(
        text: &'a str,
        names: &'a mut Placeholders<String>,
        values: &'a mut Placeholders<Arc<Value>>,
        is_strict: bool,
        rule: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        require!(!text.is_empty(), "The expression can not be empty;");
        require!(
            text.len() <= MAX_EXPRESSION_BYTES,
            "Expression size has exceeded the maximum allowed size; expression size: {}",
            text.len()
        );
        let mut parser = Self {
            text,
            rest: text,
            is_strict,
            breach: None,
            last_group: None,
            names,
            values,
        };
        let parsed = guard(|| rule(&mut parser).and_then(|it| parser.consume("").map(|()| it)));
        let parsed = parsed.map_err(Error::validation)??;
        parser
            .breach
            .map_or(Ok(parsed), |breach| Err(Error::validation(breach)))
    }

    /// Quotes `token`, which is a slice of the text, with the tokens beside it.
    fn syntax_error(&self, token: &str) -> Error {
        let start = token.as_ptr().addr() - self.text.as_ptr().addr();
        // Only the last word is split again, because backtracking calls this for valid texts too.
        let before = self.text[..start].trim_end();
        let word = before.rfind([' ', '(']).unwrap_or(0);
        let mut before = &self.text[word..start];
        while !split_token(before).1.trim().is_empty() {
            before = split_token(before).1;
        }
        let after = split_token(&self.text[start + token.len()..]).1;
        let near = self.text[start - before.len()..self.text.len() - after.len()].trim();
        let token = if token.is_empty() { "<EOF>" } else { token };
        Error::validation(format!(
            "Syntax error; token: \"{token}\", near: \"{near}\""
        ))
    }

    fn peek(&self) -> &'a str {
        split_token(self.rest).0
    }

    fn advance(&mut self) -> &'a str {
        let (token, rest) = split_token(self.rest);
        self.rest = rest;
        token
    }

    fn accept(&mut self, token: &str) -> bool {
        let is_next = self.peek().eq_ignore_ascii_case(token);
        if is_next {
            self.advance();
        }
        is_next
    }

    fn consume(&mut self, token: &str) -> Result<()> {
        if self.accept(token) {
            Ok(())
        } else {
            Err(self.syntax_error(self.peek()))
        }
    }

    /// The name of the function whose call comes next.
    fn peek_function(&self) -> Option<&'a str> {
        let (name, rest) = split_token(self.rest);
        (name.starts_with(is_word_character) && split_token(rest).0 == "(").then_some(name)
    }

    fn list<T>(&mut self, mut rule: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut parsed = vec![rule(self)?];
        while self.accept(",") {
            parsed.push(rule(self)?);
        }
        Ok(parsed)
    }

    fn parenthesized<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.consume("(")?;
        let parsed = rule(self)?;
        self.consume(")")?;
        Ok(parsed)
    }

    fn name(&mut self) -> Result<String> {
        let token = self.advance();
        if token.starts_with('#') {
            return self.names.resolve(token);
        }
        let is_keyword = KEYWORDS
            .iter()
            .any(|keyword| keyword.eq_ignore_ascii_case(token));
        if is_keyword || !token.starts_with(|first: char| first.is_ascii_alphabetic()) {
            return Err(self.syntax_error(token));
        }
        if self.is_strict && is_reserved(token) {
            self.breach.get_or_insert(format!(
                "Attribute name is a reserved keyword; reserved keyword: {token}"
            ));
        }
        Ok(token.into())
    }

    fn path(&mut self) -> Result<Path> {
        let mut path = Path::new(self.name()?);
        while path.steps.len() <= MAX_PATH_STEPS {
            if self.accept(".") {
                path.steps.push(Step::Member(self.name()?));
            } else if self.accept("[") {
                let index = self.advance();
                path.steps.push(Step::Index(
                    index.parse().map_err(|_| self.syntax_error(index))?,
                ));
                self.consume("]")?;
            } else {
                return Ok(path);
            }
        }
        reject!("The document path has too many nesting levels;")
    }

    fn value(&mut self) -> Result<Arc<Value>> {
        match self.advance() {
            token if token.starts_with(':') => self.values.resolve(token),
            token => Err(self.syntax_error(token)),
        }
    }

    pub fn projection(&mut self) -> Result<Projection> {
        Projection::new(self.list(Self::path)?)
    }

    /// `NOT` binds tighter than `AND`, and `AND` tighter than `OR`.
    pub fn condition(&mut self, depth: usize) -> Result<Condition> {
        let (mut alternatives, mut factors) = (Vec::new(), Vec::new());
        loop {
            factors.push(self.factor(depth)?);
            if !self.accept("AND") {
                alternatives.push(Condition::join(
                    std::mem::take(&mut factors),
                    Condition::And,
                ));
                if !self.accept("OR") {
                    return Ok(Condition::join(alternatives, Condition::Or));
                }
            }
        }
    }

    fn factor(&mut self, depth: usize) -> Result<Condition> {
        require!(
            depth <= MAX_CONDITION_DEPTH,
            "The expression has more than {MAX_CONDITION_DEPTH} nesting levels;"
        );
        if self.accept("NOT") {
            Ok(Condition::Not(Box::new(self.factor(depth + 1)?)))
        } else if self.peek() == "(" && !self.is_at_parenthesized_operand() {
            self.group(depth)
        } else if self.peek_function().is_some_and(|name| name != "size") {
            self.function()
        } else {
            self.comparison()
        }
    }

    fn group(&mut self, depth: usize) -> Result<Condition> {
        let start = self.rest.len();
        self.consume("(")?;
        let inner_start = self.rest.len();
        let condition = self.condition(depth + 1)?;
        if self.is_strict && self.last_group == Some([inner_start, self.rest.len()]) {
            self.breach = Some("The expression has redundant parentheses;".into());
        }
        self.consume(")")?;
        self.last_group = Some([start, self.rest.len()]);
        Ok(condition)
    }

    fn test(
        &mut self,
        operator: Operator,
        name: &str,
        operands: Vec<Operand>,
    ) -> Result<Condition> {
        if let [Operand::Path(first), Operand::Path(second)] = operands.as_slice()
            && self.is_strict
            && first == second
        {
            self.breach.get_or_insert(format!(
                "The first operand must be distinct from the remaining operands for this operator \
                 or function; operator: {name}, first operand: {first}"
            ));
        }
        Condition::test(operator, name, operands)
    }

    /// Tells `(a) = :v` from `(a = :v)`.
    fn is_at_parenthesized_operand(&mut self) -> bool {
        let start = self.rest;
        let is_operand = self.operand().is_ok();
        self.rest = start;
        is_operand
    }

    fn function(&mut self) -> Result<Condition> {
        let name = self.advance();
        let operator = Operator::function(name)?;
        let operands = self.parenthesized(|parser| parser.list(Self::operand))?;
        self.test(operator, name, operands)
    }

    fn comparison(&mut self) -> Result<Condition> {
        let mut operands = vec![self.operand()?];
        let name = self.advance();
        let operator = Operator::infix(name).ok_or_else(|| self.syntax_error(name))?;
        if operator == Operator::In {
            operands.extend(self.parenthesized(|parser| parser.list(Self::operand))?);
        } else {
            operands.push(self.operand()?);
        }
        if operator == Operator::Between {
            self.consume("AND")?;
            operands.push(self.operand()?);
        }
        self.test(operator, name, operands)
    }

    fn operand(&mut self) -> Result<Operand> {
        if self.peek() == "(" {
            self.parenthesized(Self::bare_operand)
        } else {
            self.bare_operand()
        }
    }

    fn bare_operand(&mut self) -> Result<Operand> {
        match self.peek_function() {
            Some("size") => {
                self.advance();
                self.parenthesized(Self::path).map(Operand::Size)
            }
            Some(name) => reject!(
                "The function is not allowed to be used this way in an expression; function: {name}"
            ),
            None if self.peek().starts_with(':') => self.value().map(Operand::Value),
            None => self.path().map(Operand::Path),
        }
    }

    pub fn update(&mut self) -> Result<Update> {
        let (mut actions, mut sections) = (Vec::new(), Vec::new());
        while !self.peek().is_empty() {
            let token = self.advance();
            let section = token.to_ascii_uppercase();
            require!(
                !sections.contains(&section),
                "The \"{section}\" section can only be used once in an update expression;"
            );
            let action: fn(&mut Self) -> Result<Action> = match section.as_str() {
                "SET" => |parser| {
                    parser
                        .consume("=")
                        .and_then(|()| parser.sum(0))
                        .map(Action::Set)
                },
                "REMOVE" => |_| Ok(Action::Remove),
                "ADD" => |parser| {
                    parser
                        .typed_value("ADD", &["N", "SS", "NS", "BS"])
                        .map(Action::Add)
                },
                "DELETE" => |parser| {
                    parser
                        .typed_value("DELETE", &["SS", "NS", "BS"])
                        .map(Action::Delete)
                },
                _ => return Err(self.syntax_error(token)),
            };
            actions.extend(self.list(|parser| Ok((parser.path()?, action(parser)?)))?);
            sections.push(section);
        }
        Update::new(actions)
    }

    fn typed_value(&mut self, name: &str, types: &[&str]) -> Result<Arc<Value>> {
        let value = self.value()?;
        let actual = match value.type_name() {
            "S" => "STRING",
            "N" => "NUMBER",
            "B" => "BINARY",
            "BOOL" => "BOOLEAN",
            "L" => "LIST",
            "M" => "MAP",
            other => other,
        };
        require!(
            types.contains(&value.type_name()),
            "Incorrect operand type for operator or function; operator: {name}, operand type: {actual}"
        );
        Ok(value)
    }

    fn sum(&mut self, depth: usize) -> Result<Term> {
        let left = self.term(depth)?;
        if self.accept("+") {
            Term::call("+", vec![left, self.term(depth)?])
        } else if self.accept("-") {
            Term::call("-", vec![left, self.term(depth)?])
        } else {
            Ok(left)
        }
    }

    fn term(&mut self, depth: usize) -> Result<Term> {
        require!(
            depth <= MAX_FUNCTION_DEPTH,
            "The expression has more than {MAX_FUNCTION_DEPTH} nesting levels;"
        );
        let Some(name) = self.peek_function() else {
            return match self.peek() {
                "(" => self.parenthesized(|parser| parser.sum(depth + 1)),
                token if token.starts_with(':') => self.value().map(Term::Value),
                _ => self.path().map(Term::Path),
            };
        };
        self.advance();
        let operands = self.parenthesized(|parser| parser.list(|parser| parser.term(depth + 1)))?;
        Term::call(name, operands)
    }
}

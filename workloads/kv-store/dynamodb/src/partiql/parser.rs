//! The parser's state, and the rules for names, paths and values.

use std::collections::{BTreeSet, VecDeque};

use super::lexer::{is_number, is_word, malformed, split_token, unquote};
use crate::error::{Error, Result, reject, require};
use crate::expression::{MAX_PATH_STEPS, Path, Step};
use crate::value::{Item, Value};

/// Bounds the stack.
const MAX_DEPTH: usize = 100;
/// The words that are names only in double quotes.
const KEYWORDS: &str = "AND BETWEEN BY DELETE FALSE FROM IN INSERT INTO IS MISSING NOT NULL OR \
    ORDER REMOVE RETURNING SELECT SET TRUE UPDATE VALUE WHERE";

pub struct Parser<'a> {
    tokens: VecDeque<&'a str>,
    parameters: std::vec::IntoIter<Value>,
    depth: usize,
}

impl<'a> Parser<'a> {
    pub fn new(text: &'a str, parameters: Vec<Value>) -> Result<Self> {
        let mut tokens = VecDeque::new();
        let (mut token, mut rest) = split_token(text)?;
        while !token.is_empty() {
            tokens.push_back(token);
            (token, rest) = split_token(rest)?;
        }
        require!(
            tokens.iter().filter(|token| **token == "?").count() == parameters.len(),
            "Number of parameters in request and statement don't match."
        );
        Ok(Self {
            tokens,
            parameters: parameters.into_iter(),
            depth: 0,
        })
    }

    pub fn peek(&self) -> &'a str {
        self.tokens.front().copied().unwrap_or("")
    }

    pub fn advance(&mut self) -> &'a str {
        self.tokens.pop_front().unwrap_or("")
    }

    pub fn expected(&self, what: &str) -> Error {
        let found = self.tokens.front().unwrap_or(&"the end");
        malformed(format_args!("Expected {what}, found {found:.100}"))
    }

    pub fn accept(&mut self, token: &str) -> bool {
        let is_next = self.peek().eq_ignore_ascii_case(token);
        if is_next {
            self.advance();
        }
        is_next
    }

    pub fn consume(&mut self, token: &str) -> Result<()> {
        if self.accept(token) {
            Ok(())
        } else {
            Err(self.expected(token))
        }
    }

    /// The lower-case name of the function whose call comes next.
    pub fn peek_function(&self) -> Option<String> {
        (is_word(self.peek()) && self.tokens.get(1) == Some(&"("))
            .then(|| self.peek().to_ascii_lowercase())
    }

    /// Every recursion of the grammar passes through here.
    pub fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        require!(
            self.depth < MAX_DEPTH,
            "The statement has more than {MAX_DEPTH} nesting levels"
        );
        self.depth += 1;
        let parsed = rule(self);
        self.depth -= 1;
        parsed
    }

    pub fn parenthesized<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.consume("(")?;
        let parsed = self.nested(rule)?;
        self.consume(")")?;
        Ok(parsed)
    }

    pub fn separated<T>(
        &mut self,
        separator: &str,
        rule: fn(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut parsed = vec![rule(self)?];
        while self.accept(separator) {
            parsed.push(rule(self)?);
        }
        Ok(parsed)
    }

    /// A list in brackets. It may be empty.
    pub fn list<T>(
        &mut self,
        [open, close]: [&str; 2],
        rule: fn(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.consume(open)?;
        if self.accept(close) {
            return Ok(Vec::new());
        }
        let parsed = self.nested(|parser| parser.separated(",", rule))?;
        self.consume(close)?;
        Ok(parsed)
    }

    pub fn is_at_name(&self) -> bool {
        let token = self.peek();
        let is_keyword = KEYWORDS
            .split(' ')
            .any(|word| word.eq_ignore_ascii_case(token));
        token.starts_with('"') || (is_word(token) && !is_keyword)
    }

    pub fn name(&mut self) -> Result<String> {
        if !self.is_at_name() {
            return Err(self.expected("a name"));
        }
        let token = self.advance();
        Ok(unquote(token, "\"").unwrap_or_else(|| token.into()))
    }

    pub fn path(&mut self) -> Result<Path> {
        let mut path = Path::new(self.name()?);
        while path.steps.len() <= MAX_PATH_STEPS {
            if self.accept(".") {
                path.steps.push(Step::Member(self.name()?));
            } else if self.accept("[") {
                let index = self.peek().parse().ok().map(Step::Index);
                let step = index.or(unquote(self.peek(), "'").map(Step::Member));
                path.steps
                    .push(step.ok_or_else(|| self.expected("an index or a string"))?);
                self.advance();
                self.consume("]")?;
            } else {
                return Ok(path);
            }
        }
        reject!("The document path has too many nesting levels")
    }

    /// A literal or a parameter.
    pub fn value(&mut self) -> Result<Value> {
        let token = self.peek();
        let value = match token.to_ascii_uppercase().as_str() {
            "[" => return self.list(["[", "]"], Self::value).map(Value::List),
            "<<" => return self.set(),
            "{" => return self.map().map(Value::Map),
            "?" => self.parameters.next().expect("the parameters are counted"),
            "NULL" => Value::Null,
            "TRUE" => Value::Bool(true),
            "FALSE" => Value::Bool(false),
            "+" | "-" => Value::Number([self.advance(), self.peek()].concat().parse()?),
            _ if is_number(token) => Value::Number(token.parse()?),
            _ => Value::String(unquote(token, "'").ok_or_else(|| self.expected("a value"))?),
        };
        self.advance();
        Ok(value)
    }

    fn set(&mut self) -> Result<Value> {
        let elements = self.list(["<<", ">>"], Self::value)?;
        let kind_of = |element: &Value| Some(element.scalar()?.0);
        let kind = elements.first().and_then(kind_of);
        let Some(kind) = kind.filter(|_| elements.iter().all(|element| kind_of(element) == kind))
        else {
            reject!("A set must have one or more strings, numbers or binaries, all of one type");
        };
        let mut set = BTreeSet::new();
        require!(
            elements.into_iter().all(|element| set.insert(element)),
            "Input collection contains duplicates"
        );
        Ok(Value::Set(kind, set))
    }

    fn map(&mut self) -> Result<Item> {
        let members = self.list(["{", "}"], |parser| {
            let Value::String(name) = parser.value()? else {
                reject!("The name of an attribute in a map must be a string");
            };
            parser.consume(":")?;
            Ok((name, parser.value()?))
        })?;
        let mut map = Item::new();
        for (name, value) in members {
            require!(
                !map.contains_key(&name),
                "Duplicate attribute in a map: {name:.255}"
            );
            map.insert(name, value);
        }
        Ok(map)
    }
}

//! The five kinds of expression: condition, filter, key condition, projection and update.

mod condition;
mod legacy;
mod parser;
mod path;
mod placeholders;
mod reserved;
mod update;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::{Error, Result, require};
use crate::params::Params;
use crate::value::{Value, item_size};
pub use condition::{Condition, Operand, Operator, check_type};
use parser::Parser;
pub use path::{MAX_PATH_STEPS, Path, Projection, Step};
use placeholders::Placeholders;
pub use update::{Action, Term, Update};

const NAMES: &str = "ExpressionAttributeNames";
const VALUES: &str = "ExpressionAttributeValues";
const MAX_NAME_BYTES: usize = 65_535;
const MAX_VALUES_BYTES: usize = 2 << 20;

/// Reads the expressions of one request, or the legacy parameters in their place.
pub struct Expressions<'a> {
    params: &'a mut Params,
    names: Placeholders<String>,
    values: Placeholders<Arc<Value>>,
    is_strict: bool,
    /// The missing expressions that could have used values.
    absent: Vec<&'static str>,
    has_expressions: bool,
}

impl<'a> Expressions<'a> {
    pub fn new(params: &'a mut Params, is_strict: bool) -> Result<Self> {
        legacy::check_not_mixed(params)?;
        let names: Option<BTreeMap<String, String>> = params.optional(NAMES)?;
        for (key, name) in names.iter().flatten() {
            require!(
                (1..=MAX_NAME_BYTES).contains(&name.len()),
                "{NAMES} contains invalid value: {key} must have 1 to {MAX_NAME_BYTES} bytes"
            );
        }
        let values = params.item(VALUES)?;
        require!(
            values.as_ref().map_or(0, item_size) <= MAX_VALUES_BYTES,
            "{VALUES} exceeds {MAX_VALUES_BYTES} bytes"
        );
        let values = values.map(|values| {
            values
                .into_iter()
                .map(|(key, value)| (key, Arc::new(value)))
                .collect()
        });
        Ok(Self {
            names: Placeholders::new(NAMES, '#', names)?,
            values: Placeholders::new(VALUES, ':', values)?,
            is_strict,
            absent: Vec::new(),
            has_expressions: false,
            params,
        })
    }

    pub fn condition(
        &mut self,
        name: &'static str,
        legacy_name: &str,
    ) -> Result<Option<Condition>> {
        match self.parse(name, |parser| parser.condition(0))? {
            None => legacy::condition(self.params, legacy_name),
            parsed => Ok(parsed),
        }
    }

    pub fn projection(&mut self) -> Result<Option<Projection>> {
        match self.parse("ProjectionExpression", |parser| parser.projection())? {
            None => legacy::projection(self.params),
            parsed => Ok(parsed),
        }
    }

    pub fn update(&mut self) -> Result<Update> {
        match self.parse("UpdateExpression", |parser| parser.update())? {
            None => legacy::update(self.params),
            Some(update) => Ok(update),
        }
    }

    /// Refuses unused placeholders.
    pub fn finish(self) -> Result<()> {
        if !self.has_expressions {
            require!(
                self.names.is_empty(),
                "{NAMES} can only be specified when using expressions"
            );
            require!(
                self.values.is_empty(),
                "{VALUES} can only be specified when using expressions: {} {} null",
                self.absent.join(" and "),
                if self.absent.len() == 1 { "is" } else { "are" }
            );
        }
        self.names.finish()?;
        self.values.finish()
    }

    fn parse<T>(
        &mut self,
        name: &'static str,
        rule: fn(&mut Parser<'_>) -> Result<T>,
    ) -> Result<Option<T>> {
        let Some(text) = self.params.optional::<String>(name)? else {
            if name != "ProjectionExpression" {
                self.absent.push(name);
            }
            return Ok(None);
        };
        self.has_expressions = true;
        let parsed = Parser::parse(
            &text,
            &mut self.names,
            &mut self.values,
            self.is_strict,
            rule,
        );
        parsed
            .map(Some)
            .map_err(|error| Error::validation(format!("Invalid {name}: {}", error.message)))
    }
}

//! The five kinds of expression: condition, filter, key condition, projection and update.

mod condition;
mod legacy;
mod parser;
mod path;
mod placeholders;
mod update;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::{Error, Result, reject, require};
use crate::params::Params;
use crate::value::{Value, item_size};
pub use condition::{Condition, Operand, Operator};
use parser::Parser;
pub use path::Projection;
use placeholders::Placeholders;
pub use update::Update;

const NAMES: &str = "ExpressionAttributeNames";
const VALUES: &str = "ExpressionAttributeValues";
const MAX_NAME_BYTES: usize = 65_535;
const MAX_VALUES_BYTES: usize = 2 << 20;

/// Reads the expressions of one request, or the legacy parameters in their place.
pub struct Expressions<'a> {
    params: &'a mut Params,
    names: Placeholders<String>,
    values: Placeholders<Arc<Value>>,
    legacy_parameter: Option<&'static str>,
    has_expressions: bool,
}

impl<'a> Expressions<'a> {
    pub fn new(params: &'a mut Params) -> Result<Self> {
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
            legacy_parameter: legacy::PARAMETERS.into_iter().find(|name| params.has(name)),
            has_expressions: false,
            params,
        })
    }

    pub fn condition(&mut self, name: &str, legacy_name: &str) -> Result<Option<Condition>> {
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
        self.names.finish(self.has_expressions)?;
        self.values.finish(self.has_expressions)
    }

    fn parse<T>(
        &mut self,
        name: &str,
        rule: fn(&mut Parser<'_>) -> Result<T>,
    ) -> Result<Option<T>> {
        let Some(text) = self.params.optional::<String>(name)? else {
            return Ok(None);
        };
        if let Some(legacy) = self.legacy_parameter {
            reject!(
                "Can not use both expression and non-expression parameters in the same request: \
                     Non-expression parameters: {{{legacy}}} Expression parameters: {{{name}}}"
            );
        }
        self.has_expressions = true;
        let parsed = Parser::parse(&text, &mut self.names, &mut self.values, rule);
        parsed
            .map(Some)
            .map_err(|error| Error::validation(format!("Invalid {name}: {}", error.message)))
    }
}

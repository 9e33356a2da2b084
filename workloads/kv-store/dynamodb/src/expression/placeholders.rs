//! `ExpressionAttributeNames` and `ExpressionAttributeValues`.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::{Result, reject, require};

const MAX_PLACEHOLDER_BYTES: usize = 255;

pub fn is_word_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// The placeholders of one parameter. A request must use each of them.
pub struct Placeholders<T> {
    parameter: &'static str,
    defined: BTreeMap<String, T>,
    unused: BTreeSet<String>,
}

impl<T: Clone> Placeholders<T> {
    pub fn new(
        parameter: &'static str,
        sigil: char,
        given: Option<BTreeMap<String, T>>,
    ) -> Result<Self> {
        require!(
            given.as_ref().is_none_or(|given| !given.is_empty()),
            "{parameter} must not be empty"
        );
        let defined = given.unwrap_or_default();
        for key in defined.keys() {
            let is_word = key
                .strip_prefix(sigil)
                .is_some_and(|word| !word.is_empty() && word.chars().all(is_word_character));
            require!(
                key.len() <= MAX_PLACEHOLDER_BYTES,
                "{parameter} contains a key of more than {MAX_PLACEHOLDER_BYTES} bytes"
            );
            require!(
                is_word,
                "{parameter} contains invalid key: Syntax error; key: \"{key}\""
            );
        }
        Ok(Self {
            parameter,
            unused: defined.keys().cloned().collect(),
            defined,
        })
    }

    pub fn resolve(&mut self, key: &str) -> Result<T> {
        self.unused.remove(key);
        match self.defined.get(key) {
            Some(value) => Ok(value.clone()),
            None if key.starts_with('#') => reject!(
                "An expression attribute name used in the document path is not defined; \
                 attribute name: {key}"
            ),
            None => reject!(
                "An expression attribute value used in expression is not defined; \
                 attribute value: {key}"
            ),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.defined.is_empty()
    }

    pub fn finish(self) -> Result<()> {
        if self.unused.is_empty() {
            return Ok(());
        }
        let (parameter, keys) = (self.parameter, Vec::from_iter(self.unused).join(", "));
        reject!("Value provided in {parameter} unused in expressions: keys: {{{keys}}}")
    }
}

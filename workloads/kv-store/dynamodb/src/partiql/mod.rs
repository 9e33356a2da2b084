//! DynamoDB's subset of PartiQL. Statements are parsed to the syntax trees of expressions.

mod condition;
mod keys;
mod lexer;
mod parser;
mod statement;

pub use keys::{item_key, ranges};
pub use statement::{Select, Statement, Verb, is_select};

//! Parses, checks and plans the SQL of a StreamProcessor.

mod connector;
mod error;
mod expr;
mod function;
mod plan;
mod types;
mod value;

pub use connector::*;
pub use error::{Position, SqlError};
pub use expr::{Expr, ExprKind};
pub use function::{AggregateFunction, Function, TimeUnit};
pub use plan::*;
pub use types::*;
pub use value::{Row, Value};

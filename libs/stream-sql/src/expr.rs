//! Typed scalar expressions.

use crate::function::Function;
use crate::types::DataType;
use crate::value::Value;

/// An expression over one row. Every coercion is an explicit [`Function::Cast`].
#[derive(Clone, Debug, PartialEq)]
pub struct Expr {
    /// What is computed.
    pub kind: ExprKind,
    /// The type of the result.
    pub data_type: DataType,
}

/// The forms of an [`Expr`].
#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    /// A column of the input row.
    Column(usize),
    /// A constant.
    Literal(Value),
    /// An operator or function, with its arguments.
    Call(Function, Vec<Expr>),
}

impl Expr {
    /// A reference to an input column.
    pub fn column(index: usize, data_type: DataType) -> Self {
        Self {
            kind: ExprKind::Column(index),
            data_type,
        }
    }

    /// A constant.
    pub fn literal(value: Value, data_type: DataType) -> Self {
        Self {
            kind: ExprKind::Literal(value),
            data_type,
        }
    }

    /// A call whose arguments already have the types that the function expects.
    pub fn call(function: Function, args: Vec<Expr>, data_type: DataType) -> Self {
        Self {
            kind: ExprKind::Call(function, args),
            data_type,
        }
    }

    /// The index, if this is a plain column.
    pub fn as_column(&self) -> Option<usize> {
        match self.kind {
            ExprKind::Column(index) => Some(index),
            _ => None,
        }
    }

    /// The value, if this is a constant.
    pub fn as_literal(&self) -> Option<&Value> {
        match &self.kind {
            ExprKind::Literal(value) => Some(value),
            _ => None,
        }
    }
}

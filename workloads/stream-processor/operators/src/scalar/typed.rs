//! The fast path of the most common expressions, which builds no intermediate [`Value`].
//!
//! `None` stands for a null, an error or another function. The interpreter then decides.

use std::cmp::Ordering;

use quorate_stream_sql::{DataType as T, Expr, ExprKind, Function as F, Value};

use super::decimal::{self, Decimal, scale_of};

/// A column, a literal, or a field of either.
#[inline(always)]
pub(super) fn operand<'a>(expr: &'a Expr, row: &'a [Value]) -> Option<&'a Value> {
    match &expr.kind {
        ExprKind::Column(index) => Some(&row[*index]),
        ExprKind::Literal(value) => Some(value),
        ExprKind::Call(F::Field(index), args) => field(&args[0], *index, row),
        ExprKind::Call(..) => None,
    }
}

fn field<'a>(of: &'a Expr, index: usize, row: &'a [Value]) -> Option<&'a Value> {
    match operand(of, row)? {
        Value::List(fields) => Some(&fields[index]),
        _ => None,
    }
}

/// Comparisons of operands, combined with `AND` and `OR`.
pub(crate) fn condition(expr: &Expr, row: &[Value]) -> Option<bool> {
    let ExprKind::Call(function, args) = &expr.kind else {
        return None;
    };
    let holds = match function {
        F::And | F::Or => {
            let decisive = matches!(function, F::Or);
            for arg in args {
                if condition(arg, row)? == decisive {
                    return Some(decisive);
                }
            }
            return Some(!decisive);
        }
        F::Eq => Ordering::is_eq,
        F::NotEq => Ordering::is_ne,
        F::Lt => Ordering::is_lt,
        F::LtEq => Ordering::is_le,
        F::Gt => Ordering::is_gt,
        F::GtEq => Ordering::is_ge,
        _ => return None,
    };
    match (operand(&args[0], row)?, operand(&args[1], row)?) {
        (Value::Int(a), Value::Int(b)) => Some(holds(a.cmp(b))),
        (Value::String(a), Value::String(b)) => Some(holds(a.cmp(b))),
        _ => None,
    }
}

/// Sums and differences of 64 bits, such as a watermark.
pub(super) fn integer(expr: &Expr, row: &[Value]) -> Option<i64> {
    let is_wide = matches!(
        expr.data_type,
        T::BigInt | T::Timestamp(_) | T::TimestampLtz(_)
    );
    match &expr.kind {
        ExprKind::Call(F::Add, args) if is_wide => {
            integer(&args[0], row)?.checked_add(integer(&args[1], row)?)
        }
        ExprKind::Call(F::Subtract, args) if is_wide => {
            integer(&args[0], row)?.checked_sub(integer(&args[1], row)?)
        }
        _ => operand(expr, row)?.as_int(),
    }
}

/// Sums, products and casts of exact numbers.
pub(super) fn exact(expr: &Expr, row: &[Value]) -> Option<Decimal> {
    let to = &expr.data_type;
    if !matches!(to, T::Decimal(..)) {
        return Some((integer(expr, row)?.into(), 0));
    }
    let digits = |value: &Value| match value {
        Value::Decimal(digits) => Some((*digits, scale_of(to))),
        _ => None,
    };
    let ExprKind::Call(function @ (F::Cast | F::Add | F::Multiply), args) = &expr.kind else {
        return digits(operand(expr, row)?);
    };
    let first = exact(&args[0], row)?;
    digits(&match function {
        F::Cast => decimal::convert(first, to),
        F::Add => decimal::add(first, exact(&args[1], row)?, to),
        _ => decimal::multiply(first, exact(&args[1], row)?, to),
    }?)
}

//! The window table functions `TUMBLE`, `HOP`, `CUMULATE` and `SESSION`.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, Ident};

use super::Planner;
use crate::check::{Binder, Scope};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::limits::MAX_WINDOWS_PER_ROW;
use crate::plan::{Time, Window};
use crate::relation::{Rel, Relation, WindowSpec};
use crate::types::DataType;

fn parameters(function: &str) -> Option<&'static [&'static str]> {
    Some(match function {
        "TUMBLE" => &["DATA", "TIMECOL", "SIZE", "OFFSET"],
        "HOP" => &["DATA", "TIMECOL", "SLIDE", "SIZE", "OFFSET"],
        "CUMULATE" => &["DATA", "TIMECOL", "STEP", "SIZE", "OFFSET"],
        "SESSION" => &["DATA", "TIMECOL", "GAP"],
        _ => return None,
    })
}

/// Puts named and positional arguments into the order of the parameters.
fn in_order<'a>(args: &'a [FunctionArg], parameters: &[&str]) -> Option<Vec<&'a ast::Expr>> {
    let mut ordered = vec![None; args.len()];
    for (index, arg) in args.iter().enumerate() {
        let (index, expr) = match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => (index, expr),
            FunctionArg::Named {
                name,
                arg: FunctionArgExpr::Expr(expr),
                ..
            } => (
                parameters
                    .iter()
                    .position(|known| known.eq_ignore_ascii_case(&name.value))?,
                expr,
            ),
            _ => return None,
        };
        *ordered.get_mut(index)? = Some(expr);
    }
    ordered.into_iter().collect()
}

impl Planner<'_> {
    pub(super) fn table_function(&mut self, name: &Ident, args: &[FunctionArg]) -> Result<Rel> {
        let (position, name) = (Position::of(name), name.value.to_ascii_uppercase());
        let Some(parameters) = parameters(&name) else {
            return position.unsupported(&format!("the table function {name}"));
        };
        let usage = || {
            position.fail(format!(
                "expected {name}(TABLE name, DESCRIPTOR(column), INTERVAL ...)"
            ))
        };
        let args = in_order(args, parameters);
        let Some([data, descriptor, intervals @ ..]) = args.as_deref() else {
            return usage();
        };
        let (rel, partition) = match data {
            ast::Expr::Subquery(query) => (self.query(query)?, &[][..]),
            ast::Expr::Prefixed { prefix, value }
                if prefix.value == "TABLE"
                    && let ast::Expr::Tuple(operands) = &**value
                    && let [ast::Expr::Identifier(table), partition @ ..] = operands.as_slice() =>
            {
                (self.read(table)?, partition)
            }
            _ => return usage(),
        };
        let descriptor = self.term(descriptor)?;
        let Some(("DESCRIPTOR", [time])) = descriptor.as_call() else {
            return usage();
        };
        let scope = Scope::new(None, &rel.columns);
        let mut binder = Binder::new(&scope, &rel.columns);
        let mut args = vec![binder.bind(time)?];
        for interval in intervals {
            args.push(binder.bind(&self.term(interval)?)?);
        }
        let partition = partition
            .iter()
            .map(|key| binder.bind(&self.term(key)?))
            .collect::<Result<_>>()?;
        let spec = window_spec(&rel, &name, &args, partition, position)?;
        Ok(rel.windows(spec))
    }
}

/// Checks the arguments of a window: its time attribute, then its intervals.
pub(super) fn window_spec(
    input: &Relation,
    name: &str,
    args: &[Expr],
    partition: Vec<Expr>,
    position: Position,
) -> Result<WindowSpec> {
    let Some(time) = args.first().and_then(|time| input.time(time)) else {
        return position.fail(format!("{name} needs a time attribute: a column with a WATERMARK, window_time or PROCTIME(); an expression, a regular join or a GROUP BY turns one into a plain timestamp"));
    };
    if time == Time::Processing && input.updating {
        return position.unsupported("a processing-time window over an updating input");
    }
    if name != "SESSION" && !partition.is_empty() {
        return position.fail("only SESSION takes PARTITION BY");
    }
    let millis = args[1..].iter().map(|arg| {
        Some(
            arg.as_int()
                .filter(|_| arg.data_type == DataType::Interval)?
                / 1000,
        )
    });
    let Some(mut millis) = millis.collect::<Option<Vec<_>>>() else {
        return position.fail("a window needs literal intervals of seconds, minutes, hours or days, such as INTERVAL '10' SECOND");
    };
    let expected = &parameters(name).expect("the caller checked the name")[2..];
    if expected.get(millis.len()) == Some(&"OFFSET") {
        millis.push(0);
    }
    let window = match (name, millis.as_slice()) {
        ("HOP" | "CUMULATE", &[step @ (1..), size, _]) if size / step > MAX_WINDOWS_PER_ROW => return position.fail(format!("a row would belong to more than {MAX_WINDOWS_PER_ROW} windows; use a larger slide or step")),
        ("CUMULATE", &[step @ (1..), size, _]) if size % step != 0 => return position.fail("the size of CUMULATE must be a multiple of its step"),
        ("HOP", &[slide, size @ (1..), _]) if slide > size => return position.fail("the slide of HOP comes first, and must not exceed the size"),
        ("TUMBLE", &[size @ (1..), offset]) => Window::Hop { size, slide: size, offset },
        ("HOP", &[slide @ (1..), size @ (1..), offset]) => Window::Hop { size, slide, offset },
        ("CUMULATE", &[step @ (1..), size @ (1..), offset]) => Window::Cumulate { size, step, offset },
        ("SESSION", &[gap @ (1..)]) => Window::Session { gap },
        _ => return position.fail(format!("{name} takes positive intervals: {}", expected.join(", ").replace("OFFSET", "and an optional offset").to_lowercase())),
    };
    Ok(WindowSpec {
        time,
        window,
        partition,
    })
}

//! Parses, checks and plans the SQL of a StreamProcessor: a subset of Flink SQL.
//!
//! `syntax` parses the script, `tables` and `check` type its tables and expressions, `planner`
//! builds a `relation` for each `INSERT`, and `physical` turns them into one [`Plan`].

mod check;
mod column;
mod connector;
mod edit;
mod error;
mod explain;
mod expr;
mod function;
mod limits;
mod physical;
mod plan;
mod planner;
mod relation;
mod row_pattern;
mod session;
mod syntax;
mod tables;
#[cfg(test)]
mod tests;
pub mod time;
mod types;
mod value;

pub use connector::*;
pub use edit::{Compatibility, EditHistory, compare};
pub use error::{Position, SqlError};
pub use expr::{Expr, ExprKind};
pub use function::{AggregateFunction, Function, TimeUnit};
pub use limits::MAX_SCRIPT_BYTES;
pub use plan::*;
pub use row_pattern::*;
pub use types::*;
pub use value::{Row, Value};

/// Stack of the compiling thread. The parser's frames are large, and only used pages take memory.
const STACK_BYTES: usize = 128 << 20;

/// Where a script runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// In a StreamProcessor resource.
    #[default]
    Resource,
    /// In `quorate stream run`, which also allows a bare `SELECT` and the `print` connector.
    Interactive,
    /// In tests. As `Interactive`; a `kafka` table can also have a primary key, and with
    /// `'changelog' = 'true'` its records carry their change kind in the field `$kind`.
    Test,
}

/// Compiles the script of a resource.
///
/// # Errors
/// The script is invalid or uses something that is not supported.
pub fn compile(sql: &str) -> Result<Plan, SqlError> {
    compile_with(sql, Mode::Resource)
}

/// Compiles a script. The result depends only on the arguments.
///
/// # Errors
/// The script is invalid or uses something that is not supported.
pub fn compile_with(sql: &str, mode: Mode) -> Result<Plan, SqlError> {
    let plan = compile_accepted(sql, mode)?;
    if mode != Mode::Test {
        tables::check_keyless_sources(&plan)?;
    }
    Ok(plan)
}

/// Compiles a script that a job may already run. It skips the checks that only a new or edited
/// script must pass, so that a script of an earlier release keeps its plan.
///
/// # Errors
/// The script is invalid or uses something that is not supported.
pub fn compile_accepted(sql: &str, mode: Mode) -> Result<Plan, SqlError> {
    if sql.len() > MAX_SCRIPT_BYTES {
        return Position::START.fail(format!(
            "the script is larger than {} KiB; split it into jobs",
            MAX_SCRIPT_BYTES >> 10
        ));
    }
    // On its own thread, no script can overflow the caller's stack.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .stack_size(STACK_BYTES)
            .spawn_scoped(scope, || {
                quorate_parser_guard::guard(|| build_plan(sql, mode))
            });
        let result = thread.expect("the process can start a thread").join();
        let result = result.expect("the guard catches every panic");
        result.unwrap_or_else(|panic| Position::START.fail(panic.to_string()))
    })
}

fn build_plan(sql: &str, mode: Mode) -> Result<Plan, SqlError> {
    let mut errors = error::Errors::default();
    let outputs = planner::plan_script(sql, mode, &mut errors);
    let plan = errors.check(physical::build(&outputs));
    if plan.is_none() && outputs.len() > 1 {
        // The first faulty INSERT would hide the others.
        for output in outputs.chunks(1) {
            errors.check(physical::build(output));
        }
    }
    errors.finish()?;
    Ok(plan.expect("a failure has left an error"))
}

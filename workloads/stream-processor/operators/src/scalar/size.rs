//! The limit on the size of a function's result.

use super::{EvalError, Result};

/// Bounds the functions whose result can be far longer than their arguments.
const MAX_RESULT_BYTES: usize = 16 << 20;

pub(super) fn check_size(bytes: usize) -> Result<()> {
    if bytes > MAX_RESULT_BYTES {
        return Err(EvalError(format!(
            "a string function's result would exceed {} MiB",
            MAX_RESULT_BYTES >> 20
        )));
    }
    Ok(())
}

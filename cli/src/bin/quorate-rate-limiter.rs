//! `quorate-rate-limiter`: a member, as it ships.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_rate_limiter::start()
}

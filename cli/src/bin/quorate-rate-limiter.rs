//! `quorate-rate-limiter`: the member binary of a RateLimiter.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_rate_limiter::start()
}

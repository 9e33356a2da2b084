//! `quorate-cache`: the member binary of a Cache.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_cache::start()
}

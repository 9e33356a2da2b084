//! `quorate-cache`: a member, as it ships.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_cache::start()
}

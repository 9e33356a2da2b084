//! `quorate-commit-log`: a broker, as it ships.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_commit_log::start()
}

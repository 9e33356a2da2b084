//! `quorate-commit-log`: the broker binary of a CommitLog.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_commit_log::start()
}

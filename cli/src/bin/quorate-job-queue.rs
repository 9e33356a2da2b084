//! `quorate-job-queue`: the scheduler or worker that each pod of a JobQueue runs.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_job_queue::start()
}

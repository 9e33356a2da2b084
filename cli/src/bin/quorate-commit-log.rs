//! `quorate-commit-log`: the Kafka-compatible broker that each pod of a CommitLog runs.

use std::process::ExitCode;

/// glibc returns the buffers of a large fetch to the kernel, and the next fetch faults them in.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_commit_log::start()
}

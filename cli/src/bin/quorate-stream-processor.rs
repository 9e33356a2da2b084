//! `quorate-stream-processor`: the member binary of a StreamProcessor.

use std::process::ExitCode;

/// Batches pass between threads, and glibc is slow to free another thread's allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_stream_processor::start()
}

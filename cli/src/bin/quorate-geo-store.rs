//! `quorate-geo-store`: the member binary of a GeoStore.

use std::process::ExitCode;

/// Requests pass between threads, and glibc is slow to free another thread's allocations.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_geo_store::start()
}

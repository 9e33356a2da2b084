//! `quorate-operator`: the Kubernetes operator binary.

use clap::Parser;
use quorate_manager::{Settings, run};

/// glibc's allocator took a third of the operator's time, in the small allocations of JSON objects.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// The controllers are one task, so more threads would only add wake-ups and allocator arenas.
#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let settings = Settings::parse();
    settings.init_logging()?;
    run(settings).await
}

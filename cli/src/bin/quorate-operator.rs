//! `quorate-operator`: the Kubernetes operator binary.

use clap::Parser;
use quorate_manager::{Settings, run};

// The controllers are one task, so more threads would only add wake-ups and allocator arenas.
#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let settings = Settings::parse();
    settings.init_logging()?;
    run(settings).await
}

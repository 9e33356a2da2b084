//! `quorate-operator`: the Kubernetes operator binary.

use clap::Parser;
use quorate_manager::{Settings, run};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let settings = Settings::parse();
    settings.init_logging()?;
    run(settings).await
}

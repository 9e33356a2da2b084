//! Measures the latency and CPU that admission adds, beside an ext_proc service that does nothing.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_kind_clients::rate_limiter::{Envoy, EnvoyConfig, Load, ModelService, Summary};
use quorate_testkit::rate_limiter::envoy;

use super::system::Limiter;
use crate::output::Output;
use crate::process::Process;
use crate::usage;

const EMPTY: &str = "127.0.79.15:8081";
const ROUNDS: usize = 3;
const SECONDS: f64 = 5.0;

/// The service responds at once, so the difference from Envoy alone is the added latency.
pub async fn measure(binaries: &Path, rate: f64, out: &mut Output) -> Result<()> {
    let mut limiter = Limiter::start(binaries)?;
    // A failed call must not pass for a fast one.
    limiter.protection.fails_open = false;
    let filters = limiter.protection.filters(None)?;
    let empty = Process::start(
        Command::new(binaries.join("examples/empty-ext-proc")).arg(EMPTY),
        EMPTY,
    )?;
    let service = ModelService::start(1, Duration::ZERO)?;
    let mut systems = Vec::new();
    for (name, members, filters, pids) in [
        ("Envoy alone", Vec::new(), Vec::new(), Vec::new()),
        (
            "empty ext_proc",
            vec![EMPTY.parse()?],
            filters.clone(),
            vec![empty.pid()?],
        ),
        (
            "three members",
            limiter.addresses(),
            filters,
            limiter.members.iter().map(|it| it.pid).collect(),
        ),
    ] {
        let bootstrap = EnvoyConfig::on_loopback(service.address, members).bootstrap(filters);
        systems.push((name, Envoy::start(envoy()?, bootstrap).await?, pids));
    }
    out.line(&format!(
        "{rate} requests/s, {ROUNDS} alternating rounds of {SECONDS} s; CPU per request"
    ))?;
    out.line("system          p50 ms  p99 ms  server us  Envoy us")?;
    for (name, envoy, pids) in systems.iter().cycle().take(ROUNDS * systems.len()) {
        let load = Load {
            gateways: vec![(envoy.address, 1.0)],
            paths: vec![("/", 1.0)],
            phases: vec![(SECONDS, rate)],
            timeout: Duration::from_secs(2),
            attempts: 1,
        };
        let cpu = || anyhow::Ok([usage::cpu(pids)?, usage::cpu(&[envoy.pid()])?]);
        let (before, samples, after) = (cpu()?, load.run().await, cpu()?);
        let all = Summary::of(&samples, 0.0..SECONDS, "");
        ensure!(
            all.served > 0.999,
            "{name} served only {:.1}%",
            100.0 * all.served
        );
        let [server, proxy] =
            [0, 1].map(|at| after[at].saturating_sub(before[at]).as_micros() / all.sent as u128);
        out.line(&format!(
            "{name:<14}  {:>6}  {:>6}  {server:>9}  {proxy:>8}",
            all.percentile_ms(50, 2),
            all.percentile_ms(99, 2)
        ))?;
    }
    Ok(())
}

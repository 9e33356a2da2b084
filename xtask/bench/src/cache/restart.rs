//! Measures how long a server takes to start from its snapshot.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_devtools::tool;

use super::system::System;

const TIMEOUT: Duration = Duration::from_secs(600);

/// Compacts the log, kills the server, and returns it with the seconds until it had all keys again.
pub fn measure(system: System) -> Result<(System, f64)> {
    let is_idle = |info: &str| info.contains("aof_rewrite_in_progress:0");
    wait_for(&system, "info", is_idle)?;
    wait_for(&system, "bgrewriteaof", |reply| reply.contains("started"))?;
    wait_for(&system, "info", is_idle)?;
    let keys = request(&system, "dbsize")?;
    let start = system.kill();
    let started = Instant::now();
    let system = start()?;
    wait_for(&system, "dbsize", |reply| reply == keys)?;
    Ok((system, started.elapsed().as_secs_f64()))
}

fn request(system: &System, command: &str) -> Result<String> {
    let (host, port) = system.address.split_once(':').context("no port")?;
    tool::run(
        "taskset",
        &["-c", "1", "redis-cli", "-h", host, "-p", port, command],
    )
}

fn wait_for(system: &System, command: &str, is_done: impl Fn(&str) -> bool) -> Result<()> {
    let started = Instant::now();
    loop {
        let reply = request(system, command)?;
        if is_done(&reply) {
            return Ok(());
        }
        ensure!(
            started.elapsed() < TIMEOUT,
            "{}: {command} still gives {reply}",
            system.name
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}

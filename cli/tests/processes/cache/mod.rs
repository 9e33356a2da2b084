//! Cache tests on real processes: the fixture, and the commands that `up` suggests, run with Redis's own tools.

mod connections;
mod failover;
mod faults;
mod health;
mod memory;
mod scale;
mod suites;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_world::cache::Clients;
use quorate_world::{Load, Up, certificates};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::paste::paste;
use crate::turn::{quorate, turn};

const KIND: &str = "caches";
const DEADLINE: Duration = Duration::from_secs(60);
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/cache.yaml");

struct Cache {
    up: Up,
    folder: TempDir,
}

impl Cache {
    /// Starts the resource in this file, and waits until it is Ready.
    fn start(file: &str, folder: TempDir) -> Result<Self> {
        let begun = Instant::now();
        let up = Up::start(&quorate(), &folder.path().join("state"), &["-f", file])?;
        up.wait_ready(KIND, "demo", DEADLINE)?;
        println!("cache: Ready after {:.1} s", begun.elapsed().as_secs_f64());
        Ok(Self { up, folder })
    }

    /// A cluster with this many shards, each with a synchronous replica.
    fn of_shards(shards: u32) -> Result<Self> {
        let spec = json!({ "mode": "Cluster", "shards": shards, "replicas": 1, "replication": { "acknowledge": "Replica" } });
        Self::of(&spec, tempfile::tempdir()?)
    }

    fn of(spec: &Value, folder: TempDir) -> Result<Self> {
        Self::start(&manifest(spec, &folder)?, folder)
    }

    /// Starts clients that write continuously.
    fn load(&self) -> Result<Load> {
        let endpoints = self.up.endpoints(KIND, "demo")?;
        Load::start("cache", endpoints, Clients::default())
    }

    /// Stops the clients, and checks that no acknowledged write is lost.
    fn judge(&self, load: Load) -> Result<()> {
        load.finish(&self.up.endpoints(KIND, "demo")?)
    }

    /// Runs these lines in a shell, and returns their output.
    fn paste(&self, lines: &[&str]) -> Result<String> {
        paste(self.folder.path(), lines)
    }

    /// Runs the client commands that `up` suggested, except those that inspect the resource.
    fn try_what_is_told(&self) -> Result<String> {
        let said = std::fs::read_to_string(self.up.log())?;
        let told = said.lines().map(str::trim).filter(|line| {
            let begins = ["redis-cli ", "export REDISCLI_AUTH", "quorate get secret "];
            begins.iter().any(|begin| line.starts_with(begin))
        });
        self.paste(&told.collect::<Vec<_>>())
    }

    fn wait_tried(&self) -> Result<()> {
        self.up.wait("the suggested commands work", DEADLINE, || {
            let said = self.try_what_is_told()?;
            ensure!(said == "OK\nhello\n", "{said:?}");
            Ok(true)
        })
    }
}

#[test]
fn the_example_serves_redis_own_programs_and_scales() -> Result<()> {
    let _turn = turn();
    let mut cache = Cache::start(EXAMPLE, tempfile::tempdir()?)?;
    cache.wait_tried()?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    let address = endpoint
        .strip_prefix("redis://")
        .context("a URL of Redis'")?;
    let (host, port) = address.split_once(':').context("a port")?;
    let load = format!("redis-benchmark -h {host} -p {port} -t set,get -n 20000 -P 16 -q --csv");
    println!("{}", cache.paste(&[&load])?);

    cache.up.run(&["scale", "cache/demo", "--replicas", "2"])?;
    cache.up.wait_ready(KIND, "demo", DEADLINE)?;
    let both = cache.up.endpoints(KIND, "demo")?;
    ensure!(both.len() == 2, "{both:?}");
    cache.wait_tried()?;
    let table = cache.up.run(&["get", "caches"])?;
    ensure!(
        table.contains("Standalone") && table.contains("256Mi"),
        "{table}"
    );
    cache.up.wait("the status tells of keys", DEADLINE, || {
        let resource = cache.up.get(KIND, "demo")?;
        Ok(resource["status"]["members"][0]["keys"].as_i64() > Some(0))
    })?;
    let log = cache.up.run(&["logs", "demo-che-0"])?;
    ensure!(log.contains("serving"), "{log}");
    let ended = cache.up.stop(Signal::TERM, DEADLINE)?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}

#[test]
fn with_certificates_and_a_password_nobody_else_is_served() -> Result<()> {
    let _turn = turn();
    for (mode, shards) in [("Standalone", 1), ("Cluster", 3)] {
        nobody_else_is_served(mode, shards).context(mode)?;
    }
    Ok(())
}

fn nobody_else_is_served(mode: &str, shards: u32) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let password = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "password", "namespace": "default" },
        "stringData": { "password": "open sesame" },
    });
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache",
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": {
            "mode": mode, "shards": shards,
            "tls": { "secretName": "certificates" }, "auth": { "secretName": "password" },
        },
    });
    let file = folder.path().join("resources.yaml");
    let secret = certificates("certificates", "demo-che")?;
    std::fs::write(
        &file,
        format!("{secret}\n---\n{password}\n---\n{resource}\n"),
    )?;
    let cache = Cache::start(path(&file)?, folder)?;
    cache.wait_tried()?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    let without = format!("redis-cli -u {endpoint} --cacert ca.crt get greeting");
    let said = cache.paste(&[&without])?;
    ensure!(said.contains("NOAUTH"), "{said}");
    Ok(())
}

/// Writes a manifest with this spec.
fn manifest(spec: &Value, folder: &TempDir) -> Result<String> {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache",
        "metadata": { "name": "demo", "namespace": "default" }, "spec": spec,
    });
    let file = folder.path().join("cache.yaml");
    std::fs::write(&file, resource.to_string())?;
    path(&file).map(str::to_owned)
}

fn path(file: &Path) -> Result<&str> {
    file.to_str().context("a path in UTF-8")
}

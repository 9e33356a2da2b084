//! Cache tests on real processes: the fixture, and a test that the example commands that `quorate up` prints work with Redis's
//! own tools.

mod availability;
mod collections;
mod connections;
mod damage;
mod defaults;
mod due_jobs;
mod faults;
mod features;
mod health;
mod memory;
mod migration;
mod persistence;
mod primary;
mod recovery;
mod replicated;
mod scale;
mod suites;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_testkit::cache::Clients;
use quorate_testkit::{Load, Up, certificates, redis_py_path};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::shell::{run_shell, run_suggested_commands};
use crate::test_lock::{lock_machine, quorate};

const KIND: &str = "caches";
const DEADLINE: Duration = Duration::from_secs(180);
const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/processes/cache");
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/cache.yaml");

struct Cache {
    up: Up,
    folder: TempDir,
}

impl Cache {
    /// Starts the resource in this file, and waits until it is Ready.
    fn start(file: &str, folder: TempDir) -> Result<Self> {
        let started = Instant::now();
        let up = Up::start(&quorate(), &folder.path().join("state"), &["-f", file])?;
        up.wait_ready(KIND, "demo", DEADLINE)?;
        println!(
            "cache: Ready after {:.1} s",
            started.elapsed().as_secs_f64()
        );
        Ok(Self { up, folder })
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
    fn verify(&self, load: Load) -> Result<()> {
        load.finish(&self.up.endpoints(KIND, "demo")?)
    }

    /// Runs these lines in a shell, and returns their output.
    fn run_shell(&self, lines: &[&str]) -> Result<String> {
        run_shell(self.folder.path(), lines)
    }

    /// Runs a script of this folder with redis-py. The members' URLs are its last arguments.
    fn run_python(&self, script: &str) -> Result<()> {
        let (path, urls) = (redis_py_path()?, self.up.endpoints(KIND, "demo")?.join(" "));
        let command = format!("PYTHONPATH='{path}' python3 -B {FOLDER}/{script} {urls}");
        print!("{}", self.run_shell(&[&command])?);
        Ok(())
    }

    fn wait_suggested_commands_work(&self) -> Result<()> {
        self.up.wait("the suggested commands work", DEADLINE, || {
            let printed = run_suggested_commands(&self.up, self.folder.path())?;
            ensure!(printed == "OK\nhello\n", "{printed:?}");
            Ok(true)
        })
    }
}

#[test]
fn the_example_serves_redis_own_programs_and_scales() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let _lock = lock_machine();
    let mut cache = Cache::start(EXAMPLE, tempfile::tempdir()?)?;
    cache.wait_suggested_commands_work()?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    let address = endpoint
        .strip_prefix("redis://")
        .context("not a Redis URL")?;
    let (host, port) = address.split_once(':').context("no port")?;
    let load = format!("redis-benchmark -h {host} -p {port} -t set,get -n 20000 -P 16 -q --csv");
    println!("{}", cache.run_shell(&[&load])?);

    let refusal = cache.up.run(&["scale", "cache/demo", "--replicas", "2"]);
    let refusal = format!("{:#}", refusal.err().context("the cache was split")?);
    ensure!(refusal.contains("add sharding: Client"), "{refusal}");
    let sharded = manifest(&json!({ "shards": 2, "sharding": "Client" }), &cache.folder)?;
    cache.up.run(&["apply", "-f", &sharded])?;
    cache.up.wait_ready(KIND, "demo", DEADLINE)?;
    let both = cache.up.endpoints(KIND, "demo")?;
    ensure!(both.len() == 2, "{both:?}");
    cache.up.wait("no shared address is left", DEADLINE, || {
        let binding = cache.up.secret("demo-che-binding")?;
        let hosts = binding.get("hosts").map(|it| it.split(',').count());
        Ok(hosts == Some(2)
            && !binding.contains_key("uri")
            && cache.up.get("services", "demo-che-client").is_err())
    })?;
    cache.wait_suggested_commands_work()?;
    let table = cache.up.run(&["get", "caches"])?;
    ensure!(
        table.contains("Standalone") && table.contains("256Mi"),
        "{table}"
    );
    cache.up.wait("the status reports keys", DEADLINE, || {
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
fn with_certificates_and_a_password_other_clients_are_refused() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let _lock = lock_machine();
    for (mode, shards) in [("Standalone", 1), ("Cluster", 3)] {
        check_authentication(mode, shards).context(mode)?;
    }
    Ok(())
}

fn check_authentication(mode: &str, shards: u32) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let password = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "password", "namespace": "default" },
        "stringData": { "password": "open sesame" },
    });
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache",
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": {
            "mode": mode, "shards": shards, "replicas": 0,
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
    cache.wait_suggested_commands_work()?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    let ca = cache
        .up
        .credentials(KIND, "demo")?
        .ca_file
        .context("no CA")?;
    let without = format!(
        "redis-cli -u {endpoint} --cacert {} get greeting",
        ca.display()
    );
    let printed = cache.run_shell(&[&without])?;
    ensure!(printed.contains("NOAUTH"), "{printed}");
    Ok(())
}

/// The spec with persistence turned off.
fn volatile(mut spec: Value) -> Value {
    spec["persistence"] = json!({ "enabled": false });
    spec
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
    file.to_str().context("non-UTF-8 path")
}

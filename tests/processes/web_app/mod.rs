//! A WebApp under `quorate up`.

mod surge;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};
use crate::quick_starts::{run, user_path};
use crate::test_lock::{lock_machine, quorate};

#[test]
fn a_command_runs_with_its_variables_and_follows_their_changes() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let mut host = LocalHost::start_secure("WebApp")?;
    let set_greeting = |host: &LocalHost, text: &str| {
        host.apply_document(json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "texts" }, "data": { "GREETING": text } }))
    };
    set_greeting(&host, "hello")?;
    host.apply_document(json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache", "metadata": { "name": "sessions" },
        "spec": { "memory": "64Mi" },
    }))?;
    host.apply(json!({ "command": ["no-such-program"] }))?;
    host.up
        .wait("the status names the missing program", DEADLINE, || {
            Ok(host.resource()?["status"]
                .to_string()
                .contains("no `no-such-program` on the PATH"))
        })?;
    host.create(json!({
        // The shell stays the server's parent, and passes no signal on.
        "command": ["sh", "-c"], "args": ["python3 ../tests/processes/web_app/server.py; exit"],
        "port": 18_471,
        "envFrom": [{ "configMapRef": { "name": "texts" }, "prefix": "TEXT_" }],
        "env": [{ "name": "COPY", "valueFrom": { "configMapKeyRef": { "name": "texts", "key": "GREETING" } } }],
        "startupProbe": { "exec": { "command": ["sh", "-c", "test -s $CACHE_CA_FILE"] } },
        "readinessProbe": { "tcpSocket": { "port": 18_471 } },
        "uses": [{ "kind": "Cache", "name": "sessions" }],
        "ingress": { "host": "shop.example" },
    }))?;
    let first = wait_for_greeting(&host, "hello")?;
    ensure!(
        first[0]["PORT"] != first[1]["PORT"] && first[0]["types"] == json!(["redis"]),
        "{first:?}"
    );
    let [url, ca] = ["REDIS_URL", "REDIS_CA_FILE"].map(|name| &first[0][name]);
    ensure!(host.sh(&format!("redis-cli -u {url} --cacert {ca} SET key value"))? == "OK");
    let ignored = host.resource()?["status"]["ignoredFields"].to_string();
    ensure!(ignored.contains("ingress"), "{ignored}");

    // The next `up` adopts the processes, and still stops their children.
    host.up.stop(Signal::KILL, DEADLINE)?;
    host.up.arguments.clear();
    host.up.start_again()?;
    ensure!(wait_for_greeting(&host, "hello")? == first);
    set_greeting(&host, "welcome")?;
    let second = wait_for_greeting(&host, "welcome")?;
    host.up.run(&["delete", "webapp", "demo"])?;
    host.up.wait("no server is left", DEADLINE, || {
        Ok(first
            .iter()
            .chain(&second)
            .all(|it| !Path::new(&format!("/proc/{}/cwd", it["pid"])).exists()))
    })
}

/// The responses of both replicas, once they have this greeting.
fn wait_for_greeting(host: &LocalHost, text: &str) -> Result<Vec<Value>> {
    let mut responses: Vec<Value> = Vec::new();
    host.up
        .wait(&format!("both replicas say {text}"), DEADLINE, || {
            responses.clear();
            // The first URL is the Service's.
            for url in host.endpoints()?.iter().skip(1) {
                responses.push(serde_json::from_str(
                    &host.sh(&format!("curl -fsS -m 10 {url}"))?,
                )?);
            }
            Ok(responses.len() == 2
                && responses
                    .iter()
                    .all(|it| it["TEXT_GREETING"] == text && it["COPY"] == text))
        })?;
    Ok(responses)
}

#[test]
#[ignore = "installs the shop's packages: make soak PART=gitops/tutorial"]
fn the_tutorial_runs_as_written() -> Result<()> {
    let _lock = lock_machine();
    run_tutorial(Path::new(".."), quorate().parent().context("no folder")?)
}

/// Runs the tutorial of the repository or unpacked tarball at `root`, with the binaries in `bin`.
pub fn run_tutorial(root: &Path, bin: &Path) -> Result<()> {
    let shop = root.join("examples/shop").canonicalize()?;
    // The page runs without the variables that pip may need, so install the packages first.
    let install = format!(
        "{}/up --help >&2; echo ${{XDG_CACHE_HOME:-$HOME/.cache}}",
        shop.display()
    );
    let cache = crate::shell::run_shell(&shop, &[&install])?;
    let page = std::fs::read_to_string(root.join("docs/start/tutorial.md"))?.replace(
        "\nexamples/shop/",
        &format!("\nXDG_CACHE_HOME={} {}/", cache.trim(), shop.display()),
    );
    run(&page, &user_path(bin))
}

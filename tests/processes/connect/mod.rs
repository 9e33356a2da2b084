//! Tests `quorate connect` with real clients. Members have TLS and the clients do not, so a client
//! fails if it is given a member's own address.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_plan::stateful_kinds;
use quorate_testkit::redis_py_path;
use rustix::process::{Pid, Signal, geteuid, kill_process};
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};
use crate::test_lock::quorate;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/processes/connect");
const CURL: &str = "curl -sS --max-time 60 -K $QUORATE_CURL_CONFIG";
const KCAT: &str = "timeout 90 kcat -m 60 -q";

/// A running `quorate connect`.
struct Proxy<'a> {
    host: &'a LocalHost,
    process: Child,
    /// Its output, up to the line that names the environment file.
    printed: Vec<String>,
    env_file: PathBuf,
}

impl<'a> Proxy<'a> {
    fn start(host: &'a LocalHost, kind: &str) -> Result<Self> {
        host.up.wait_ready(kind, "demo", DEADLINE)?;
        let mut process = Command::new(quorate())
            .args(["connect", kind, "demo"])
            .env("QUORATE_STATE_DIR", host.folder.path().join("state"))
            .stdout(Stdio::piped())
            .spawn()?;
        let mut printed = Vec::new();
        for line in BufReader::new(process.stdout.take().context("no pipe")?).lines() {
            let line = line?;
            if let Some(file) = line.strip_prefix("  . ") {
                return Ok(Self {
                    host,
                    process,
                    printed,
                    env_file: file.into(),
                });
            }
            printed.push(line);
        }
        anyhow::bail!("connect {kind}: {}", process.wait()?)
    }

    fn sh(&self, command: &str) -> Result<String> {
        self.host
            .sh(&format!(". {}\n{command}", self.env_file.display()))
    }

    fn prints(&self, command: &str, expected: &str) -> Result<()> {
        let output = self.sh(command)?;
        ensure!(output.contains(expected), "{command}: {output}");
        Ok(())
    }

    fn wait_for(&self, command: &str, expected: &str) -> Result<()> {
        self.host.up.wait(command, DEADLINE, || {
            self.prints(command, expected).map(|()| true)
        })
    }
}

impl Drop for Proxy<'_> {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.process), Signal::TERM);
        let _ = self.process.wait();
    }
}

fn start() -> Result<LocalHost> {
    let host = LocalHost::start("Cache")?;
    host.sh(&format!("quorate apply -f {FOLDER}/resources.yaml"))?;
    Ok(host)
}

#[test]
fn credentials_reach_only_the_users_own_clients() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let host = LocalHost::start("RateLimiter")?;
    host.apply_document(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "auth" },
        "stringData": { "password": r#"hunter2'"\$@/"# },
    }))?;
    host.apply(json!({ "tls": { "issuer": "Operator" }, "auth": { "secretName": "auth" } }))?;
    let proxy = Proxy::start(&host, host.kind)?;
    grpc_and_guards(&proxy)?;
    commands(&host)?;
    printed_commands(proxy)
}

#[test]
#[ignore = "runs 15 members: make soak PART=processes/connections"]
fn real_clients_reach_every_kind() -> Result<()> {
    let host = start()?;
    for kind in stateful_kinds() {
        printed_commands(Proxy::start(&host, &kind.names().kind)?)?;
    }
    redis_cluster(&Proxy::start(&host, "Cache")?)?;
    dynamodb(&Proxy::start(&host, "KvStore")?)?;
    kafka(&Proxy::start(&host, "CommitLog")?)
}

#[test]
#[ignore = "restarts and scales two clusters: make soak PART=processes/connections"]
fn ports_survive_restarts_and_scaling() -> Result<()> {
    let host = start()?;
    let (cache, log) = (
        Proxy::start(&host, "Cache")?,
        Proxy::start(&host, "CommitLog")?,
    );
    let addresses = format!("{KCAT} -L | grep -o 'broker [012] at [0-9.:]*' | sort");
    let count = format!("{KCAT} -L | grep -c ' at 127.0.0.1:'");
    log.wait_for(&count, "3")?;
    let before = log.sh(&addresses)?;
    host.sh("quorate delete pod demo-che-0; quorate delete pod demo-clg-0")?;
    host.sh(&format!(
        "sed 's/shards: 2/shards: 3/; s/brokers: 3/brokers: 4/' {FOLDER}/resources.yaml | quorate apply -f -"
    ))?;
    for kind in ["Cache", "CommitLog"] {
        host.up.wait_ready(kind, "demo", DEADLINE)?;
    }
    cache.wait_for(
        "redis-cli -p $REDIS_PORT cluster nodes | grep -c '127.0.0.1.* connected'",
        "6",
    )?;
    log.wait_for(&count, "4")?;
    log.prints(&addresses, &before)?;
    redis_cluster(&cache)?;
    kafka(&log)
}

/// The printed commands work as they are, and the secrets are only in private, temporary files.
fn printed_commands(proxy: Proxy<'_>) -> Result<()> {
    let authorization = proxy.sh(r#"printf %s "${QUORATE_AUTHORIZATION#* }""#)?;
    for line in &proxy.printed {
        ensure!(
            !line.contains("hunter2") && !line.contains(&authorization),
            "{line}"
        );
        for (program, arguments, expected) in [
            (" redis-cli ", "ping", "PONG"),
            (" kcat ", "-m 60", "at 127.0.0.1:"),
            (" curl ", "-i", "200 OK"),
        ] {
            if line.contains(program) {
                let output = proxy.host.sh(&format!("{line} {arguments}"))?;
                ensure!(output.contains(expected), "{line}: {output}");
            }
        }
    }
    let folder = proxy
        .env_file
        .parent()
        .map(Path::to_owned)
        .context("no folder")?;
    ensure!(folder.metadata()?.permissions().mode() & 0o077 == 0);
    drop(proxy);
    ensure!(!folder.exists(), "the credentials were left behind");
    Ok(())
}

fn grpc_and_guards(proxy: &Proxy<'_>) -> Result<()> {
    let grpc = "--http2-prior-knowledge -H content-type:application/grpc -H te:trailers";
    proxy.prints(
        &format!("head -c 5 /dev/zero | {CURL} {grpc} -D - -o /dev/null --data-binary @- $QUORATE_URL/grpc.health.v1.Health/Check"),
        "grpc-status: 0",
    )?;
    proxy.prints(
        &format!("{CURL} -i -H Host:other.example $QUORATE_URL"),
        "403 Forbidden",
    )?;
    proxy.prints(
        "env -u REDISCLI_AUTH redis-cli -p $REDIS_PORT ping",
        "NOAUTH",
    )?;
    if geteuid().is_root() {
        // Another user is refused even with the password.
        proxy.prints(
            "! setpriv --reuid 65534 redis-cli -p $REDIS_PORT ping 2>&1",
            "rror",
        )?;
    }
    proxy.prints(
        "! quorate connect ratelimiter/demo --port 0,$REDIS_PORT -- true 2>&1",
        "already in use",
    )
}

fn commands(host: &LocalHost) -> Result<()> {
    let connect = "quorate connect ratelimiter/demo";
    ensure!(host.sh(&format!("{connect} -- sh -c 'exit 7' || echo $?"))? == "7");
    ensure!(
        host.sh(&format!(
            "{connect} -- sh -c 'kill $PPID; exec sleep 60' || echo $?"
        ))? == "143"
    );
    ensure!(
        host.sh(&format!("{connect} --no-credentials -- redis-cli ping"))?
            .contains("NOAUTH")
    );
    host.fails(&format!("{connect} -- ./missing"), "cannot run ./missing")?;
    host.fails(&format!("{connect} --port 0,0,0"), "only HTTP and Redis")?;
    host.fails(&format!("{connect} --user shop"), "--user does not apply")
}

fn redis_cluster(proxy: &Proxy<'_>) -> Result<()> {
    let keys = "for key in a b c d; do";
    // Members learn the slot map one after another.
    proxy.wait_for(
        &format!("{keys} redis-cli -c -p $REDIS_PORT set $key $key; done"),
        "OK\nOK\nOK\nOK",
    )?;
    proxy.prints(
        &format!("{keys} {CURL} $QUORATE_URL/cache/$key; done"),
        "abcd",
    )?;
    proxy.prints(
        "quorate connect cache/demo --user shop -- redis-cli acl whoami",
        "shop",
    )?;
    let path = redis_py_path()?;
    proxy
        .sh(&format!(
            "PYTHONPATH='{path}' timeout 120 python3 {FOLDER}/redis_cluster.py"
        ))
        .map(drop)
}

fn kafka(proxy: &Proxy<'_>) -> Result<()> {
    let value =
        proxy.sh("quorate get commitlog demo -o jsonpath='{.status.endpoints.client[0]}'")?;
    let (partitions, topic) = ("for p in 0 1 2; do", "$QUORATE_URL/topics/spread");
    let read = format!("{partitions} {CURL} -f {topic}/records?partition=$p; echo; done");
    proxy.wait_for(
        &format!("{KCAT} -L -t spread -X allow.auto.create.topics=true; {read}"),
        "next",
    )?;
    proxy.sh(&format!(
        "{partitions} echo {value} | {KCAT} -P -t spread -p $p -X transactional.id=t$p & done; wait"
    ))?;
    let consume = format!(
        "{KCAT} -G readers -X auto.offset.reset=earliest -X fetch.wait.max.ms=10 -c 3 spread"
    );
    proxy.prints(&consume, &[value.as_str(); 3].join("\n"))?;
    proxy.wait_for(&format!("{read} | grep -cF {value}"), "3")?;
    proxy.wait_for(
        &format!("{CURL} $QUORATE_URL/groups"),
        r#""moreAt":["http://127.0.0.1:"#,
    )
}

/// A signature covers the `Host` header, so it holds only if the proxy keeps that header.
fn dynamodb(proxy: &Proxy<'_>) -> Result<()> {
    for (secret, expected) in [
        ("$AWS_SECRET_ACCESS_KEY", "TableNames"),
        ("wrong", "InvalidSignatureException"),
    ] {
        let command = format!(
            "curl -sS --max-time 60 --noproxy '*' --aws-sigv4 aws:amz:$AWS_REGION:dynamodb \
             -u \"$AWS_ACCESS_KEY_ID:{secret}\" -H 'x-amz-target: DynamoDB_20120810.ListTables' \
             -H 'content-type: application/x-amz-json-1.0' -d {{}} $AWS_ENDPOINT_URL_DYNAMODB"
        );
        proxy.prints(&command, expected)?;
    }
    Ok(())
}

//! Tests the client listener of every kind in the registry: hosts, origins, credentials and their
//! rotation.

use anyhow::{Context, Result, ensure};
use quorate_plan::{AnyKind, stateful_kinds};
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};

/// Long enough to be tokens.
const OLD: &str = "the-first-password";
const NEW: &str = "the-second-password";
/// The tests request an unknown path, so this status means that every check has passed.
const SERVED: &str = "404";

/// Applies a kind's smallest spec with these fields.
fn apply(host: &LocalHost, kind: &dyn AnyKind, fields: Value) -> Result<()> {
    let example = kind.example();
    let mut spec = example.sized(&vec![1; example.pools.len()]);
    if kind.names().kind == "KvStore" {
        spec["replicationFactor"] = json!(1);
    }
    for (field, value) in fields.as_object().context("no fields")? {
        spec[field] = value.clone();
    }
    host.apply_document(json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": kind.names().kind,
        "metadata": { "name": "demo" }, "spec": spec,
    }))
}

fn apply_secret(host: &LocalHost, name: &str, data: Value) -> Result<()> {
    host.apply_document(json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": data }))
}

/// The first member of a Ready resource.
struct Target<'a> {
    host: &'a LocalHost,
    set: String,
    url: String,
    /// The URL of its Redis port, if it has one.
    redis: Option<String>,
}

impl<'a> Target<'a> {
    fn of(host: &'a LocalHost, kind: &dyn AnyKind) -> Result<Self> {
        host.up.wait_ready(&kind.names().kind, "demo", DEADLINE)?;
        let resource = host.up.get(&kind.names().kind, "demo")?;
        let set = kind.set_names_of(&resource).remove(0);
        let pod = host.up.get("pod", &format!("{set}-0"))?;
        let ip = pod["status"]["podIP"].as_str().context("no address")?;
        let ports = pod["spec"]["containers"][0]["ports"]
            .as_array()
            .context("no ports")?;
        let named = |name: &str| ports.iter().find(|port| port["name"] == name);
        let http = named("http").or(named("client")).context("no HTTP port")?;
        let scheme = if resource["spec"]["tls"]["clients"] == "Plaintext" {
            "http"
        } else {
            "https"
        };
        let has_redis = ports.iter().any(|port| port["containerPort"] == 6379);
        Ok(Self {
            host,
            set,
            url: format!("{scheme}://{ip}:{}", http["containerPort"]),
            redis: has_redis.then(|| format!("redis://{ip}")),
        })
    }

    fn status(&self, options: &str) -> Result<String> {
        self.host.sh(&format!("curl -sSk --noproxy '*' --max-time 60 -o /dev/null -w '%{{http_code}}' {options} {}/unknown", self.url))
    }

    /// Checks that every protocol accepts this password, and no other.
    fn accepts_only(&self, valid: &str) -> Result<()> {
        let set = &self.set;
        ensure!(self.status("")? == "401", "{set} needs no credentials");
        for password in [OLD, NEW, ""] {
            let expected = if password == valid { SERVED } else { "401" };
            let (basic, bearer) = (
                format!("-u default:{password}"),
                format!("-H 'Authorization: Bearer {password}'"),
            );
            let logins = match set.as_str() {
                "demo-clg" => vec![basic],
                "demo-job" => vec![bearer],
                _ => vec![basic, bearer],
            };
            for login in logins {
                let status = self.status(&login)?;
                ensure!(status == expected, "{set} {login}: {status}");
            }
            let Some(url) = &self.redis else { continue };
            for command in ["AUTH", "HELLO 2 AUTH default"] {
                let reply = self.host.sh(&format!(
                    "printf '{command} \"{password}\"\\nPING\\n' | redis-cli -u {url}"
                ))?;
                ensure!(
                    reply.contains("PONG") == (password == valid),
                    "{set} {command} {password}: {reply}"
                );
            }
        }
        Ok(())
    }
}

#[test]
fn every_kind_checks_hosts_and_origins() -> Result<()> {
    let host = LocalHost::start("RateLimiter")?;
    for kind in stateful_kinds() {
        let fields =
            json!({ "allowedHosts": ["app.example"], "allowedOrigins": ["https://panel.example"] });
        apply(&host, *kind, fields)?;
    }
    for kind in stateful_kinds() {
        let target = Target::of(&host, *kind)?;
        let (set, grpc) = (
            &target.set,
            "-X POST -H content-type:application/grpc -H Host:other.example",
        );
        for (options, is_allowed) in [
            ("", true),
            ("-H Host:localhost:8080", true),
            ("-H Host:app.example", true),
            (&format!("-H Host:{set}-client"), true),
            (
                &format!("-H Host:{set}-client.default.svc.cluster.local"),
                true,
            ),
            (&format!("-H Host:{set}-0.{set}-peers.default.svc"), true),
            ("-H Host:other.example", false),
            (grpc, false),
            (&format!("{grpc} --http2-prior-knowledge"), true),
            ("-X POST -H Origin:https://panel.example", true),
            ("-X POST -H Origin:https://other.example", false),
        ] {
            let status = target.status(options)?;
            ensure!((status != "403") == is_allowed, "{set} {options}: {status}");
        }
    }
    // An empty list keeps the check on.
    let limiter = stateful_kinds()
        .iter()
        .find(|kind| kind.names().kind == host.kind)
        .unwrap();
    apply(&host, *limiter, json!({ "allowedHosts": [] }))?;
    host.up.wait("the removed host is refused", DEADLINE, || {
        Ok(Target::of(&host, *limiter)?.status("-H Host:app.example")? == "403")
    })
}

#[test]
fn every_kind_needs_credentials_and_reloads_them() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let host = LocalHost::start("RaftCluster")?;
    let rotate = |password: &str| {
        apply_secret(&host, "auth", json!({ "password": password }))?;
        apply_secret(&host, "users", json!({ "default": password }))?;
        apply_secret(
            &host,
            "demo-job-tenant-default",
            json!({ "token": password }),
        )?;
        apply_secret(
            &host,
            "demo-job-pool-worker",
            json!({ "token": password.repeat(2) }),
        )
    };
    rotate(OLD)?;
    for kind in stateful_kinds() {
        let fields = match &*kind.names().kind {
            "CommitLog" => {
                json!({ "tls": { "issuer": "Operator" }, "auth": { "usersSecretName": "users", "superUsers": ["User:default"] } })
            }
            "JobQueue" => json!({}),
            _ => json!({ "auth": { "secretName": "auth" } }),
        };
        apply(&host, *kind, fields)?;
    }
    let targets = stateful_kinds().iter().map(|kind| Target::of(&host, *kind));
    let targets = targets.collect::<Result<Vec<_>>>()?;
    let members = host.up.members()?;
    for target in &targets {
        target.accepts_only(OLD)?;
        // With TLS, the certificate limits the names.
        let accepts_any_host = target.url.starts_with("https:");
        ensure!(
            (target.status("-H Host:other.example")? != "403") == accepts_any_host,
            "{}",
            target.set
        );
    }
    host.sh("quorate kv put greeting hello")?;
    host.sh("quorate kv --of kvstore/demo put greeting other")?;

    rotate(NEW)?;
    for target in &targets {
        host.up.wait("only the new password works", DEADLINE, || {
            target.accepts_only(NEW).map(|()| true)
        })?;
    }
    host.up
        .wait("SASL accepts the new password", DEADLINE, || {
            host.sh(&format!(
                "KAFKA_PASSWORD={NEW} quorate kafka --user default topics"
            ))
            .map(|_| true)
        })?;
    let get = format!("quorate kv --at {} get greeting", host.endpoints()?[0]);
    host.fails(&get, "set QUORATE_KV_PASSWORD")?;
    ensure!(host.sh(&format!("QUORATE_KV_PASSWORD={NEW} {get}"))? == "hello");
    host.sh("timeout 90 quorate jobs submit -- true")?;

    rotate("")?;
    for target in &targets {
        host.up
            .wait("the empty Secret opens nothing", DEADLINE, || {
                let log = host.sh(&format!("quorate logs {}-0", target.set))?;
                // A shared password stays in use, whereas a user or a token is disabled.
                let is_kept = log.contains("is empty; the previous credentials stay in use");
                target
                    .accepts_only(if is_kept { NEW } else { "none" })
                    .map(|()| true)
            })?;
    }
    ensure!(host.up.members()? == members, "a member was restarted");
    Ok(())
}

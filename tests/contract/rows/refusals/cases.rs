//! How each kind is driven into its refusals, and out of them.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_net_client::http::{request, send_blocking};
use quorate_wire::RefusalCause as Cause;
use serde_json::{Value, json};

use super::{Action, Case, Subject};
use crate::contract::Size;

const LOW_CONNECTION_LIMIT: usize = 16;
/// The limit of the kinds whose spec has none.
const FIXED_CONNECTION_LIMIT: usize = 4096;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn of(kind: &str, dead_origin: SocketAddr) -> Vec<Case> {
    match kind {
        "Cache" => vec![
            connections("client", "maxClients"),
            connections("http", "maxClients"),
            full_cache(),
            shrunk_cache(),
            failing_origin(dead_origin),
            unprotected(aborted_script()),
        ],
        "CommitLog" => vec![connections("client", "maxClients")],
        "GeoStore" => vec![fixed_connections("redis")],
        "JobQueue" => vec![fixed_connections("client")],
        "KvStore" => vec![
            connections("client", "maxConnections"),
            connections("dynamodb", "maxConnections"),
            unprotected(pending_requests("PUT /kv/slow")),
        ],
        "RaftCluster" => vec![
            connections("client", "maxConnections"),
            Case {
                size: Size::Replicated,
                ..connections("etcd", "maxConnections")
            },
            full_sessions(),
            unprotected(alarm("nospace", "NOSPACE")),
            unprotected(alarm("corrupt", "CORRUPT")),
            unprotected(unfinished_import()),
        ],
        "RateLimiter" => vec![
            connections("client", "maxConnections"),
            connections("redis", "maxConnections"),
            unprotected(pending_requests("POST /api/v1/check")),
            unprotected(full_counters()),
        ],
        "StreamProcessor" => vec![Case {
            // Until its topic exists, the job has a problem of its own.
            prepare: action(|it| {
                it.resource.client()?.write("first")?;
                it.resource.wait_reason("Degraded", "False", "Healthy")?;
                Ok(())
            }),
            ..connections("client", "maxConnections")
        }],
        other => panic!("{other} has no cases"),
    }
}

/// For a case that writes its requests itself, without TLS or a login.
fn unprotected(mut case: Case) -> Case {
    case.spec["auth"] = json!({ "anonymous": true });
    case.spec["tls"] = json!({ "clients": "Plaintext" });
    case
}

fn action(run: impl Fn(&mut Subject<'_>) -> Result<()> + 'static) -> Action {
    Box::new(run)
}

fn edit(patch: Value) -> Action {
    action(move |it| it.resource.patch(&patch))
}

/// A case of a sole member, in which no client does anything.
fn case(name: &'static str, cause: Cause, spec: Value, cure: Action) -> Case {
    Case {
        name,
        cause,
        size: Size::Sole,
        spec,
        prepare: action(|_| Ok(())),
        provoke: action(|_| Ok(())),
        cure,
    }
}

/// A case whose cure raises a field of `spec.limits`.
fn low_limit(name: &'static str, cause: Cause, field: &str, limit: usize) -> Case {
    let spec = |limit: usize| json!({ "limits": { field: limit } });
    case(name, cause, spec(limit), edit(spec(limit * 100)))
}

fn connections(port: &'static str, field: &str) -> Case {
    Case {
        provoke: action(move |it| it.keep_open(port, LOW_CONNECTION_LIMIT + 1, "")),
        ..low_limit(port, Cause::ConnectionLimit, field, LOW_CONNECTION_LIMIT)
    }
}

fn fixed_connections(port: &'static str) -> Case {
    let close = action(|it| {
        it.connections.clear();
        Ok(())
    });
    Case {
        provoke: action(move |it| it.keep_open(port, FIXED_CONNECTION_LIMIT + 1, "")),
        ..case(port, Cause::ConnectionLimit, json!({}), close)
    }
}

/// A request whose body never arrives takes the only place.
fn pending_requests(route: &'static str) -> Case {
    Case {
        provoke: action(move |it| {
            let headers = "host: 127.0.0.1\r\ncontent-type: application/json\r\ncontent-length: 9";
            it.keep_open(
                "client",
                1,
                &format!("{route} HTTP/1.1\r\n{headers}\r\n\r\n"),
            )?;
            expect_error(it.resource.client()?.write("key"), "429")
        }),
        ..low_limit("pending", Cause::Overloaded, "maxPendingRequests", 1)
    }
}

fn full_sessions() -> Case {
    Case {
        provoke: action(|it| {
            let opened = it.resource.client()?.call("POST", "/sessions", "");
            expect_error(opened.map(drop), "429")
        }),
        ..low_limit("sessions", Cause::Overloaded, "maxSessions", 1)
    }
}

fn alarm(name: &'static str, alarm: &'static str) -> Case {
    let send = |verb: &'static str| {
        action(move |it| {
            let body = json!({ "action": verb, "memberID": "1", "alarm": alarm }).to_string();
            let status = call_etcd(it, "POST", "/v3/maintenance/alarm", body)?;
            ensure!(status == 200, "{verb}: {status}");
            Ok(())
        })
    };
    Case {
        prepare: send("ACTIVATE"),
        provoke: action(expect_unhealthy),
        ..case(name, Cause::Alarm, json!({}), send("DEACTIVATE"))
    }
}

fn unfinished_import() -> Case {
    // `ImportRequest`s with the ID 1: step 0, and step 1 with the final revision 1.
    const BEGIN: &str = "\x08\x01";
    const FINISH: &str = "\x08\x01\x10\x01\x28\x01";
    let send = |step: &'static str| {
        action(move |it| {
            it.resource
                .client()?
                .call("POST", "/kv:import", step)
                .map(drop)
        })
    };
    Case {
        prepare: send(BEGIN),
        provoke: action(expect_unhealthy),
        ..case("import", Cause::Importing, json!({}), send(FINISH))
    }
}

fn expect_unhealthy(subject: &mut Subject<'_>) -> Result<()> {
    let status = call_etcd(subject, "GET", "/health", String::new())?;
    ensure!(status == 503, "etcd's /health responds with {status}");
    Ok(())
}

fn call_etcd(subject: &Subject<'_>, method: &str, path: &str, body: String) -> Result<u16> {
    let url = format!("http://{}{path}", subject.address("etcd")?);
    let response = send_blocking(request(method, &url, &[], body)?, REQUEST_TIMEOUT)?;
    Ok(response.status().as_u16())
}

fn full_cache() -> Case {
    let spec = json!({ "memory": "32Mi" });
    let cure = edit(json!({ "memory": "64Mi" }));
    Case {
        prepare: action(fill_cache),
        ..case("full", Cause::MemoryFull, spec, cure)
    }
}

/// The members restart with less memory than their keys need, and no client writes afterwards.
fn shrunk_cache() -> Case {
    let cure = edit(json!({ "memory": "128Mi" }));
    Case {
        size: Size::Replicated,
        prepare: action(|it| {
            fill_cache(it)?;
            it.resource.patch(&json!({ "memory": "32Mi" }))?;
            it.resource.wait_settled()
        }),
        ..case("shrunk", Cause::MemoryFull, json!({}), cure)
    }
}

fn aborted_script() -> Case {
    Case {
        provoke: action(|it| it.keep_open("client", 1, "EVAL \"string.rep('x',1e9)\" 0\r\n")),
        ..case("script", Cause::ScriptLimit, json!({}), action(|_| Ok(())))
    }
}

fn fill_cache(subject: &mut Subject<'_>) -> Result<()> {
    let client = subject.resource.client()?;
    let value = "x".repeat(128 << 10);
    let write = |key| {
        client
            .call("PUT", &format!("/cache/{key}"), &value)
            .map(drop)
    };
    expect_error((0..1000).try_for_each(write), "507")
}

fn failing_origin(address: SocketAddr) -> Case {
    let origin = json!({ "prefix": "db-", "url": format!("http://{address}/"), "timeoutMs": 100 });
    let spec = json!({ "origins": [origin] });
    let cure = edit(json!({ "origins": null }));
    Case {
        provoke: action(|it| expect_error(it.resource.client()?.has("db-key").map(drop), "502")),
        ..case("origin", Cause::DependencyFailed, spec, cure)
    }
}

fn full_counters() -> Case {
    const LIMIT: usize = 1000;
    let throttle = |key| {
        format!(
            "*5\r\n$11\r\nCL.THROTTLE\r\n$4\r\n{key:04}\r\n$2\r\n99\r\n$1\r\n1\r\n$4\r\n3600\r\n"
        )
    };
    let pipeline: String = (0..LIMIT + LIMIT / 2).map(throttle).collect();
    Case {
        provoke: action(move |it| it.keep_open("redis", 1, &pipeline)),
        ..low_limit("counters", Cause::MemoryFull, "maxCounters", LIMIT)
    }
}

fn expect_error(result: Result<()>, status: &str) -> Result<()> {
    let error = format!(
        "{:#}",
        result.err().unwrap_or_else(|| anyhow::anyhow!("no error"))
    );
    ensure!(error.contains(status), "expected {status}: {error}");
    Ok(())
}

//! Tests with collectors that never answer, or that drop every connection.

use std::io::Read;
use std::net::{TcpListener, TcpStream};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};

fn listen() -> Result<(TcpListener, String)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let endpoint = format!("http://{}", listener.local_addr()?);
    Ok((listener, endpoint))
}

/// Waits until the exports contain all these texts. Returns their unanswered connections.
fn receive(host: &LocalHost, listener: &TcpListener, texts: &[&str]) -> Result<Vec<TcpStream>> {
    let (mut streams, mut bytes) = (Vec::new(), Vec::new());
    host.up
        .wait(&format!("{texts:?} are exported"), DEADLINE, || {
            if let Ok((stream, _)) = listener.accept() {
                stream.set_nonblocking(true)?;
                streams.push(stream);
            }
            for stream in &mut streams {
                // It ends with `WouldBlock`, and keeps what it has read.
                let _ = stream.read_to_end(&mut bytes);
            }
            let received = String::from_utf8_lossy(&bytes);
            Ok(texts.iter().all(|text| received.contains(text)))
        })?;
    Ok(streams)
}

fn read_keys(host: &LocalHost, count: usize) -> Result<()> {
    let url = &host.endpoints()?[0];
    host.sh(&format!(
        "curl -sS --fail-early -m 60 --noproxy '*' '{url}/kv/[1-{count}]'"
    ))
    .map(drop)
}

#[test]
fn a_stalled_collector_blocks_neither_requests_nor_shutdown() -> Result<()> {
    let (mut host, (listener, endpoint)) = (LocalHost::start("RaftCluster")?, listen()?);
    host.up.env = vec![
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "3600000".into()),
        ("OTEL_BSP_SCHEDULE_DELAY", "10".into()),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "8".into()),
    ];
    host.restart()?;
    host.create(json!({ "members": 1 }))?;
    read_keys(&host, 1)?;
    let _stalled = receive(&host, &listener, &["reconcile ", "demo-rcl-0"])?;
    read_keys(&host, 100)?;
    ensure!(host.up.stop(Signal::TERM, DEADLINE)?.success());
    // A member that had to be killed would not have logged this.
    host.sh("grep -rq 'program: stopped' state").map(drop)
}

#[test]
fn failed_exports_are_logged_once_and_without_the_secret_headers() -> Result<()> {
    let (host, (listener, endpoint)) = (LocalHost::start("RaftCluster")?, listen()?);
    host.apply_document(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "otel" },
        "stringData": { "headers": "authorization=Bearer%20s3cret\n" },
    }))?;
    let env = json!([{ "name": "OTEL_BSP_SCHEDULE_DELAY", "value": "10" }]);
    host.create(json!({
        "members": 1,
        "tracing": { "endpoint": endpoint, "sampling": "100%", "headersSecretName": "otel" },
        "podOverrides": { "spec": { "containers": [{ "name": "member", "env": env }] } },
    }))?;
    for _ in 0..3 {
        read_keys(&host, 1)?;
        receive(
            &host,
            &listener,
            &["POST /v1/traces", "authorization: Bearer s3cret\r\n"],
        )?;
    }
    let log = host.up.run(&["logs", "demo-rcl-0"])?;
    ensure!(
        log.matches("cannot export spans").count() == 1 && !log.contains("s3cret"),
        "{log}"
    );
    Ok(())
}

#[test]
fn a_variable_for_another_sdk_is_reported_and_stops_nothing() -> Result<()> {
    let (mut host, (_listener, endpoint)) = (LocalHost::start("RaftCluster")?, listen()?);
    host.up.env = vec![
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc".into()),
    ];
    host.restart()?;
    host.create(json!({ "members": 1 }))?;
    let log = host.up.run(&["logs", "demo-rcl-0"])?;
    let warning = "tracing is off: OTEL_EXPORTER_OTLP_PROTOCOL is grpc";
    ensure!(log.contains(warning), "{log}");
    Ok(())
}

//! Tests a Cache's client connections: pipelines that write everything before they read, and the idle timeout.

use std::io::{Read, Write};
use std::net::TcpStream;

use anyhow::{Result, ensure};
use serde_json::json;

use super::{Cache, DEADLINE, KIND};
use crate::test_lock::lock_machine;

fn connect() -> Result<(Cache, TcpStream)> {
    let cache = Cache::of(&json!({ "memory": "128Mi" }), tempfile::tempdir()?)?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    let stream = TcpStream::connect(endpoint.trim_start_matches("redis://"))?;
    stream.set_read_timeout(Some(DEADLINE))?;
    stream.set_write_timeout(Some(DEADLINE))?;
    Ok((cache, stream))
}

fn bulk(value: &str) -> String {
    format!("${}\r\n{value}\r\n", value.len())
}

fn set(key: &str, value: &str) -> String {
    format!("*3\r\n{}{}{}", bulk("SET"), bulk(key), bulk(value))
}

/// Writes all requests, then reads all replies.
fn pipeline(mut stream: &TcpStream, requests: &str, expected: &str) -> Result<()> {
    stream.write_all(requests.as_bytes())?;
    let mut replies = vec![0; expected.len()];
    stream.read_exact(&mut replies)?;
    ensure!(replies == expected.as_bytes(), "the replies differ");
    Ok(())
}

#[test]
fn a_pipeline_that_writes_everything_before_it_reads_is_answered() -> Result<()> {
    let _lock = lock_machine();
    let (_cache, stream) = connect()?;
    let (key, small, large) = ("k".repeat(100), "s".repeat(200), "l".repeat(7_000_000));
    let requests = set(&key, &small) + &set("a", &large);
    pipeline(&stream, &requests, "+OK\r\n+OK\r\n")?;

    let gets = format!("GET {key}\r\n").repeat(100_000);
    pipeline(&stream, &gets, &bulk(&small).repeat(100_000))?;

    let requests = "GET a\r\n".to_owned() + &set("b", &large);
    pipeline(&stream, &requests, &(bulk(&large) + "+OK\r\n"))?;

    // More requests than all connections may buffer: they have to be executed while the first reply is unsent.
    let requests = "GET a\r\n".to_owned() + &set("c", &"m".repeat(10_000)).repeat(5000);
    pipeline(
        &stream,
        &requests,
        &(bulk(&large) + &"+OK\r\n".repeat(5000)),
    )
}

#[test]
fn an_idle_client_is_disconnected_after_the_configured_timeout() -> Result<()> {
    let _lock = lock_machine();
    let (_cache, mut stream) = connect()?;
    let requests = "CONFIG SET timeout 1\r\nWAIT 1 1500\r\n";
    pipeline(&stream, requests, "+OK\r\n:0\r\n")?;
    ensure!(stream.read(&mut [0])? == 0);
    Ok(())
}

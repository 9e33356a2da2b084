//! Tests the startup and graceful shutdown of the echo server in `kind.rs`. The test signals its own process, so this binary has
//! only one test.
#![allow(clippy::unwrap_used)]

#[expect(dead_code, reason = "the test calls `run` instead of `main`")]
mod kind;

use std::time::Duration;

use quorate_server_base::config::{Loaded, Program, load_from};
use rustix::process::{Signal, getpid, kill_process};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

const ADDRESS: &str = "127.79.0.1";
const POLL_INTERVAL: Duration = Duration::from_millis(10);

async fn wait_for_readiness(port: u16, status: &str) {
    loop {
        if let Ok(mut stream) = TcpStream::connect((ADDRESS, port)).await {
            let request = b"GET /readyz HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
            stream.write_all(request).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            if response.split(' ').nth(1) == Some(status) {
                return;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn assert_echoes(client: &mut TcpStream) {
    client.write_u8(7).await.unwrap();
    assert_eq!(client.read_u8().await.unwrap(), 7);
}

#[tokio::test]
async fn a_signal_fails_readiness_and_drains_open_connections() {
    let free = async || TcpListener::bind((ADDRESS, 0)).await.unwrap();
    let [client_port, health_port] =
        [free().await, free().await].map(|it| it.local_addr().unwrap().port());
    let arguments = format!(
        "echo --cluster=c --name=a-0 --bind-address={ADDRESS} --client-port={client_port} --health-port={health_port} \
         --drain-timeout-ms=600000 --log-filter=off"
    );
    let program = Program {
        name: "echo",
        version: "1",
        about: "",
    };
    let arguments = arguments.split(' ').map(Into::into).collect();
    let Loaded::Run(settings) = load_from(program, arguments, &|_| None).unwrap() else {
        panic!("nothing to print");
    };
    let member = tokio::spawn(kind::run(settings));
    let scenario = async {
        wait_for_readiness(health_port, "200").await;
        let mut client = TcpStream::connect((ADDRESS, client_port)).await.unwrap();
        assert_echoes(&mut client).await;

        kill_process(getpid(), Signal::TERM).unwrap();
        wait_for_readiness(health_port, "503").await;
        while TcpStream::connect((ADDRESS, client_port)).await.is_ok() {
            sleep(POLL_INTERVAL).await;
        }
        assert_echoes(&mut client).await;
        assert!(!member.is_finished(), "a connection is still open");
        drop(client);
        member.await.unwrap().unwrap();
    };
    timeout(Duration::from_secs(60), scenario).await.unwrap();
}

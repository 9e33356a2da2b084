//! Tests of the memory for clients, with connections over in-memory streams.

use std::sync::Arc;
use std::time::Duration;

use quorate_resp::{Limits, Parser};
use quorate_server_base::client_memory::{self, ClientMemory, Use};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Handler;
use super::connection::Connection;
use super::request_memory::ExcessLock;

/// What large reservations may take of each pool.
const MAX_BYTES: usize = 12 << 20;
const VALUE_BYTES: usize = 3 << 20;
const DEADLINE: Duration = Duration::from_secs(120);

/// Answers `FILL` with a large reply, and everything else with `+`.
struct Filler;

impl Handler for Filler {
    async fn process(&mut self, parser: &mut Parser, input: &[u8], output: &mut Vec<u8>) -> usize {
        let Some(length) = parser.read(input).unwrap() else {
            return 0;
        };
        let is_fill = &parser.args(input)[0] == b"FILL";
        output.extend(vec![b'+'; if is_fill { VALUE_BYTES } else { 1 }]);
        length
    }

    fn is_closing(&self) -> bool {
        false
    }
}

struct Listener {
    memory: ClientMemory,
    excess_lock: ExcessLock,
}

impl Default for Listener {
    fn default() -> Self {
        let pool = MAX_BYTES / 3 * 4;
        Self {
            memory: ClientMemory::new(client_memory::Limits {
                connections: pool,
                requests: pool,
                replies: pool,
            }),
            excess_lock: ExcessLock::default(),
        }
    }
}

impl Listener {
    fn connect(&self) -> DuplexStream {
        let (client, stream) = tokio::io::duplex(64 << 10);
        let excess_lock = Arc::clone(&self.excess_lock);
        let connection = Connection::new(stream, Filler, &self.memory, excess_lock);
        let limits = Limits {
            arguments: 8,
            bulk: 8 << 20,
            request: 8 << 20,
        };
        tokio::spawn(connection.run(limits, CancellationToken::new()));
        client
    }
}

fn large_request() -> Vec<u8> {
    let value = "x".repeat(VALUE_BYTES);
    format!("*1\r\n${VALUE_BYTES}\r\n{value}\r\n").into_bytes()
}

#[tokio::test]
async fn large_requests_beyond_the_budget_all_finish() {
    let (listener, request) = (Listener::default(), Arc::new(large_request()));
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..20 {
        let (mut client, request) = (listener.connect(), Arc::clone(&request));
        clients.spawn(async move {
            for _ in 0..2 {
                client.write_all(&request).await.unwrap();
                assert_eq!(client.read_u8().await.unwrap(), b'+');
            }
        });
    }
    timeout(DEADLINE, clients.join_all()).await.unwrap();
    tokio::task::yield_now().await;
    assert_eq!(listener.memory.used(Use::Request), 0);
}

#[tokio::test]
async fn only_the_stalled_request_beyond_the_budget_is_closed() {
    let (listener, request) = (Listener::default(), large_request());
    let (start, end) = request.split_at(request.len() - 1);
    let mut within = Vec::new();
    for _ in 0..MAX_BYTES / VALUE_BYTES.next_power_of_two() {
        let mut client = listener.connect();
        client.write_all(start).await.unwrap();
        within.push(client);
    }
    let mut beyond = listener.connect();
    beyond.write_all(start).await.unwrap();

    let excess = listener.memory.used(Use::Request) - MAX_BYTES;
    assert!(excess > 0 && excess <= request.len(), "{excess}");
    let mut small = listener.connect();
    small.write_all(b"PING\r\n").await.unwrap();
    assert_eq!(small.read_u8().await.unwrap(), b'+');
    let mut error = String::new();
    let closed = timeout(DEADLINE, beyond.read_to_string(&mut error));
    closed.await.unwrap().unwrap();
    assert!(error.starts_with("-ERR large requests fill"), "{error}");
    for client in &mut within {
        client.write_all(end).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), b'+');
    }
}

#[tokio::test]
async fn stalled_readers_are_closed_until_the_budget_has_room() {
    let listener = Listener::default();
    let mut clients = Vec::new();
    while listener.memory.has_room(Use::Reply) {
        let mut client = listener.connect();
        client.write_all(b"FILL\r\n").await.unwrap();
        client.read_u8().await.unwrap();
        clients.push(client);
    }
    let room = listener.memory.room(Use::Reply);
    timeout(DEADLINE, room).await.unwrap();
    let mut closed = 0;
    for client in &mut clients {
        let rest = client.read_exact(&mut vec![0; VALUE_BYTES - 1]).await;
        closed += usize::from(rest.is_err());
    }
    assert!(clients.len() == 6 && closed > 0, "{closed}");
}

#[tokio::test]
async fn readers_that_stall_after_a_large_reply_leave_room_for_others() {
    let listener = Listener::default();
    let mut clients = Vec::new();
    for _ in 0..8 {
        let mut client = listener.connect();
        client.write_all(b"FILL\r\nFILL\r\n").await.unwrap();
        client.read_exact(&mut vec![0; VALUE_BYTES]).await.unwrap();
        clients.push(client);
    }
    tokio::task::yield_now().await;
    let memory = &listener.memory;
    assert!(memory.is_contended(Use::Reply) && memory.used(Use::Reply) == MAX_BYTES);
}

#[tokio::test]
async fn a_pipeline_grows_its_buffers_and_an_idle_connection_returns_them() {
    let listener = Listener::default();
    let mut client = listener.connect();
    let pipeline = "PING\r\n".repeat(5000);
    client.write_all(pipeline.as_bytes()).await.unwrap();
    client.read_exact(&mut [0; 5000]).await.unwrap();
    assert!(listener.memory.used(Use::Connection) > 0);
    let idle = async {
        while listener.memory.used(Use::Connection) > 0 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(DEADLINE, idle).await.unwrap();
    client.write_all(b"PING\r\n").await.unwrap();
    assert_eq!(client.read_u8().await.unwrap(), b'+');
}

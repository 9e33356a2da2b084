//! A pool of idle connections, on which calls block.

use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant, UNIX_EPOCH};

use bytes::Bytes;
use quorate_kafka_client::{Call, Error, Reactor, Reply, Result};

use crate::connection::{Connection, Security, Stream, classify, connect_tcp};

type Dial = dyn Fn(&str, Duration) -> io::Result<Box<dyn Stream>> + Send + Sync;
type SecurityOf = dyn Fn(&str) -> Result<Security, String> + Send + Sync;
/// The cluster, the address and the timeout. Clusters share no connection, because a connection
/// carries its cluster's credentials.
type Key = (Arc<str>, String, Duration);

/// Connections to any number of clusters, which are opened on demand.
pub struct Pool {
    security: Box<SecurityOf>,
    dial: Box<Dial>,
    hint: &'static str,
    idle: Mutex<Vec<(Key, Connection)>>,
}

impl Pool {
    /// A pool that calls `security` with the bootstrap servers for every new connection.
    pub fn new(
        security: impl Fn(&str) -> Result<Security, String> + Send + Sync + 'static,
    ) -> Self {
        Self {
            security: Box::new(security),
            dial: Box::new(connect_tcp),
            hint: "check whether the broker requires TLS or SASL",
            idle: Mutex::default(),
        }
    }

    /// Replaces [`connect_tcp`].
    pub fn with_dialer(self, dial: Box<Dial>) -> Self {
        Self { dial, ..self }
    }

    /// Sets the advice for a broker that closes a new connection without a response.
    pub fn with_hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    /// Sends a call and waits for its reply.
    pub fn call(&self, call: Call) -> Reply {
        let key = (call.cluster, call.address, call.timeout);
        let result = self.round_trip(&key, &call.frame);
        if result.is_err() {
            // After a broker restart, each of its other connections would fail one more call.
            self.idle().retain(|(other, _)| *other != key);
        }
        Reply {
            id: call.id,
            result,
        }
    }

    /// Runs an operation of the reactor's clients on this thread, one call at a time.
    pub fn block_on<T>(&self, reactor: &Reactor, operation: impl Future<Output = T>) -> T {
        let mut operation = pin!(operation);
        loop {
            let now = UNIX_EPOCH
                .elapsed()
                .map_or(0, |time| time.as_millis() as i64);
            reactor.advance(now);
            if let Poll::Ready(result) = operation
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
            {
                return result;
            }
            let calls = reactor.take_calls();
            if calls.is_empty() {
                let due = reactor
                    .next_deadline()
                    .expect("the operation awaits a call or a sleep");
                std::thread::sleep(Duration::from_millis(due.abs_diff(now)));
            }
            for call in calls {
                reactor.on_reply(self.call(call));
            }
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(Key, Connection)>> {
        self.idle.lock().expect("no panic under the lock")
    }

    fn take_idle(&self, key: &Key) -> Option<Connection> {
        let (mut idle, now) = (self.idle(), Instant::now());
        idle.retain(|(_, connection)| connection.is_reusable(now));
        let newest = idle.iter().rposition(|(other, _)| other == key)?;
        Some(idle.remove(newest).1)
    }

    fn round_trip(&self, key: &Key, frame: &[Bytes]) -> Result<Bytes> {
        let (cluster, address, timeout) = key;
        let mut connection = match self.take_idle(key) {
            Some(connection) => connection,
            None => {
                let security = (self.security)(cluster).map_err(Error::Fatal)?;
                let stream = (self.dial)(address, *timeout).map_err(classify)?;
                Connection::open(stream, address, &security, self.hint)?
            }
        };
        let response = connection.round_trip(frame)?;
        self.idle().push((key.clone(), connection));
        Ok(response)
    }
}

//! Sockets, TLS and threads for the calls of `quorate-kafka-client`.
//!
//! A broker serves one request at a time on each connection, so every call in flight has a
//! connection of its own. A server uses [`Driver`], and a command uses [`Pool::block_on`].

mod connection;
mod driver;
mod pool;
mod tls;

pub use connection::{Security, Stream, connect_tcp, tcp_stream};
pub use driver::Driver;
pub use pool::Pool;
pub use quorate_kafka_client::{Login, Mechanism};
pub use tls::TlsConfig;

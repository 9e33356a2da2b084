//! A RESP2 client with pipelining and Redis Cluster redirects.

mod cluster;
mod connection;

pub use cluster::ClusterClient;
pub use connection::{Connection, Reply};
pub use quorate_resp::frame::Frame;

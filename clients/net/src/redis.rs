//! A RESP2 client with pipelining and Redis Cluster redirects.

mod cluster;
mod connection;
mod reply;

pub use cluster::ClusterClient;
pub use connection::{Connection, encode, read_more};
pub use quorate_resp::frame::Frame;
pub use reply::{Reply, ServerError};

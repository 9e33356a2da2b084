//! The operator's HTTP clients for cluster members' admin and health endpoints and for Prometheus. They are used on Kubernetes
//! and under `quorate up`.
//!
//! A [`Client`] addresses a member by the DNS name that its peers use. The host supplies the [`Resolver`]: DNS on Kubernetes, a
//! table of loopback addresses on one machine.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod cached_queries;
mod client;
mod error;
mod prometheus;
mod resolver;
mod status_connection;
mod tls;

pub use cached_queries::QueryCache;
pub use client::{Client, Timeouts};
pub use error::Error;
pub use prometheus::{
    Prometheus, PrometheusError, QueryOptions, QueryRange, QueryResult, Sample, TimeSeries, Tunnel,
};
pub use quorate_certificates::{issue, random_bytes};
pub use resolver::{Lookup, Resolver};
pub use status_connection::StatusConnection;
pub use tls::{ClientCertificate, TlsError};

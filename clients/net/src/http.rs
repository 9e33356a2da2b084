//! HTTP over hyper. [`Client`] sends requests to URLs, [`Endpoints`] fails over between the members
//! of a resource, and [`Connection`] is for callers that control each connection.

mod client;
mod connection;
mod endpoints;
mod file_body;
mod message;

pub use client::{Client, is_connect_error, send_blocking};
pub use connection::Connection;
pub use endpoints::{Endpoints, RETRY_DELAY, Refusal, status_of};
pub use message::{escape, json_body, request, text};

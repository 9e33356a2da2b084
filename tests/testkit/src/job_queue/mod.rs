//! A JobQueue's client, fault test workload and stored-data fixture.

pub(crate) mod archive_fixture;
mod client;
pub(crate) mod fixture;
mod nightly;
pub(crate) mod running_fixture;
mod webhook_receiver;
mod workload;

pub use client::Client;
pub use nightly::Nightly;
pub use webhook_receiver::WebhookReceiver;
pub use workload::JobWorkload;

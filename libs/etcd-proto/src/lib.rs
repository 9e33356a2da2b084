//! The messages and errors of etcd's v3 API. They match etcd 3.6 on the wire, but all messages are
//! in one package, and calls with the same fields share a message.

mod error;
#[allow(clippy::large_enum_variant)]
mod messages {
    include!(concat!(env!("OUT_DIR"), "/etcdserverpb.rs"));
}

pub use error::EtcdError;
pub use messages::*;

/// The encoded `FileDescriptorSet` of all services.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

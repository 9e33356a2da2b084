//! Redis commands and their replies as they travel between a listener and a replica.

use bytes::Bytes;

/// Commands that run in order. Its owner has checked their sizes.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Pipeline {
    /// The requests, in RESP.
    #[prost(bytes = "vec", tag = "1")]
    pub commands: Vec<u8>,
    /// The hash of its first stored key, which decides the replica.
    #[prost(fixed64, optional, tag = "2")]
    pub key_hash: Option<u64>,
    /// The number of commands that only read.
    #[prost(uint32, tag = "3")]
    pub reads: u32,
    /// The number of commands that may write.
    #[prost(uint32, tag = "4")]
    pub writes: u32,
    /// The selected database.
    #[prost(uint32, tag = "5")]
    pub database: u32,
    /// Whether the replies use RESP3.
    #[prost(bool, tag = "6")]
    pub is_resp3: bool,
    /// Whether it is the body of a `MULTI`, and has one reply.
    #[prost(bool, tag = "7")]
    pub is_transaction: bool,
    /// The conditions of a transaction.
    #[prost(message, repeated, tag = "8")]
    pub watches: Vec<Watch>,
    /// How often it has been forwarded.
    #[prost(uint32, tag = "9")]
    pub hops: u32,
    /// The hash of its first key's hash tag.
    #[prost(fixed64, optional, tag = "10")]
    pub tag_hash: Option<u64>,
    /// The largest reply of a script that the listener's member can receive. A member of 0.6.0
    /// does not send it, and takes only an ordinary reply.
    #[prost(uint32, tag = "11")]
    pub max_reply_bytes: u32,
}

/// A watched key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Watch {
    /// The stored key.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The reply of the internal command `KEYVERSION`.
    #[prost(bytes = "vec", tag = "2")]
    pub version: Vec<u8>,
}

/// The result of a [`Pipeline`]. A long one may stop early. Older releases have used tag 4.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Replies {
    /// The replies, in RESP.
    #[prost(bytes = "vec", tag = "1")]
    pub output: Vec<u8>,
    /// How many commands ran.
    #[prost(uint32, tag = "2")]
    pub count: u32,
    /// Whether the next command, or the transaction, needs a [`crate::redis::RemoteKeyspace`].
    #[prost(bool, tag = "3")]
    pub is_remote: bool,
    /// Whether a later attempt may find the keys on one replica.
    #[prost(bool, tag = "5")]
    pub is_temporary: bool,
    /// Whether the remote key space must refuse conditional writes, because it isolates nothing.
    #[prost(bool, tag = "6")]
    pub requires_single_winner: bool,
}

/// The effect of a `PUBLISH`. It is sent once to each member of the region, and is not stored.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Publication {
    #[prost(bytes = "bytes", tag = "1")]
    pub channel: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub payload: Bytes,
}

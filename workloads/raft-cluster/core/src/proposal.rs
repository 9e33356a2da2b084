//! The commands of feature level 2, and their responses. They are stored in the log: never reuse a
//! tag. A new field, also in one of etcd's requests, needs a new feature level.

use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::request_op::Request;
use quorate_etcd_proto::{
    AlarmRequest, AlarmResponse, DeleteRangeRequest, DeleteRangeResponse, Empty, EtcdError,
    ImportRequest, LeaseGrantRequest, LeaseGrantResponse, PutRequest, PutResponse, TxnRequest,
    TxnResponse,
};
use quorate_multi_raft_core::undecodable;
use quorate_store::StateError;

use crate::auth::AuthCommand;
use crate::validate::has_any;

/// A command in the log. Tag 1 belongs to [`crate::Command`], and 15 to [`crate::auth::mark`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Proposal {
    /// The operation.
    #[prost(
        oneof = "Op",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 16, 17"
    )]
    pub op: Option<Op>,
}

/// What a [`Proposal`] does.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Op {
    /// Sets a key.
    #[prost(message, tag = "2")]
    Put(PutRequest),
    /// Deletes keys.
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeRequest),
    /// A transaction.
    #[prost(message, tag = "4")]
    Txn(TxnRequest),
    /// Drops the history before a revision.
    #[prost(int64, tag = "5")]
    Compact(i64),
    /// Creates a lease.
    #[prost(message, tag = "6")]
    LeaseGrant(LeaseGrantRequest),
    /// Ends a lease, and deletes its keys.
    #[prost(int64, tag = "7")]
    LeaseRevoke(i64),
    /// A batch of keep-alives.
    #[prost(message, tag = "8")]
    LeaseRenew(LeaseIds),
    /// Lists, raises or clears alarms.
    #[prost(message, tag = "9")]
    Alarm(AlarmRequest),
    /// Moves a store that was never written to revision 1. etcd's clients take 0 for "none".
    #[prost(message, tag = "10")]
    Initialize(Empty),
    /// The leader's periodic work.
    #[prost(message, tag = "11")]
    Tick(Tick),
    /// A step of an import.
    #[prost(message, tag = "12")]
    Import(ImportRequest),
    /// Sets or clears a member's NOSPACE alarm.
    #[prost(message, tag = "13")]
    ReportDisk(DiskReport),
    /// Changes users or roles.
    #[prost(message, tag = "14")]
    Auth(AuthCommand),
    /// Starts a hash check.
    #[prost(message, tag = "16")]
    StartHashCheck(Voters),
    /// A member's part of a hash check.
    #[prost(message, tag = "17")]
    ReportHash(HashReport),
}

/// The leases to renew.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LeaseIds {
    #[prost(sfixed64, repeated, tag = "1")]
    pub ids: Vec<i64>,
}

/// The result of renewals.
#[derive(Clone, PartialEq, prost::Message)]
pub struct LeaseTtls {
    /// Each lease's TTL in seconds; 0 if it has ended.
    #[prost(int64, repeated, tag = "1")]
    pub ttls: Vec<i64>,
}

/// Expires leases, and compacts and purges history.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Tick {
    /// Compacts at least up to this revision.
    #[prost(uint64, tag = "1")]
    pub compact_to: u64,
    /// Compacts towards this size of the history.
    #[prost(uint64, optional, tag = "2")]
    pub target_bytes: Option<u64>,
}

/// The state of a member's disk.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DiskReport {
    /// The member's ID.
    #[prost(fixed64, tag = "1")]
    pub member: u64,
    /// Whether it is below the free-space reserve.
    #[prost(bool, tag = "2")]
    pub is_full: bool,
}

/// The members whose majority decides a hash check.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Voters {
    #[prost(fixed64, repeated, tag = "1")]
    pub ids: Vec<u64>,
}

/// A member's hash.
#[derive(Clone, PartialEq, prost::Message)]
pub struct HashReport {
    /// The log index that started the check.
    #[prost(uint64, tag = "1")]
    pub check: u64,
    /// The member's ID.
    #[prost(fixed64, tag = "2")]
    pub member: u64,
    /// The hash of its data at that index.
    #[prost(fixed32, tag = "3")]
    pub hash: u32,
}

impl From<Op> for Proposal {
    fn from(op: Op) -> Self {
        Self { op: Some(op) }
    }
}

impl From<Op> for quorate_multi_raft_core::Request {
    fn from(op: Op) -> Self {
        Self::Write(quorate_multi_raft_core::Write {
            session: None,
            command: Proposal::from(op).to_bytes(),
        })
    }
}

impl Proposal {
    /// Encodes the command for the log.
    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Decodes a command that has an operation, and no unknown field.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, StateError> {
        let length = bytes.len();
        let proposal = Self::decode(bytes).map_err(|why| undecodable("a command", why))?;
        // Prost drops unknown fields, which shows in the length.
        if proposal.op.is_none() || proposal.encoded_len() != length {
            return Err(undecodable("a command", "a field is not known"));
        }
        Ok(proposal)
    }
}

impl Op {
    /// The name for diagnostics.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Put(_) => "Put",
            Self::DeleteRange(_) => "DeleteRange",
            Self::Txn(_) => "Txn",
            Self::Compact(_) => "Compact",
            Self::LeaseGrant(_) => "LeaseGrant",
            Self::LeaseRevoke(_) => "LeaseRevoke",
            Self::LeaseRenew(_) => "LeaseRenew",
            Self::Alarm(_) => "Alarm",
            Self::Initialize(_) => "Initialize",
            Self::Tick(_) => "lease expiry or compaction",
            Self::Import(_) => "Import",
            Self::ReportDisk(_) => "ReportDisk",
            Self::Auth(_) => "Auth",
            Self::StartHashCheck(_) => "StartHashCheck",
            Self::ReportHash(_) => "ReportHash",
        }
    }

    /// Whether members propose it on their own, without a client's credentials.
    pub(crate) fn is_internal(&self) -> bool {
        matches!(
            self,
            Self::LeaseRenew(_)
                | Self::Initialize(_)
                | Self::Tick(_)
                | Self::ReportDisk(_)
                | Self::StartHashCheck(_)
                | Self::ReportHash(_)
        )
    }

    /// Whether it can add keys or leases.
    pub(crate) fn needs_space(&self) -> bool {
        match self {
            Self::Put(_) | Self::LeaseGrant(_) | Self::Import(_) => true,
            Self::Txn(txn) => has_any(txn, |op| matches!(op, Request::RequestPut(_))),
            _ => false,
        }
    }
}

/// The response to a [`Proposal`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct OpResponse {
    /// The store's revision after the command.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// The number of the [`EtcdError`], if there is no output.
    #[prost(uint32, tag = "2")]
    error: u32,
    #[prost(oneof = "Output", tags = "3, 4, 5, 6, 7, 8, 9")]
    output: Option<Output>,
}

/// The result of the [`Op`] with the same name.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Output {
    /// Of every operation without its own variant.
    #[prost(message, tag = "3")]
    Done(Empty),
    #[prost(message, tag = "4")]
    Put(PutResponse),
    #[prost(message, tag = "5")]
    DeleteRange(DeleteRangeResponse),
    #[prost(message, tag = "6")]
    Txn(TxnResponse),
    #[prost(message, tag = "7")]
    LeaseGrant(LeaseGrantResponse),
    #[prost(message, tag = "8")]
    LeaseRenew(LeaseTtls),
    #[prost(message, tag = "9")]
    Alarm(AlarmResponse),
}

impl OpResponse {
    pub(crate) fn new(revision: u64, result: Result<Output, EtcdError>) -> Self {
        let error = result.as_ref().err().map_or(0, |error| *error as u32);
        Self {
            revision,
            error,
            output: result.ok(),
        }
    }

    /// Decodes the outcome of a command.
    pub fn from_bytes(bytes: Bytes) -> Result<Self, prost::DecodeError> {
        Self::decode(bytes)
    }

    /// The output, or why the command changed nothing.
    pub fn into_result(self) -> Result<Output, EtcdError> {
        self.output
            .ok_or_else(|| EtcdError::from_number(self.error).unwrap_or(EtcdError::NotCapable))
    }
}

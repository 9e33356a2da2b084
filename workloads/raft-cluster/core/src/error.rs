//! The error of a read or a command.

use quorate_etcd_proto::EtcdError;
use quorate_store::StateError;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum KvError {
    /// The request is refused, and changed nothing.
    #[error(transparent)]
    Etcd(#[from] EtcdError),
    /// This member's store failed.
    #[error(transparent)]
    State(#[from] StateError),
}

//! The state of a key-value client: its session and its operation in flight.

use bytes::Bytes;
use quorate_raft::{CorrelationId, Index};

use crate::queue::Time;

/// A client.
#[derive(Debug)]
pub(in crate::raft) struct Client {
    pub(super) number: usize,
    pub(super) session: Option<Session>,
    pub(super) op: Option<Op>,
    pub(super) correlation_id: Option<CorrelationId>,
    /// The last revision seen, used in conditional writes.
    pub(super) revision: u64,
    /// The session, sequence number and command of each answered session write.
    pub(super) answered: Vec<((u64, u64), Bytes)>,
    /// Operations completed since the faults ended.
    pub reads_done: u64,
    pub writes_done: u64,
}

impl Client {
    pub fn new(number: usize) -> Self {
        Client {
            number,
            session: None,
            op: None,
            correlation_id: None,
            revision: 0,
            answered: Vec::new(),
            reads_done: 0,
            writes_done: 0,
        }
    }

    pub fn is_idle(&self) -> bool {
        self.op.is_none()
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Session {
    pub(super) id: u64,
    pub(super) next: u64,
    pub(super) lifetime_ms: u64,
    /// When its latest renewal was requested.
    pub(super) renewed: Time,
}

/// A client operation.
#[derive(Clone, Debug)]
pub(in crate::raft) enum Op {
    Read {
        key: Bytes,
        /// The lowest log index that the read must reflect.
        floor: Index,
    },
    Stale {
        key: Bytes,
    },
    Write {
        command: Bytes,
        session: Option<(u64, u64)>,
        maybe: bool,
    },
    Open {
        lifetime_ms: u64,
    },
    Close {
        session: u64,
    },
}

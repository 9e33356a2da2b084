//! A simulated client's operation, and its reply.

/// A request.
#[derive(Clone, Copy, Debug)]
pub struct Op {
    pub number: u64,
    pub key: u8,
    pub kind: Kind,
    /// The key's latest acknowledged write when the request started.
    pub floor: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Write {
        appends: bool,
    },
    Read,
    /// A READONLY read from a replica.
    StaleRead,
}

/// The reply that a client receives.
#[derive(Clone, Copy, Debug)]
pub enum Reply {
    Done,
    /// A redirect to this host.
    Moved(usize),
    /// Any other error.
    Failed,
}

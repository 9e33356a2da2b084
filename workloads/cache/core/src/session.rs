//! The state of one Redis client connection: authentication, selected database and open transaction.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use quorate_resp::{Request, Version};

use crate::keyspace::Watch;
use crate::stream::ReadPosition;

pub(crate) const DEFAULT_USER: &str = "default";

/// What a client can subscribe to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    Channel,
    Pattern,
    Shard,
}

impl Topic {
    pub const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::Shard];
}

/// How the next request is treated if it needs the tier or an origin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IoMode {
    /// It stops and lists its I/O.
    #[default]
    Allowed,
    /// It stops and lists its I/O, even if there is none.
    Probe,
    /// It runs, because its I/O is done.
    Completed,
    /// It runs on what is in memory, and cannot write through.
    Unavailable,
}

/// The state of one client connection.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// The unique client id.
    pub id: u64,
    /// The RESP version.
    pub version: Version,
    /// Whether the client has authenticated.
    pub is_authenticated: bool,
    /// Whether READONLY allows possibly stale reads from replicas.
    pub readonly: bool,
    /// The name from CLIENT SETNAME.
    pub name: Vec<u8>,
    /// The library name and version from CLIENT SETINFO.
    pub library: [Vec<u8>; 2],
    /// The selected database.
    pub database: u8,
    /// The number of replicas that had the client's writes before EXEC. A WAIT in the transaction returns it.
    pub replicas: usize,
    /// The client's address.
    pub address: Option<SocketAddr>,
    /// Whether the next request may wait for I/O.
    pub io: IoMode,
    /// The name of the latest command.
    pub last_command: &'static str,
    /// Whether the client waits in a blocking pop.
    pub is_blocked: bool,
    /// Whether it has sent MONITOR.
    pub is_monitor: bool,
    /// Whether CLIENT TRACKING is on.
    pub is_tracking: bool,
    /// Whether CLIENT CACHING applies to the next command.
    pub(crate) has_opted: bool,
    /// `None` for the default user.
    pub(crate) user: Option<Box<str>>,
    /// By [`Topic`].
    pub(crate) subscriptions: [BTreeSet<Vec<u8>>; 3],
    pub(crate) subscription_bytes: usize,
    /// While the client waits for streams: its position in each.
    pub(crate) read_positions: Vec<ReadPosition>,
    pub(crate) transaction: Option<Transaction>,
    pub(crate) watched: SizedVec<Watch>,
    pub(crate) reply_mode: ReplyMode,
}

/// The requests queued since MULTI.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transaction {
    pub requests: SizedVec<Request>,
    /// Whether a request was refused, so that EXEC fails.
    pub is_aborted: bool,
    /// Whether a request may write, and whether one may need more memory.
    pub writes: bool,
    pub grows: bool,
    /// Whether a request is INFO.
    pub has_info: bool,
}

/// A vector that tracks its memory use, which is read after every request.
#[derive(Clone, Debug)]
pub(crate) struct SizedVec<T> {
    items: Vec<T>,
    bytes: usize,
}

impl<T> Default for SizedVec<T> {
    fn default() -> Self {
        Self {
            items: Vec::new(),
            bytes: 0,
        }
    }
}

impl<T> SizedVec<T> {
    /// The allocator's overhead per item.
    const OVERHEAD: usize = 48;

    /// The memory of one item that owns `bytes` of heap.
    pub fn item_bytes(bytes: usize) -> usize {
        bytes + size_of::<T>() + Self::OVERHEAD
    }

    /// Appends an item that owns `bytes` of heap.
    pub fn push(&mut self, bytes: usize, item: T) {
        self.bytes += Self::item_bytes(bytes);
        self.items.push(item);
    }

    /// The memory of all items.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn iter(&self) -> std::slice::Iter<'_, T> {
        self.items.iter()
    }
}

/// The mode set by CLIENT REPLY.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    #[default]
    On,
    /// Skip the next request's reply.
    SkipNext,
    /// Skip the current request's reply.
    Skip,
    Off,
}

impl Session {
    /// The state of a new connection.
    pub fn new(id: u64) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }

    /// Whether CLIENT REPLY suppresses the next request's reply.
    pub fn is_silent(&self) -> bool {
        matches!(self.reply_mode, ReplyMode::Skip | ReplyMode::Off)
    }

    /// Counts one request for CLIENT REPLY SKIP.
    pub fn advance_reply_mode(&mut self) {
        self.reply_mode = match self.reply_mode {
            ReplyMode::SkipNext => ReplyMode::Skip,
            ReplyMode::Skip => ReplyMode::On,
            other => other,
        };
    }

    /// The name of its ACL user.
    pub fn user(&self) -> &str {
        self.user.as_deref().unwrap_or(DEFAULT_USER)
    }

    pub(crate) fn peer(&self) -> SocketAddr {
        self.address.unwrap_or(([0, 0, 0, 0], 0).into())
    }

    /// Whether it has any subscription.
    pub fn is_subscribed(&self) -> bool {
        self.subscription_bytes > 0
    }

    /// The numbers of its channels, patterns and shard channels.
    pub fn count_subscriptions(&self) -> [usize; 3] {
        self.subscriptions.each_ref().map(BTreeSet::len)
    }

    /// Whether the open transaction may write.
    pub fn has_queued_writes(&self) -> bool {
        self.transaction
            .as_ref()
            .is_some_and(|transaction| transaction.writes)
    }

    /// Whether it is between MULTI and EXEC.
    pub fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// Whether the open transaction contains INFO, which needs the server's sections at EXEC.
    pub fn has_queued_info(&self) -> bool {
        self.transaction.as_ref().is_some_and(|it| it.has_info)
    }

    /// Makes the open transaction, if any, fail at EXEC.
    pub fn abort_transaction(&mut self) {
        if let Some(transaction) = &mut self.transaction {
            transaction.is_aborted = true;
        }
    }

    /// Discards the transaction and all watches.
    pub fn discard(&mut self) {
        self.transaction = None;
        self.watched = SizedVec::default();
    }

    /// The heap memory in use.
    pub fn size(&self) -> usize {
        let queued = self.transaction.as_ref().map_or(0, |it| it.requests.bytes);
        let string_bytes =
            self.name.capacity() + self.library.iter().map(Vec::capacity).sum::<usize>();
        string_bytes + queued + self.watched.bytes + self.subscription_bytes
    }

    /// RESET: restores the initial state, except for the id, address and library.
    pub(crate) fn reset(&mut self) {
        *self = Self {
            library: std::mem::take(&mut self.library),
            address: self.address,
            ..Self::new(self.id)
        };
    }

    /// Whether it belongs to a Redis client, and not to an HTTP request.
    pub fn has_connection(&self) -> bool {
        self.address.is_some()
    }
}

//! What a connection is to the engine.

use quorate_resp::{Request, Version};

use crate::engine::Watch;

/// A client's state: one per connection, from its first byte to its last.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// Its number, which no other connection has.
    pub id: u64,
    /// How it wants its replies.
    pub version: Version,
    /// Whether it said the password, or none is needed.
    pub is_known: bool,
    /// Whether it reads from replicas, and so what may be old.
    pub readonly: bool,
    /// What it calls itself.
    pub name: Vec<u8>,
    /// The name and the version of its library.
    pub library: [Vec<u8>; 2],
    /// The database it has selected.
    pub database: u8,
    /// How many replicas have what it wrote before EXEC: a WAIT among what that runs tells it.
    pub replicas: usize,
    pub(crate) transaction: Option<Transaction>,
    pub(crate) watched: Weighed<Watch>,
    pub(crate) replies: Replies,
}

/// What was queued since MULTI.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transaction {
    pub requests: Weighed<Request>,
    /// Whether one of them was refused: then none is run.
    pub is_refused: bool,
}

/// A list that knows what it takes in memory: that is asked after each request.
#[derive(Clone, Debug)]
pub(crate) struct Weighed<T> {
    items: Vec<T>,
    bytes: usize,
}

impl<T> Default for Weighed<T> {
    fn default() -> Self {
        Self {
            items: Vec::new(),
            bytes: 0,
        }
    }
}

impl<T> Weighed<T> {
    /// What the allocator takes for itself, of each.
    const OVERHEAD: usize = 48;

    /// What one takes that holds so many bytes besides itself.
    pub fn weight(bytes: usize) -> usize {
        bytes + size_of::<T>() + Self::OVERHEAD
    }

    /// One more, which holds so many.
    pub fn push(&mut self, bytes: usize, item: T) {
        self.bytes += Self::weight(bytes);
        self.items.push(item);
    }

    /// What all take.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn iter(&self) -> std::slice::Iter<'_, T> {
        self.items.iter()
    }
}

/// What CLIENT REPLY chose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Replies {
    #[default]
    On,
    /// None to the next request.
    SkipNext,
    /// None to this one.
    Skip,
    Off,
}

impl Session {
    /// A connection that has said nothing yet.
    pub fn new(id: u64) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }

    /// Whether CLIENT REPLY keeps the reply to the next request from it.
    pub fn is_silent(&self) -> bool {
        matches!(self.replies, Replies::Skip | Replies::Off)
    }

    /// Whether it is between MULTI and EXEC.
    pub fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// A request was refused: between MULTI and EXEC none of the others is run then.
    pub fn spoil(&mut self) {
        if let Some(transaction) = &mut self.transaction {
            transaction.is_refused = true;
        }
    }

    /// Runs nothing of what was queued since MULTI, and watches nothing any more.
    pub fn discard(&mut self) {
        self.transaction = None;
        self.watched = Weighed::default();
    }

    /// What it holds in memory besides itself.
    pub fn size(&self) -> usize {
        let queued = self.transaction.as_ref().map_or(0, |it| it.requests.bytes);
        let words = self.name.capacity() + self.library.iter().map(Vec::capacity).sum::<usize>();
        words + queued + self.watched.bytes
    }

    /// As it was when it connected, but for its number.
    pub(crate) fn reset(&mut self) {
        *self = Self {
            library: std::mem::take(&mut self.library),
            ..Self::new(self.id)
        };
    }
}

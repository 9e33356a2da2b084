//! The messages that a client gets without a request: pub/sub messages, invalidations and `MONITOR` lines.

use bytes::Bytes;
use quorate_resp::{Reply, Version};

use crate::session::Session;

/// A message for one client. Its bytes are shared with the other recipients.
#[derive(Clone, Debug)]
pub enum Push {
    /// The number of elements of a push, and their encoding.
    Message(usize, Bytes),
    /// The encoded array of the keys that have changed; `None` for all keys.
    Invalidate(Option<Bytes>),
    /// The client that received this one's invalidations has disconnected.
    RedirectBroken(u64),
    /// A line of `MONITOR`.
    Monitor(Bytes),
}

pub(crate) fn encode(write: impl FnOnce(&mut Reply<'_>)) -> Bytes {
    let mut out = Vec::new();
    write(&mut Reply::new(&mut out, Version::Resp2));
    out.into()
}

impl Push {
    pub(crate) fn message(words: &[&[u8]]) -> Self {
        Self::Message(
            words.len(),
            encode(|reply| words.iter().for_each(|word| reply.bulk(word))),
        )
    }

    /// Appends the message in the recipient's protocol. In RESP2 only a subscriber can receive invalidations.
    pub fn write(&self, to: &Session, out: &mut Vec<u8>) {
        let mut reply = Reply::new(out, to.version);
        match self {
            Self::Monitor(line) => reply.out.extend_from_slice(line),
            Self::Message(count, elements) => {
                reply.push(*count);
                reply.out.extend_from_slice(elements);
            }
            Self::RedirectBroken(_) if to.version == Version::Resp2 => {}
            Self::RedirectBroken(id) => {
                reply.push(2);
                reply.bulk(b"tracking-redir-broken");
                reply.integer(*id as i64);
            }
            Self::Invalidate(keys) => {
                let head: &[&[u8]] = match to.version {
                    Version::Resp3 => &[b"invalidate"],
                    Version::Resp2 if to.is_subscribed() => &[b"message", b"__redis__:invalidate"],
                    Version::Resp2 => return,
                };
                reply.push(head.len() + 1);
                head.iter().for_each(|word| reply.bulk(word));
                match keys {
                    Some(keys) => reply.out.extend_from_slice(keys),
                    None => reply.null(),
                }
            }
        }
    }
}

/// A published message that the subscribers on other members must get too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    /// Whether it stays within the shard.
    pub is_sharded: bool,
    pub channel: Bytes,
    pub message: Bytes,
}

/// What the engine has to send, until the caller takes it.
#[derive(Debug, Default)]
pub struct Outbox {
    /// The messages for local clients, with their ids.
    pub pushes: Vec<(u64, Push)>,
    /// The messages for other members.
    pub publications: Vec<Publication>,
    /// Whether a user has lost permissions, so that clients may have to be disconnected.
    pub has_acl_changed: bool,
    /// The length of the shared messages.
    pub(crate) message_bytes: usize,
}

impl Outbox {
    pub(crate) fn bytes(&self) -> usize {
        self.message_bytes
            + self.pushes.len() * size_of::<(u64, Push)>()
            + self.publications.len() * size_of::<Publication>()
    }

    pub(crate) fn broadcast<'a>(
        &mut self,
        clients: impl IntoIterator<Item = &'a u64>,
        push: &Push,
    ) {
        if let Push::Message(_, bytes) | Push::Monitor(bytes) = push {
            self.message_bytes += bytes.len();
        }
        self.pushes
            .extend(clients.into_iter().map(|client| (*client, push.clone())));
    }
}

//! The Pub/Sub subscriptions on this member, and the messages that wait for each subscriber.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_geo_store_core::redis::Publication;
use quorate_resp::glob;
use quorate_server_base::client_memory::{ClientMemory, Reservation, Use};
use tokio::sync::Notify;

#[derive(Clone, Copy)]
pub enum Kind {
    Channel,
    Pattern,
}

/// By client ID.
type Subscribers = HashMap<i64, Arc<Mailbox>>;
/// A message, and the pattern that matched it.
type Delivery = (Arc<Message>, Option<Bytes>);

pub struct Channels {
    /// By [`Kind`] and name.
    subscribers: Mutex<[HashMap<Bytes, Subscribers>; 2]>,
    unread_bytes: Arc<AtomicUsize>,
    memory: ClientMemory,
}

/// A publication that its subscribers share. It counts once, until the last of them has read it.
pub struct Message {
    pub publication: Publication,
    memory: Reservation,
    unread_bytes: Arc<AtomicUsize>,
}

impl Drop for Message {
    fn drop(&mut self) {
        self.unread_bytes.fetch_sub(self.memory.bytes(), Relaxed);
    }
}

#[derive(Default)]
pub struct Mailbox {
    queue: Mutex<Queue>,
    pub changed: Notify,
}

#[derive(Default)]
struct Queue {
    deliveries: VecDeque<Delivery>,
    bytes: usize,
    has_overflowed: bool,
}

/// Messages were dropped, so the connection must close.
pub struct Overflow;

impl Channels {
    pub fn new(memory: ClientMemory) -> Self {
        Self {
            subscribers: Mutex::default(),
            unread_bytes: Arc::default(),
            memory,
        }
    }

    pub fn subscribe(&self, kind: Kind, name: Bytes, client: i64, mailbox: Arc<Mailbox>) {
        let names = &mut lock(&self.subscribers)[kind as usize];
        names.entry(name).or_default().insert(client, mailbox);
    }

    pub fn unsubscribe(&self, kind: Kind, name: &[u8], client: i64) {
        let names = &mut lock(&self.subscribers)[kind as usize];
        let subscribers = names.get_mut(name).expect("the client has subscribed");
        subscribers.remove(&client);
        if subscribers.is_empty() {
            names.remove(name);
        }
    }

    /// The number of channels or patterns with a subscriber.
    pub fn count(&self, kind: Kind) -> usize {
        lock(&self.subscribers)[kind as usize].len()
    }

    pub fn count_subscribers(&self, channel: &[u8]) -> usize {
        let [channels, patterns] = &*lock(&self.subscribers);
        matches(channels, patterns, channel)
            .map(|(it, _)| it.len())
            .sum()
    }

    pub fn deliver(&self, publication: &Publication) {
        let mut receivers = Vec::new();
        // The lock is held while the mailboxes fill, so that no message follows an `UNSUBSCRIBE`.
        let [channels, patterns] = &*lock(&self.subscribers);
        for (subscribers, pattern) in matches(channels, patterns, &publication.channel) {
            receivers.extend(subscribers.values().map(|mailbox| (mailbox, pattern)));
        }
        let bytes = size_of::<Message>()
            + publication.channel.len()
            + publication.payload.len()
            + receivers.len() * size_of::<Delivery>();
        self.unread_bytes.fetch_add(bytes, Relaxed);
        let message = Arc::new(Message {
            publication: publication.clone(),
            memory: self.memory.charge(Use::Reply, bytes),
            unread_bytes: Arc::clone(&self.unread_bytes),
        });
        for (mailbox, pattern) in receivers {
            mailbox.push((Arc::clone(&message), pattern.cloned()));
        }
        drop(message);
        if self.is_over_limit() {
            let subscribers = channels.values().chain(patterns.values());
            self.drop_slowest(subscribers.flat_map(HashMap::values).collect());
        }
    }

    /// Unread messages may take half of the memory for replies. While that is full, they get an
    /// eighth, so that small replies have room.
    fn is_over_limit(&self) -> bool {
        let part = if self.memory.has_room(Use::Reply) {
            2
        } else {
            8
        };
        self.unread_bytes.load(Relaxed) > self.memory.limit(Use::Reply) / part
    }

    fn drop_slowest(&self, mut mailboxes: Vec<&Arc<Mailbox>>) {
        mailboxes.sort_by_cached_key(|it| Reverse(lock(&it.queue).bytes));
        for mailbox in mailboxes.into_iter().take_while(|_| self.is_over_limit()) {
            mailbox.overflow();
        }
    }
}

/// The subscribers of a channel, with the pattern by which they match it.
fn matches<'a>(
    channels: &'a HashMap<Bytes, Subscribers>,
    patterns: &'a HashMap<Bytes, Subscribers>,
    channel: &'a [u8],
) -> impl Iterator<Item = (&'a Subscribers, Option<&'a Bytes>)> {
    let patterns = patterns
        .iter()
        .filter(move |(it, _)| glob::matches(it, channel));
    let direct = channels.get(channel).map(|it| (it, None));
    direct
        .into_iter()
        .chain(patterns.map(|(pattern, it)| (it, Some(pattern))))
}

impl Mailbox {
    fn push(&self, delivery: Delivery) {
        let mut queue = lock(&self.queue);
        if !queue.has_overflowed {
            queue.bytes += delivery.0.memory.bytes();
            queue.deliveries.push_back(delivery);
            self.changed.notify_one();
        }
    }

    /// Drops the unread messages, if there are any.
    fn overflow(&self) {
        let mut queue = lock(&self.queue);
        if queue.bytes > 0 {
            *queue = Queue {
                has_overflowed: true,
                ..Queue::default()
            };
            self.changed.notify_one();
        }
    }

    /// The size of the next message as a reply, or 0 if there is none.
    pub fn next_bytes(&self) -> usize {
        lock(&self.queue).deliveries.front().map_or(0, reply_bytes)
    }

    /// The next message, unless its reply would exceed `max_bytes`.
    pub fn pop(&self, max_bytes: usize) -> Result<Option<Delivery>, Overflow> {
        let mut queue = lock(&self.queue);
        if queue.has_overflowed {
            return Err(Overflow);
        }
        let fits = |it: &mut Delivery| reply_bytes(it) <= max_bytes;
        let delivery = queue.deliveries.pop_front_if(fits);
        Ok(delivery.inspect(|it| queue.bytes -= it.0.memory.bytes()))
    }
}

fn reply_bytes((message, pattern): &Delivery) -> usize {
    const FRAMING_BYTES: usize = 64;
    let Publication { channel, payload } = &message.publication;
    FRAMING_BYTES + pattern.as_ref().map_or(0, Bytes::len) + channel.len() + payload.len()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use quorate_server_base::client_memory::Limits;

    use super::*;

    const MAX_UNREAD_BYTES: usize = 32 << 20;

    fn channels() -> Channels {
        Channels::new(ClientMemory::new(Limits {
            connections: 0,
            requests: 0,
            replies: 2 * MAX_UNREAD_BYTES,
        }))
    }

    fn subscribe(channels: &Channels, channel: &str, client: i64) -> Arc<Mailbox> {
        let mailbox = Arc::<Mailbox>::default();
        let name = Bytes::copy_from_slice(channel.as_bytes());
        channels.subscribe(Kind::Channel, name, client, Arc::clone(&mailbox));
        mailbox
    }

    fn publish(channels: &Channels, channel: &str) {
        channels.deliver(&Publication {
            channel: Bytes::copy_from_slice(channel.as_bytes()),
            payload: vec![0; 500_000].into(),
        });
    }

    #[test]
    fn stalled_subscribers_share_one_limit_and_a_reading_one_stays() {
        let channels = channels();
        let stalled: Vec<_> = (0..40)
            .map(|it| subscribe(&channels, &it.to_string(), it))
            .collect();
        let reading = subscribe(&channels, "read", 40);
        for _ in 0..50 {
            (0..40).for_each(|it| publish(&channels, &it.to_string()));
            publish(&channels, "read");
            assert!(matches!(reading.pop(usize::MAX), Ok(Some(_))));
            let unread = channels.memory.used(Use::Reply);
            assert!(unread <= MAX_UNREAD_BYTES, "{unread}");
        }
        assert_eq!(
            stalled
                .iter()
                .filter(|it| it.pop(usize::MAX).is_ok())
                .count(),
            1
        );
    }

    #[test]
    fn a_stalled_subscriber_yields_when_other_replies_fill_the_memory() {
        let channels = channels();
        let stalled = subscribe(&channels, "c", 0);
        let _replies = channels.memory.charge(Use::Reply, MAX_UNREAD_BYTES * 3 / 2);
        for _ in 0..50 {
            publish(&channels, "c");
            assert!(channels.memory.has_room(Use::Reply));
        }
        assert!(stalled.pop(usize::MAX).is_err());
    }

    #[test]
    fn a_message_for_many_subscribers_counts_once() {
        let channels = channels();
        let mailboxes: Vec<_> = (0..1000).map(|it| subscribe(&channels, "c", it)).collect();
        publish(&channels, "c");
        assert!(
            mailboxes
                .iter()
                .all(|it| matches!(it.pop(usize::MAX), Ok(Some(_))))
        );
        assert_eq!(channels.unread_bytes.load(Relaxed), 0);
    }
}

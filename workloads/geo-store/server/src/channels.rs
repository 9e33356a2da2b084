//! The Pub/Sub subscriptions on this member, and the messages that wait for each subscriber.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_geo_store_core::redis::Publication;
use quorate_resp::glob;
use tokio::sync::Notify;

/// A subscriber that is this far behind is disconnected, as in Redis.
const MAX_MAILBOX_BYTES: usize = 32 << 20;

#[derive(Clone, Copy)]
pub enum Kind {
    Channel,
    Pattern,
}

/// By client ID.
type Subscribers = HashMap<i64, Arc<Mailbox>>;
/// A message, and the pattern that matched it.
type Delivery = (Publication, Option<Bytes>);

/// The subscribers by [`Kind`] and name.
#[derive(Default)]
pub struct Channels(Mutex<[HashMap<Bytes, Subscribers>; 2]>);

#[derive(Default)]
pub struct Mailbox {
    queue: Mutex<Queue>,
    pub changed: Notify,
}

#[derive(Default)]
struct Queue {
    deliveries: VecDeque<Delivery>,
    /// It stays above the limit after an overflow.
    bytes: usize,
}

/// Messages were dropped, so the connection must close.
pub struct Overflow;

impl Channels {
    pub fn subscribe(&self, kind: Kind, name: Bytes, client: i64, mailbox: Arc<Mailbox>) {
        let names = &mut lock(&self.0)[kind as usize];
        names.entry(name).or_default().insert(client, mailbox);
    }

    pub fn unsubscribe(&self, kind: Kind, name: &[u8], client: i64) {
        let names = &mut lock(&self.0)[kind as usize];
        let subscribers = names.get_mut(name).expect("the client has subscribed");
        subscribers.remove(&client);
        if subscribers.is_empty() {
            names.remove(name);
        }
    }

    /// The number of channels or patterns with a subscriber.
    pub fn count(&self, kind: Kind) -> usize {
        lock(&self.0)[kind as usize].len()
    }

    pub fn count_subscribers(&self, channel: &[u8]) -> usize {
        let mut count = 0;
        self.for_each_match(channel, |subscribers, _| count += subscribers.len());
        count
    }

    pub fn deliver(&self, publication: &Publication) {
        self.for_each_match(&publication.channel, |subscribers, pattern| {
            for mailbox in subscribers.values() {
                mailbox.push((publication.clone(), pattern.cloned()));
            }
        });
    }

    fn for_each_match(&self, channel: &[u8], mut visit: impl FnMut(&Subscribers, Option<&Bytes>)) {
        let [channels, patterns] = &*lock(&self.0);
        if let Some(subscribers) = channels.get(channel) {
            visit(subscribers, None);
        }
        for (pattern, subscribers) in patterns {
            if glob::matches(pattern, channel) {
                visit(subscribers, Some(pattern));
            }
        }
    }
}

impl Mailbox {
    fn push(&self, delivery: Delivery) {
        let mut queue = lock(&self.queue);
        queue.bytes += size(&delivery);
        if queue.bytes > MAX_MAILBOX_BYTES {
            queue.deliveries = VecDeque::new();
        } else {
            queue.deliveries.push_back(delivery);
        }
        self.changed.notify_one();
    }

    pub fn pop(&self) -> Result<Option<Delivery>, Overflow> {
        let mut queue = lock(&self.queue);
        if queue.bytes > MAX_MAILBOX_BYTES {
            return Err(Overflow);
        }
        let delivery = queue.deliveries.pop_front();
        Ok(delivery.inspect(|it| queue.bytes -= size(it)))
    }
}

fn size((message, _): &Delivery) -> usize {
    size_of::<Delivery>() + message.channel.len() + message.payload.len()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

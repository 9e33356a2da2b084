//! The outboxes that a worker holds for one destination.

use std::collections::BTreeMap;

use quorate_kafka_client::{Client, Error, Producer, RetryTask};

use super::outbox::Outbox;
use super::publish;
use crate::connectors::snapshot::Destination;
use crate::connectors::status::Halt;

pub(super) struct Writer {
    pub destination: Destination,
    /// By shard.
    pub outboxes: BTreeMap<u32, Outbox>,
    pub client: Client,
    /// At-least-once output of all shards shares one producer, and so its requests.
    producer: Option<Producer>,
    task: RetryTask<Producer>,
}

impl Writer {
    pub fn new(destination: Destination, client: Client) -> Self {
        Self {
            destination,
            outboxes: BTreeMap::new(),
            client,
            producer: None,
            task: RetryTask::default(),
        }
    }

    pub fn remove(&mut self, shard: u32) {
        // A retry must not overwrite what the next owner writes for the same key.
        if self
            .outboxes
            .remove(&shard)
            .is_some_and(|outbox| outbox.sending > 0)
        {
            self.task = RetryTask::default();
        }
    }

    pub fn is_recovered(&self) -> bool {
        self.outboxes.values().all(|it| it.unverified.is_none())
    }

    pub fn error(&self, now: i64) -> Option<&Error> {
        let of_outbox = || {
            self.outboxes
                .values()
                .find_map(|it| it.task.lasting_error(now))
        };
        self.task.lasting_error(now).or_else(of_outbox)
    }

    /// See [`Outbox::poll`] for the arguments.
    pub fn poll(
        &mut self,
        completed: Option<u64>,
        transaction_bytes: usize,
        now: i64,
    ) -> Result<(), Halt> {
        if !self.destination.exactly_once {
            self.poll_at_least_once(now);
            return Ok(());
        }
        let mut outboxes = self.outboxes.iter_mut();
        outboxes.try_for_each(|(shard, outbox)| {
            outbox.poll(
                &self.client,
                &self.destination,
                *shard,
                completed,
                transaction_bytes,
                now,
            )
        })
    }

    fn poll_at_least_once(&mut self, now: i64) {
        loop {
            match self.task.poll(now) {
                Some(Ok(producer)) => {
                    self.task.succeed();
                    self.producer = Some(producer);
                    for outbox in self.outboxes.values_mut() {
                        outbox.remove_first(outbox.sending);
                        outbox.unverified = None;
                    }
                }
                Some(Err(_)) => self.client.invalidate(),
                None if self.task.is_running() => return,
                None => {}
            }
            let mut chunks = Vec::new();
            for outbox in self.outboxes.values_mut() {
                outbox.sending = outbox.chunks.len();
                chunks.extend(outbox.chunks.iter().cloned());
            }
            // An empty write reaches the brokers, so no checkpoint holds output for a wrong address.
            if chunks.is_empty() && self.is_recovered() {
                return;
            }
            let write = publish::at_least_once(self.client.clone(), self.producer.take(), chunks);
            self.task.start(self.client.reactor(), write);
        }
    }
}

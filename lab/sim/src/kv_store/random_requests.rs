//! Requests with every level and option. Their data grows and shrinks, so ranges split and merge.

use bytes::Bytes;
use quorate_kv_store_core::api::{Batch, EventualWrite, Operation, ReadLevel, Request, Scan};
use quorate_kv_store_core::keys::{self, Class};

use super::state::World;
use crate::queue::{Time, ms};

/// How long the data grows, and how long it then shrinks.
const HALF_CYCLE: Time = ms(400);

impl World {
    pub(super) fn random_request(&mut self, at: usize) -> Request {
        let n = self.kind.parameters.replication_factor as u32;
        let allows_strong = self.kind.parameters.has_strong_requests;
        let class = if allows_strong && self.rng.u8(..3) == 0 {
            Class::Strong
        } else {
            Class::Mixed
        };
        let level = match self.rng.u8(..8) {
            0 => ReadLevel::Local,
            1 => ReadLevel::Leader,
            2 | 3 if allows_strong => ReadLevel::Strong,
            _ => ReadLevel::Eventual {
                r: self.rng.u32(1..=n),
            },
        };
        match self.rng.u8(..9) {
            0 | 1 => Request::Get {
                key: self.random_key(class),
                level,
            },
            2 => {
                let mut bounds = [self.random_key(class), self.random_key(Class::Mixed)];
                bounds.sort();
                let scan = Scan {
                    start: bounds[0].clone(),
                    end: keys::prefix_end(&bounds[1]),
                    reverse: self.rng.bool(),
                    max_items: self.rng.u32(1..20),
                    max_bytes: self.rng.u32(1..2000),
                };
                Request::Scan(scan, level)
            }
            3 | 4 if allows_strong => {
                let mut operations: Vec<Operation> = Vec::new();
                for &class in &[class, Class::Strong, Class::Mixed][..self.rng.usize(1..=3)] {
                    let (key, value, expires_at_ms) = self.random_write(at, class);
                    operations.retain(|it| it.key != key);
                    let version = self.kind.model.version(&key);
                    operations.push(match self.rng.u8(..8) {
                        0 => Operation::check(key, version),
                        1 | 2 => Operation::write(key, value, expires_at_ms).when(version),
                        _ => Operation::write(key, value, expires_at_ms),
                    });
                }
                let context = self.kind.oracle.contexts.get(&operations[0].key).copied();
                Request::Batch(Batch {
                    operations,
                    context: context.filter(|_| self.rng.bool()),
                    latch: None,
                })
            }
            5 if allows_strong => Request::GetMany(vec![
                self.random_key(Class::Strong),
                self.random_key(Class::Mixed),
            ]),
            _ => {
                let (key, value, expires_at_ms) = self.random_write(at, Class::Mixed);
                let context = self
                    .kind
                    .oracle
                    .contexts
                    .get(&key)
                    .copied()
                    .filter(|_| self.rng.bool());
                Request::EventualWrite(EventualWrite {
                    key,
                    value,
                    expires_at_ms,
                    w: self.rng.u32(1..=n),
                    context,
                })
            }
        }
    }

    /// Sometimes reads a key back at once, while other replicas still lack the write.
    pub(super) fn read_own_write(&mut self, write: &Request) -> Option<Request> {
        let n = self.kind.parameters.replication_factor as u32;
        let (key, promised) = match write {
            Request::Batch(batch) => (&batch.operations.last()?.key, ReadLevel::Strong),
            Request::EventualWrite(it) => (&it.key, ReadLevel::Eventual { r: n + 1 - it.w }),
            _ => return None,
        };
        let level = match self.rng.u8(..8) {
            0 => ReadLevel::Local,
            1 if self.kind.parameters.has_strong_requests => ReadLevel::Strong,
            1 | 2 => promised,
            _ => return None,
        };
        Some(Request::Get {
            key: key.clone(),
            level,
        })
    }

    fn random_key(&mut self, class: Class) -> Bytes {
        let number = self
            .shape
            .pick(if self.shape.is_large { 24 } else { 6 }, &mut self.rng);
        keys::table_key(class, "data", format!("{number:02}").as_bytes())
    }

    fn random_write(&mut self, at: usize, class: Class) -> (Bytes, Option<Bytes>, Option<u64>) {
        let (key, mut value) = (
            self.random_key(class),
            self.kind.next_token().to_string().into_bytes(),
        );
        let expiry = self.time(at).wall.as_millis() as u64 + self.rng.u64(..300);
        let expires_at_ms = (self.rng.u8(..4) == 0).then_some(expiry);
        // No later write can hide the loss of a key that is written once.
        if self.rng.u8(..6) == 0 {
            return (
                [&key[..], &value[..]].concat().into(),
                Some(value.into()),
                expires_at_ms,
            );
        }
        if !(self.now() / HALF_CYCLE).is_multiple_of(2) {
            return (key, None, None);
        }
        value.resize(self.rng.usize(10..500), b'.');
        (key, Some(value.into()), expires_at_ms)
    }
}

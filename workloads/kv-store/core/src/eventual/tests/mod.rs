//! Scenarios that test each mechanism with the others turned off.

mod cluster;
mod folding;
mod requests;

use std::time::Duration;

use bytes::Bytes;

use self::cluster::Cluster;
use super::EventualConfig;
use crate::api::{Error, EventualWrite, ReadLevel, Request, Response, Stamp};
use crate::keys::{self, Class};

const NEVER: Duration = Duration::from_secs(100_000);

/// No hints, no anti-entropy and no background folds, and one write per page.
fn without_repair() -> EventualConfig {
    EventualConfig {
        hint_lifetime: Duration::ZERO,
        fold_interval: NEVER,
        batch_bytes: 1,
        ..EventualConfig::default()
    }
}

fn key(name: &str) -> Bytes {
    keys::table_key(Class::Mixed, "t", name.as_bytes())
}

fn put(name: &str, value: &str, w: u32) -> EventualWrite {
    EventualWrite {
        value: Some(value.to_owned().into()),
        ..delete(name, w)
    }
}

fn delete(name: &str, w: u32) -> EventualWrite {
    EventualWrite {
        key: key(name),
        value: None,
        expires_at_ms: None,
        w,
        context: None,
    }
}

impl Cluster {
    fn write(&mut self, at: usize, write: EventualWrite) -> Result<Stamp, Error> {
        match self.request(at, Request::EventualWrite(write))? {
            Response::Accepted(stamp) => Ok(stamp),
            other => panic!("unexpected {other:?}"),
        }
    }

    fn read(&mut self, at: usize, key: Bytes, level: ReadLevel) -> (Option<Bytes>, Stamp) {
        match self.request(at, Request::Get { key, level }) {
            Ok(Response::Item { item, context, .. }) => (item.map(|item| item.value), context),
            other => panic!("unexpected {other:?}"),
        }
    }

    fn get(&mut self, at: usize, name: &str, r: u32) -> Option<Bytes> {
        self.read(at, key(name), ReadLevel::Eventual { r }).0
    }
}

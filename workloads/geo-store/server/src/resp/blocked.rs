//! A blocking pop that has found nothing. It is repeated when one of its keys exists.
//!
//! Waiting only reads, and no replica knows of it. So a client can leave, and the first replica can
//! change, without the loss of an element.

use std::time::Duration;

use futures::future::{FutureExt, select_all};
use futures::stream::{self, BoxStream, StreamExt};
use quorate_geo_store_core::api::{ReadLevel, Request, WriteLevel};
use quorate_geo_store_core::redis::{Pipeline, Replies, Spec, blocking_timeout, database};
use quorate_resp::Args;
use quorate_resp::frame::Frame;
use tokio::time::{sleep, timeout};

use super::client::{Client, Result};
use super::stats::Counted;
use crate::handle::{Handle, Protocol, Watch};

/// Each key costs a read per poll.
const MAX_KEYS: usize = 1024;
/// A member that is not a replica of a key must poll it. The pause doubles up to that of [`Watch`].
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(4);

pub struct Blocked {
    pop: Pipeline,
    /// Yields when an attempt may succeed, and ends at the timeout.
    chances: BoxStream<'static, ()>,
    state: State,
    _counted: Counted,
}

enum State {
    Waiting,
    Due,
    TimedOut,
}

impl Blocked {
    /// Runs a blocking pop, and returns it if it has no reply yet.
    pub async fn start(
        client: &mut Client,
        args: Args<'_>,
        max_keys: usize,
        output: &mut Vec<u8>,
    ) -> Result<Option<Self>> {
        let mut pop = client.pipeline();
        pop.push(Spec::lookup(args)?, args);
        let limit = blocking_timeout(args)?;
        let key_count = max_keys.min(args.len() - 2);
        if key_count > MAX_KEYS {
            return Err(format!("ERR a command may block on at most {MAX_KEYS} keys").into());
        }
        if attempt(client, &pop, output).await {
            return Ok(None);
        }
        let keys = args.from(1).iter().take(key_count);
        let keys = keys.map(|key| database::stored_key(client.database, key).into_owned());
        let deadline = sleep(if limit.is_zero() {
            Duration::MAX
        } else {
            limit
        });
        Ok(Some(Self {
            pop,
            chances: chances(client, keys.collect()).take_until(deadline).boxed(),
            state: State::Waiting,
            _counted: client.resources.stats.blocked.enter(),
        }))
    }

    /// Waits until [`Self::resume`] has work. It is cancel-safe.
    pub async fn wait(&mut self) {
        self.state = match self.chances.next().await {
            Some(()) => State::Due,
            None => State::TimedOut,
        };
    }

    /// Returns whether the command has replied.
    pub async fn resume(&mut self, client: &mut Client, output: &mut Vec<u8>) -> bool {
        match std::mem::replace(&mut self.state, State::Waiting) {
            State::Waiting => false,
            State::Due => attempt(client, &self.pop, output).await,
            State::TimedOut => {
                client.connection.reply(output).null_array();
                true
            }
        }
    }
}

/// Runs the pop, and returns whether it has written an element or an error.
async fn attempt(client: &mut Client, pop: &Pipeline, output: &mut Vec<u8>) -> bool {
    let start = output.len();
    client.run(vec![pop.clone()], output).await;
    if Frame::new(&output[start..]).is_null() {
        output.truncate(start);
    }
    output.len() > start
}

fn chances(client: &Client, keys: Vec<Vec<u8>>) -> BoxStream<'static, ()> {
    let handle = client.handle.clone();
    let turn = client.resources.turns.of(&keys).lock_owned();
    let chances = turn.map(move |turn| {
        let probe = Probe {
            watches: keys.iter().map(|key| handle.watch(key)).collect(),
            handle,
            keys,
            pause: Duration::ZERO,
        };
        stream::unfold((probe, turn), |(mut probe, turn)| async move {
            probe.wait().await;
            Some(((), (probe, turn)))
        })
    });
    chances.flatten_stream().boxed()
}

struct Probe {
    handle: Handle,
    keys: Vec<Vec<u8>>,
    watches: Vec<Watch>,
    pause: Duration,
}

impl Probe {
    /// Returns when a key exists, or cannot be read. The pop then reports the error.
    async fn wait(&mut self) {
        loop {
            if !self.pause.is_zero() {
                let changes = select_all(self.watches.iter_mut().map(|it| it.changed().boxed()));
                _ = timeout(self.pause, changes).await;
            }
            self.pause = if self.handle.status().is_fully_replicated {
                Duration::MAX
            } else {
                self.pause.saturating_mul(2).max(FIRST_POLL_INTERVAL)
            };
            let requests = self.keys.iter().map(|key| exists(key)).collect();
            let results = self.handle.submit(Protocol::Resp, requests, 0).await;
            let mut replies = results.into_iter().map(|it| Replies::of(it?.outcomes));
            if !replies.all(|it| it.is_ok_and(|it| it.output == b":0\r\n")) {
                return;
            }
        }
    }
}

fn exists(key: &[u8]) -> Request {
    Request {
        command: Pipeline::default().with(&[b"exists", key]).into(),
        write: WriteLevel::One,
        read: ReadLevel::One,
        session: None,
        reply_room: None,
    }
}

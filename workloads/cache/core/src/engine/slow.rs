//! The slow log behind `SLOWLOG`.

use std::collections::VecDeque;
use std::net::SocketAddr;

use quorate_resp::{Args, Reply};

use super::Config;
use crate::{Millis, Session};

/// Limits on the arguments stored per entry.
const WORDS: usize = 32;
const BYTES: usize = 128;
/// A hard cap on `slowlog-max-len`, because the log is not counted in the memory budget.
const MOST: i64 = 1024;

#[derive(Clone, Debug)]
struct Slow {
    number: u64,
    at: Millis,
    micros: u64,
    words: Vec<Vec<u8>>,
    from: SocketAddr,
    client: Vec<u8>,
}

/// The most recent slow requests.
#[derive(Clone, Debug)]
pub(crate) struct SlowLog {
    kept: VecDeque<Slow>,
    noted: u64,
    /// `slowlog-log-slower-than`.
    least: u64,
    most: usize,
}

impl SlowLog {
    pub fn new(config: &Config) -> Self {
        let mut log = Self {
            kept: VecDeque::new(),
            noted: 0,
            least: 0,
            most: 0,
        };
        log.heed(config);
        log
    }

    /// Applies the current CONFIG values.
    pub fn heed(&mut self, config: &Config) {
        // A negative threshold disables the log.
        let least = config.number("slowlog-log-slower-than");
        self.least = least.try_into().unwrap_or(u64::MAX);
        self.most = config.number("slowlog-max-len").clamp(0, MOST) as usize;
        self.kept.truncate(self.most);
    }

    /// Whether a duration reaches the threshold.
    pub fn is_slow(&self, micros: u64) -> bool {
        micros >= self.least
    }

    pub fn note(
        &mut self,
        session: &Session,
        args: Args<'_>,
        micros: u64,
        at: Millis,
        from: SocketAddr,
    ) {
        let mut words: Vec<_> = args.iter().take(WORDS).map(shorten).collect();
        if args.len() > WORDS {
            words[WORDS - 1] =
                format!("... ({} more arguments)", args.len() - WORDS + 1).into_bytes();
        }
        self.kept.push_front(Slow {
            number: self.noted,
            at,
            micros,
            words,
            from,
            client: shorten(&session.name),
        });
        self.noted += 1;
        self.kept.truncate(self.most);
    }

    pub fn len(&self) -> usize {
        self.kept.len()
    }

    pub fn clear(&mut self) {
        self.kept.clear();
    }

    /// Writes up to `count` entries, newest first.
    pub fn tell(&self, count: usize, reply: &mut Reply<'_>) {
        reply.array(count.min(self.kept.len()));
        for slow in self.kept.iter().take(count) {
            reply.array(6);
            reply.integer(slow.number as i64);
            reply.integer((slow.at / 1000) as i64);
            reply.integer(slow.micros as i64);
            reply.array(slow.words.len());
            slow.words.iter().for_each(|word| reply.bulk(word));
            reply.bulk(slow.from.to_string().as_bytes());
            reply.bulk(&slow.client);
        }
    }
}

fn shorten(word: &[u8]) -> Vec<u8> {
    match word.len().checked_sub(BYTES) {
        Some(more @ 1..) => [
            &word[..BYTES],
            format!("... ({more} more bytes)").as_bytes(),
        ]
        .concat(),
        _ => word.to_vec(),
    }
}

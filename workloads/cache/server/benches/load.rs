//! A closed-loop or open-loop load generator for Redis and memcached servers. `cargo xtask bench cache` runs it and reads its
//! output. It lives here because xtask is built without optimisation.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use fastrand::Rng;
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::{LocalSet, spawn_local, yield_now};

#[derive(Debug, Parser)]
struct Load {
    /// HOST:PORT of the server
    address: SocketAddr,
    #[arg(long, value_enum, default_value_t = Protocol::Redis)]
    protocol: Protocol,
    #[arg(long, value_enum, default_value_t = LoadKind::Get)]
    what: LoadKind,
    /// Number of connections, each with --pipeline requests in flight
    #[arg(long, default_value_t = 50)]
    clients: usize,
    #[arg(long, default_value_t = 1)]
    pipeline: usize,
    /// Value size in bytes
    #[arg(long, default_value_t = 64)]
    bytes: usize,
    #[arg(long, default_value_t = 100_000)]
    keys: usize,
    /// Zipf exponent of key popularity; 0 for uniform
    #[arg(long, default_value_t = 0.0)]
    skew: f64,
    #[arg(long, default_value_t = 3.0)]
    seconds: f64,
    /// Open-loop requests per second over all connections; 0 for a closed loop
    #[arg(long, default_value_t = 0.0)]
    rate: f64,
    /// Passed by `cargo bench`
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Protocol {
    Redis,
    Memcached,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum LoadKind {
    /// Set every key once, ignoring --seconds.
    Fill,
    Set,
    Get,
    /// Cache-aside: get, and set on a miss.
    Aside,
    /// Prepend the key's name to one of 1000 lists.
    Lpush,
    /// Add the key's name to one of 1000 sets.
    Sadd,
    /// Give the key's name a random score in one of 1000 sorted sets.
    Zadd,
    /// Run `SCRIPT` on the key.
    Evalsha,
}

/// The usual release of a lock, which here belongs to another client.
const SCRIPT: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

fn encode_command(to: &mut Vec<u8>, words: &[&str]) -> io::Result<()> {
    write!(to, "*{}\r\n", words.len())?;
    words
        .iter()
        .try_for_each(|word| write!(to, "${}\r\n{word}\r\n", word.len()))
}

/// Loads `SCRIPT`, and returns its SHA-1.
async fn load_script(stream: &mut TcpStream) -> io::Result<String> {
    let (mut request, mut reply) = (Vec::new(), [0; 47]);
    encode_command(&mut request, &["SCRIPT", "LOAD", SCRIPT])?;
    stream.write_all(&request).await?;
    stream.read_exact(&mut reply).await?;
    Ok(String::from_utf8_lossy(&reply[5..45]).into_owned())
}

fn main() -> io::Result<()> {
    // `cargo bench` runs each bench, and has no server for this one.
    if std::env::args().skip(1).all(|word| word == "--bench") {
        return Ok(());
    }
    let load = Rc::new(Load::parse());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    LocalSet::new().block_on(&runtime, run(load))
}

async fn run(load: Rc<Load>) -> io::Result<()> {
    let keys = Rc::new(Keys::new(load.keys, load.skew));
    let mut connections = Vec::new();
    for number in 0..load.clients {
        let stream = TcpStream::connect(load.address).await?;
        stream.set_nodelay(true)?;
        connections.push(Client {
            load: Rc::clone(&load),
            keys: Rc::clone(&keys),
            number,
            stream,
            // With a fixed seed, a round would request the keys that the previous one has just cached.
            rng: Rng::new(),
            // A saturating record does not resize the histogram, so size it for one hour.
            micros: Histogram::new_with_max(3_600_000_000, 3).map_err(io::Error::other)?,
            missed: VecDeque::new(),
            counts: Counts::default(),
        });
    }
    let start = Instant::now();
    let clients = connections.into_iter();
    let clients: Vec<_> = clients.map(|one| spawn_local(one.run(start))).collect();
    let mut micros = Histogram::<u64>::new(3).map_err(io::Error::other)?;
    let mut all = Counts::default();
    for client in clients {
        let (own, counts) = client.await??;
        micros.add(own).map_err(io::Error::other)?;
        all.requests += counts.requests;
        all.gets += counts.gets;
        all.hits += counts.hits;
    }
    let summary = json!({
        "requests": all.requests,
        "perSecond": all.requests as f64 / start.elapsed().as_secs_f64(),
        "p50": micros.value_at_quantile(0.5),
        "p99": micros.value_at_quantile(0.99),
        "p999": micros.value_at_quantile(0.999),
        "hits": all.hits as f64 / all.gets.max(1) as f64,
    });
    writeln!(io::stdout(), "{summary}")
}

/// The key distribution.
struct Keys {
    count: usize,
    /// The cumulative probability of each key; empty for a uniform distribution.
    cdf: Vec<f64>,
}

impl Keys {
    fn new(count: usize, skew: f64) -> Self {
        let mut shares = Vec::new();
        if skew > 0.0 {
            let weights = (1..=count).map(|rank| (rank as f64).powf(-skew));
            let sums = weights.scan(0.0, |sum, weight| {
                *sum += weight;
                Some(*sum)
            });
            shares = sums.collect();
            let sum = shares.last().copied().unwrap_or(1.0);
            shares.iter_mut().for_each(|share| *share /= sum);
        }
        Self { count, cdf: shares }
    }

    fn next(&self, rng: &mut Rng) -> usize {
        if self.cdf.is_empty() {
            return rng.usize(..self.count);
        }
        let chance = rng.f64();
        self.cdf.partition_point(|share| *share < chance)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    requests: u64,
    gets: u64,
    hits: u64,
}

struct Client {
    load: Rc<Load>,
    keys: Rc<Keys>,
    number: usize,
    stream: TcpStream,
    rng: Rng,
    micros: Histogram<u64>,
    /// Keys that are to be set.
    missed: VecDeque<usize>,
    counts: Counts,
}

impl Client {
    async fn run(mut self, start: Instant) -> io::Result<(Histogram<u64>, Counts)> {
        let load = Rc::clone(&self.load);
        let end = start + Duration::from_secs_f64(load.seconds);
        let value = vec![b'v'; load.bytes];
        let mut own = (self.number..load.keys).step_by(load.clients);
        let (mut request, mut sent) = (Vec::new(), Vec::new());
        let mut reply = Vec::with_capacity(1 << 16);
        let sha = match load.what {
            LoadKind::Evalsha => load_script(&mut self.stream).await?,
            _ => String::new(),
        };
        for turn in 0u64.. {
            let mut from = Instant::now();
            if load.rate > 0.0 {
                // Measure from the scheduled send time, to avoid coordinated omission.
                let before = turn * load.clients as u64 + self.number as u64;
                let due = before as f64 * load.pipeline as f64 / load.rate;
                from = start + Duration::from_secs_f64(due);
                // A timer would be a millisecond late.
                while Instant::now() < from {
                    yield_now().await;
                }
            }
            if from >= end && load.what != LoadKind::Fill {
                break;
            }
            request.clear();
            sent.clear();
            for _ in 0..load.pipeline {
                let (key, is_get) = match load.what {
                    LoadKind::Fill => match own.next() {
                        Some(key) => (key, false),
                        None => break,
                    },
                    LoadKind::Lpush | LoadKind::Sadd | LoadKind::Zadd | LoadKind::Evalsha => {
                        self.encode_other(&mut request, &sha)?;
                        sent.push((0, false));
                        continue;
                    }
                    LoadKind::Set => (self.keys.next(&mut self.rng), false),
                    LoadKind::Get => (self.keys.next(&mut self.rng), true),
                    LoadKind::Aside => match self.missed.pop_front() {
                        Some(key) => (key, false),
                        None => (self.keys.next(&mut self.rng), true),
                    },
                };
                load.protocol
                    .encode_request(&mut request, key, (!is_get).then_some(&value))?;
                sent.push((key, is_get));
            }
            if sent.is_empty() {
                break;
            }
            self.stream.write_all(&request).await?;
            self.read_replies(&mut reply, &sent).await?;
            self.micros
                .saturating_record_n(from.elapsed().as_micros() as u64, sent.len() as u64);
        }
        Ok((self.micros, self.counts))
    }

    /// Encodes a request that memcached does not have.
    fn encode_other(&mut self, to: &mut Vec<u8>, sha: &str) -> io::Result<()> {
        let number = self.keys.next(&mut self.rng);
        let (key, collection) = (
            format!("key:{number:012}"),
            format!("collection:{}", number % 1000),
        );
        match self.load.what {
            LoadKind::Lpush => encode_command(to, &["LPUSH", &collection, &key]),
            LoadKind::Sadd => encode_command(to, &["SADD", &collection, &key]),
            LoadKind::Zadd => encode_command(
                to,
                &["ZADD", &collection, &self.rng.u32(..).to_string(), &key],
            ),
            _ => encode_command(to, &["EVALSHA", sha, "1", &key, "token"]),
        }
    }

    async fn read_replies(
        &mut self,
        reply: &mut Vec<u8>,
        sent: &[(usize, bool)],
    ) -> io::Result<()> {
        let mut at = 0;
        for (key, is_get) in sent {
            let found = loop {
                match self.load.protocol.parse_reply(&reply[at..], *is_get)? {
                    Some((length, found)) => {
                        at += length;
                        break found;
                    }
                    None if self.stream.read_buf(reply).await? == 0 => {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                    None => {}
                }
            };
            self.counts.requests += 1;
            self.counts.gets += u64::from(*is_get);
            self.counts.hits += u64::from(*is_get && found);
            if *is_get && !found && self.load.what == LoadKind::Aside {
                self.missed.push_back(*key);
            }
        }
        reply.clear();
        Ok(())
    }
}

impl Protocol {
    /// Encodes a get, or a set if there is a value.
    fn encode_request(
        self,
        to: &mut Vec<u8>,
        key: usize,
        value: Option<&Vec<u8>>,
    ) -> io::Result<()> {
        match (self, value) {
            (Self::Redis, None) => write!(to, "*2\r\n$3\r\nGET\r\n$16\r\nkey:{key:012}\r\n")?,
            (Self::Redis, Some(value)) => {
                let length = value.len();
                write!(
                    to,
                    "*3\r\n$3\r\nSET\r\n$16\r\nkey:{key:012}\r\n${length}\r\n"
                )?;
            }
            (Self::Memcached, None) => write!(to, "get key:{key:012}\r\n")?,
            (Self::Memcached, Some(value)) => {
                write!(to, "set key:{key:012} 0 0 {}\r\n", value.len())?;
            }
        }
        if let Some(value) = value {
            to.extend_from_slice(value);
            to.extend_from_slice(b"\r\n");
        }
        Ok(())
    }

    /// The length of the next reply and whether it is a hit; `None` if it is incomplete.
    fn parse_reply(self, bytes: &[u8], is_get: bool) -> io::Result<Option<(usize, bool)>> {
        let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
            return Ok(None);
        };
        let line = bytes[..end].trim_ascii_end();
        let unexpected = || io::Error::other(format!("answered: {}", line.escape_ascii()));
        let (length, rest) = match (self, line) {
            (Self::Redis, b"+OK" | [b':', ..]) | (Self::Memcached, b"STORED") if !is_get => {
                return Ok(Some((end + 1, true)));
            }
            // A full memcached sometimes replies this. The key is a miss later.
            (Self::Memcached, b"SERVER_ERROR out of memory storing object") => {
                return Ok(Some((end + 1, true)));
            }
            (Self::Redis, b"$-1") | (Self::Memcached, b"END") => return Ok(Some((end + 1, false))),
            (Self::Redis, [b'$', length @ ..]) => (length, 2),
            // The value is followed by CRLF and an END line.
            (Self::Memcached, [b'V', b'A', ..]) => (
                line.rsplit(|byte| *byte == b' ').next().unwrap_or_default(),
                7,
            ),
            _ => return Err(unexpected()),
        };
        let length = std::str::from_utf8(length)
            .ok()
            .and_then(|text| text.parse::<usize>().ok());
        let whole = end + 1 + length.ok_or_else(unexpected)? + rest;
        Ok((bytes.len() >= whole).then_some((whole, true)))
    }
}

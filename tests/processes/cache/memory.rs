//! Tests that a Cache member stays within its memory limit, with one member for each adversarial load pattern.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use quorate_testkit::is_soak;
use serde_json::json;

use super::{Cache, DEADLINE, KIND, volatile};
use crate::test_lock::lock_machine;

/// A small budget is the hard case: the program is a large part of it, and the 10 % margin is small.
const MEGABYTES: u64 = 64;
/// A member may exceed its budget by 10 %.
const MAX_PERCENT: u64 = 110;
/// The bytes written, and the connections opened, per round.
const ROUND: usize = 8 << 20;
const CONNECTIONS: usize = 500;
/// Enough rounds to write more than the budget.
const ROUNDS: usize = 14;
/// The duration in a soak run.
const SOAK_DURATION: Duration = Duration::from_mins(30);
/// The size of a pipelined batch, unless one value is larger.
const BATCH: usize = 256 << 10;

/// One round of a load pattern.
type Round = fn(address: &str, number: usize, rng: &mut Rng) -> Result<()>;

const LOADS: [(&str, Round); 7] = [
    (
        "values that grow from 64 B to 4 KiB",
        |address, number, _| {
            // Memory allocated for small values must be reused for large ones, and the reverse.
            let size = 64 << (number / 2 % 7);
            Client::open(address)?.set(std::iter::repeat_n(size, ROUND / (size + 64)))
        },
    ),
    ("sizes by Zipf", |address, _, rng| {
        let sizes = std::iter::from_fn(|| Some((64.0 / rng.f64().max(1e-9)).min(1e6) as usize));
        Client::open(address)?.set(sizes.take(ROUND / 1024))
    }),
    ("bursts of 1 MiB", |address, _, _| {
        std::thread::scope(|scope| {
            let burst = || Client::open(address)?.set([1 << 20; 2]);
            let bursts: Vec<_> = (0..32).map(|_| scope.spawn(burst)).collect();
            // The member closes connections when too much is buffered, to stay within its budget.
            let served = bursts
                .into_iter()
                .filter_map(|burst| burst.join().ok()?.ok());
            ensure!(served.count() > 0, "not one of a burst was served");
            Ok(())
        })?;
        Client::open(address)?.set([64; 10_000])
    }),
    ("connections that come and go", |address, _, _| {
        let clients = (0..CONNECTIONS).map(|_| Client::open(address));
        let mut clients = clients.collect::<Result<Vec<_>>>()?;
        for client in &mut clients {
            client.set([1024; 8])?;
            // The reply is never read.
            client.0.get_mut().write_all(b"GET 1\r\n")?;
        }
        Ok(())
    }),
    ("long replies", |address, _, _| {
        let mut client = Client::open(address)?;
        client.set([1024; ROUND / 1024])?;
        ensure!(client.call("SETRANGE a 99999 v")? == ":100000");
        // Keep the key hot, so that it is not evicted.
        client.call("TOUCH a a a")?;
        client.call(&format!("MGET{}", " a".repeat(150)))?;
        let length = 150 * ("$100000\r\n\r\n".len() as u64 + 100_000);
        let read = std::io::copy(&mut client.0.take(length), &mut std::io::sink())?;
        ensure!(read == length);
        Ok(())
    }),
    ("bodies of HTTP", |address, _, _| {
        Client::open(address)?.set([1024; ROUND / 1024])?;
        let mut client = Client::open(&address.replace(":6379", ":7070"))?;
        let length = 6 << 20;
        let head = format!("PUT /cache/a HTTP/1.1\r\nHost: {address}\r\nContent-Length: {length}");
        write!(client.0.get_mut(), "{head}\r\n\r\n{}", "v".repeat(length))?;
        let answer = client.line()?;
        ensure!(answer.contains(" 204 "), "{answer}");
        Ok(())
    }),
    ("heads of HTTP that never end", |address, _, _| {
        Client::open(address)?.set([1024; ROUND / 1024])?;
        let head = format!("GET /cache/a HTTP/1.1\r\nLong: {}", "v".repeat(100_000));
        let clients =
            (0..CONNECTIONS / 2).map(|_| Client::open(&address.replace(":6379", ":7070")));
        for client in &mut clients.collect::<Result<Vec<_>>>()? {
            // The member may close the connection before the headers are complete.
            let _ = client.0.get_mut().write_all(head.as_bytes());
        }
        Ok(())
    }),
];

pub(super) struct Client(BufReader<TcpStream>);

impl Client {
    pub fn open(address: &str) -> Result<Self> {
        Ok(Self(BufReader::new(TcpStream::connect(address)?)))
    }

    /// The first line of the reply.
    pub fn call(&mut self, request: &str) -> Result<String> {
        self.0
            .get_mut()
            .write_all(format!("{request}\r\n").as_bytes())?;
        self.line()
    }

    fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(line.trim_end().to_owned())
    }

    /// Sends a pipeline of commands with integer replies, and returns their sum.
    pub fn sum(&mut self, requests: impl Iterator<Item = String>) -> Result<usize> {
        let requests: Vec<_> = requests.map(|request| request + "\r\n").collect();
        self.0.get_mut().write_all(requests.concat().as_bytes())?;
        requests
            .iter()
            .map(|_| {
                let reply = self.line()?;
                reply
                    .trim_start_matches(':')
                    .parse::<usize>()
                    .context(reply)
            })
            .sum()
    }

    /// Sets some keys to values of these sizes.
    fn set(&mut self, sizes: impl IntoIterator<Item = usize>) -> Result<()> {
        let (mut request, mut sent) = (Vec::with_capacity(BATCH), 0);
        for size in sizes {
            let key = format!("{:08}", fastrand::u32(..10_000_000));
            write!(request, "*3\r\n$3\r\nSET\r\n$8\r\n{key}\r\n${size}\r\n")?;
            request.resize(request.len() + size, b'v');
            request.extend_from_slice(b"\r\n");
            sent += 1;
            if request.len() >= BATCH {
                self.send(&mut request, &mut sent)?;
            }
        }
        self.send(&mut request, &mut sent)
    }

    fn send(&mut self, request: &mut Vec<u8>, sent: &mut usize) -> Result<()> {
        self.0.get_mut().write_all(request)?;
        request.clear();
        for _ in 0..std::mem::take(sent) {
            let reply = self.line()?;
            // An OOM error is allowed.
            let is_known = reply == "+OK" || reply.starts_with("-OOM");
            ensure!(is_known, "{reply:?}");
        }
        Ok(())
    }
}

#[test]
#[ignore = "slow: make soak PART=processes/cache-memory"]
fn a_member_stays_within_its_memory_budget_under_every_load() -> Result<()> {
    let _lock = lock_machine();
    let spec = volatile(json!({
        "shards": LOADS.len(), "sharding": "Client", "memory": format!("{MEGABYTES}Mi"), "eviction": "S3Fifo",
    }));
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let (members, endpoints) = (cache.up.members()?, cache.up.endpoints(KIND, "demo")?);
    ensure!(members.len() == LOADS.len() && endpoints.len() == LOADS.len());
    let started = Instant::now();
    let is_over = |round: usize| match is_soak() {
        true => started.elapsed() >= SOAK_DURATION,
        false => round >= ROUNDS,
    };
    let has_failed = AtomicBool::new(false);
    let run = |address: &str, pid: i32, round: Round| -> Result<()> {
        let mut rng = Rng::with_seed(7);
        (0..)
            .take_while(|number| !is_over(*number) && !has_failed.load(Relaxed))
            .try_for_each(|number| -> Result<()> {
                round(address, number, &mut rng).with_context(|| format!("round {number}"))?;
                let peak = peak_megabytes(pid)?;
                ensure!(
                    peak * 100 <= MEGABYTES * MAX_PERCENT,
                    "round {number}: {peak} MB"
                );
                Ok(())
            })
            .inspect_err(|_| has_failed.store(true, Relaxed))
    };
    std::thread::scope(|scope| {
        let loads = members
            .iter()
            .zip(LOADS)
            .map(|(member, (description, round))| {
                let address = format!("{}:6379", member.address);
                let load = scope.spawn(move || run(&address, member.pid, round));
                (member, description, load)
            });
        for (member, description, load) in loads.collect::<Vec<_>>() {
            let ended = load.join();
            ended
                .ok()
                .context("the client panicked")?
                .context(description)?;
            let peak = peak_megabytes(member.pid)?;
            println!("cache: {description}: {peak} MB at most, of {MEGABYTES}");
            ensure!(
                peak * 100 <= MEGABYTES * MAX_PERCENT,
                "{description}: {peak} MB"
            );
        }
        Ok(())
    })
}

#[test]
fn the_smallest_limit_has_room_for_keys() -> Result<()> {
    let _lock = lock_machine();
    let spec = json!({
        "mode": "Cluster", "shards": 3, "replicas": 0, "memory": "32Mi", "eviction": "NoEviction",
    });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let host = super::primary::primary(&cache, 0)?.address;
    let mut client = Client::open(&format!("{host}:6379"))?;
    // A primary on a busy machine can be without its lease for a moment.
    cache.up.wait("100 keys are stored", DEADLINE, || {
        for key in 0..100 {
            // The hash tag is in the first shard.
            let reply = client.call(&format!("SET {{b}}{key} {:01000}", 0))?;
            ensure!(reply == "+OK", "key {key}: {reply}");
        }
        Ok(true)
    })
}

#[test]
#[ignore = "slow: make soak PART=processes/cache-memory"]
fn strings_get_the_memory_of_freed_collections() -> Result<()> {
    const MEGABYTES: u64 = 128;
    const SETS: usize = 80_000;
    const VALUE_BYTES: usize = 4000;
    let _lock = lock_machine();
    for eviction in ["Lru", "NoEviction"] {
        let spec = volatile(json!({ "memory": format!("{MEGABYTES}Mi"), "eviction": eviction }));
        let cache = Cache::of(&spec, tempfile::tempdir()?)?;
        let member = cache.up.members()?.remove(0);
        let mut client = Client::open(&format!("{}:6379", member.address))?;
        ensure!(client.sum((0..SETS).map(|key| format!("SADD s{key} {:0700}", 0)))? == SETS);
        // The sets that stay are spread over all pages of the heap.
        let kept = || (0..SETS).step_by(8).map(|key| format!("SCARD s{key}"));
        if eviction == "NoEviction" {
            client.sum(
                (0..SETS)
                    .filter(|key| key % 8 > 0)
                    .map(|key| format!("DEL s{key}")),
            )?;
        }
        let started = Instant::now();
        loop {
            let sets = client.sum(kept())?;
            ensure!(eviction == "Lru" || sets == SETS / 8);
            client.set([VALUE_BYTES; 2000])?;
            let strings = client.call("KEYS 0*")?[1..].parse::<usize>()?;
            (0..2 * strings).try_for_each(|_| client.line().map(drop))?;
            let stored = ((strings * VALUE_BYTES) >> 20) as u64;
            if stored >= MEGABYTES / 2 {
                break;
            }
            ensure!(
                started.elapsed() < DEADLINE,
                "{eviction}: {stored} MB of strings"
            );
        }
        let peak = peak_megabytes(member.pid)?;
        ensure!(peak * 100 <= MEGABYTES * MAX_PERCENT, "{peak} MB");
    }
    Ok(())
}

#[test]
#[ignore = "it moves gigabytes: make soak PART=processes/cache-memory"]
fn the_replication_backlog_counts_against_the_memory_budget() -> Result<()> {
    // The clients have more in flight than a quarter of the small budget.
    const MEGABYTES: u64 = 384;
    let _lock = lock_machine();
    let spec = volatile(json!({
        "mode": "Cluster", "memory": format!("{MEGABYTES}Mi"), "eviction": "S3Fifo",
        "replication": { "acknowledge": "Primary" },
    }));
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let host = super::primary::primary(&cache, 0)?.address;
    for load in ["-d 4000 -n 150000 -P 1000", "-d 1000000 -n 600"] {
        let load =
            format!("timeout 120 redis-benchmark -h {host} -t set -r 10000000 -c 20 --csv {load}");
        let printed = cache.run_shell(&[&load])?;
        ensure!(printed.contains("\"SET\""), "{printed}");
    }
    let mut client = Client::open(&format!("{host}:6379"))?;
    ensure!(client.call("SETRANGE {tag}a 999999 v")? == ":1000000");
    client.call("TOUCH {tag}a {tag}a")?;
    client.call("MULTI")?;
    for _ in 0..500 {
        client.call("COPY {tag}a {tag}b REPLACE")?;
    }
    ensure!(client.call("EXEC")? == "*500");
    let replies = (0..500)
        .map(|_| client.line())
        .collect::<Result<Vec<_>>>()?;
    ensure!(
        replies[0] == ":1" && replies[499].starts_with("-OOM"),
        "{replies:?}"
    );
    ensure!(client.call("WAIT 2 60000")? == ":2");
    for member in cache.up.members()? {
        let peak = peak_megabytes(member.pid)?;
        println!("cache: {}: {peak} MB at most, of {MEGABYTES}", member.name);
        ensure!(peak * 100 <= MEGABYTES * MAX_PERCENT, "{peak} MB");
    }
    Ok(())
}

/// The peak resident set size of a process.
pub(super) fn peak_megabytes(pid: i32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak = peak.and_then(|line| line.trim().strip_suffix(" kB"));
    let kilobytes: u64 = peak.context("no VmHWM")?.parse()?;
    Ok(kilobytes / 1024)
}

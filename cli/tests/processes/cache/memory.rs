//! A member takes no more memory than it was given, whatever comes: four members, each under a load that others fell to.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use quorate_world::soaks;
use serde_json::json;

use super::{Cache, KIND};
use crate::turn::turn;

const MEGABYTES: u64 = 384;
/// Beyond the budget a member may take a tenth of it: its program, and what a moment needs.
const MOST_PERCENT: u64 = 110;
/// A round writes so much, or connects so often.
const ROUND: usize = 32 << 20;
const CONNECTIONS: usize = 500;
/// So many rounds write more than the budget.
const ROUNDS: usize = 14;
/// In the soak.
const LONG: Duration = Duration::from_mins(30);
/// A request is no larger, unless a value is.
const BATCH: usize = 256 << 10;

/// What clients do in a round.
type Round = fn(address: &str, number: usize, rng: &mut Rng) -> Result<()>;

const LOADS: [(&str, Round); 4] = [
    (
        "values that grow from 64 B to 4 KiB",
        |address, number, _| {
            // Room that was cut for small values has to serve large ones, and the other way round.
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
            // Where too much waits, connections are lost: that is how the memory is kept.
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
            // Nobody takes the answer.
            client.0.get_mut().write_all(b"GET 1\r\n")?;
        }
        Ok(())
    }),
];

struct Client(BufReader<TcpStream>);

impl Client {
    fn open(address: &str) -> Result<Self> {
        Ok(Self(BufReader::new(TcpStream::connect(address)?)))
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
            let mut answer = String::new();
            self.0.read_line(&mut answer)?;
            // It may refuse what it has no room for.
            let is_known = answer == "+OK\r\n" || answer.starts_with("-OOM");
            ensure!(is_known, "{answer:?}");
        }
        Ok(())
    }
}

#[test]
fn no_load_makes_a_member_take_more_memory_than_it_was_given() -> Result<()> {
    let _turn = turn();
    let spec = json!({ "shards": LOADS.len(), "memory": format!("{MEGABYTES}Mi") });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let (members, endpoints) = (cache.up.members()?, cache.up.endpoints(KIND, "demo")?);
    ensure!(members.len() == LOADS.len() && endpoints.len() == LOADS.len());
    let begun = Instant::now();
    let is_over = |round: usize| match soaks() {
        true => begun.elapsed() >= LONG,
        false => round >= ROUNDS,
    };
    let run = |address: &str, round: Round| -> Result<()> {
        let mut rng = Rng::with_seed(7);
        (0..)
            .take_while(|number| !is_over(*number))
            .try_for_each(|number| round(address, number, &mut rng))
    };
    std::thread::scope(|scope| {
        let loads = members.iter().zip(LOADS).map(|(member, (words, round))| {
            let address = format!("{}:6379", member.address);
            let load = scope.spawn(move || run(&address, round));
            (member, words, load)
        });
        for (member, words, load) in loads.collect::<Vec<_>>() {
            let ended = load.join();
            ended.ok().context("a panic")?.context(words)?;
            let most = most_megabytes(member.pid)?;
            println!("cache: {words}: {most} MB at most, of {MEGABYTES}");
            ensure!(most * 100 <= MEGABYTES * MOST_PERCENT, "{words}: {most} MB");
        }
        Ok(())
    })
}

#[test]
#[ignore = "it moves gigabytes: make soak PART=processes"]
fn what_waits_for_replicas_is_part_of_the_memory() -> Result<()> {
    let _turn = turn();
    let spec = json!({ "mode": "Cluster", "replicas": 2, "memory": format!("{MEGABYTES}Mi") });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let host = super::failover::primary(&cache, 0)?.address;
    for load in ["-d 4000 -n 150000 -P 1000", "-d 1000000 -n 600"] {
        let load =
            format!("timeout 120 redis-benchmark -h {host} -t set -r 10000000 -c 20 --csv {load}");
        let said = cache.paste(&[&load])?;
        ensure!(said.contains("\"SET\""), "{said}");
    }
    for member in cache.up.members()? {
        let most = most_megabytes(member.pid)?;
        println!("cache: {}: {most} MB at most, of {MEGABYTES}", member.name);
        ensure!(most * 100 <= MEGABYTES * MOST_PERCENT, "{most} MB");
    }
    Ok(())
}

/// The most that was ever resident of a process.
fn most_megabytes(pid: i32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let most = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let most = most.and_then(|line| line.trim().strip_suffix(" kB"));
    let kilobytes: u64 = most.context("VmHWM")?.parse()?;
    Ok(kilobytes / 1024)
}

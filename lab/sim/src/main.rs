//! `quorate-sim`: the command that runs the deterministic cluster simulations over many random seeds.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod cli;

use clap::{Parser, Subcommand};
use quorate_sim::{
    Cache, CommitLog, GeoStore, JobQueue, KvStore, Mvcc, RateLimiter, StreamProcessor, operator,
    raft,
};

/// Simulate whole clusters deterministically, with faults drawn from a seed.
#[derive(Debug, Parser)]
#[command(
    name = "quorate-sim",
    version,
    after_help = "Example:\n  quorate-sim raft --seeds 1000"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Simulate a Raft group: WAL, recovery, snapshots, client sessions and membership changes.
    #[command(
        after_help = "Examples:\n  quorate-sim raft --seeds 10000\n  quorate-sim raft --seed 4711 --trace"
    )]
    Raft(cli::Arguments),
    /// Simulate RaftCluster's multi-version store: past reads, compaction, leases and watches.
    #[command(
        after_help = "Examples:\n  quorate-sim mvcc --seeds 10000\n  quorate-sim mvcc --seed 4711 --trace"
    )]
    Mvcc(cli::Arguments),
    /// Simulate the operator with a Raft group, including lost disks, partitions and external changes.
    #[command(
        after_help = "Examples:\n  quorate-sim operator --seeds 10000\n  quorate-sim operator --seed 4711 --trace"
    )]
    Operator(cli::Arguments),
    /// Simulate the operator with every kind, including test-only ones.
    #[command(
        after_help = "Examples:\n  quorate-sim pools --seeds 10000\n  quorate-sim pools --seed 4711 --trace"
    )]
    Pools(cli::Arguments),
    /// Simulate a Cache cluster: leases, replication and failover.
    #[command(
        after_help = "Examples:\n  quorate-sim cache --seeds 10000\n  quorate-sim cache --seed 4711 --trace"
    )]
    Cache(cli::Arguments),
    /// Simulate a CommitLog cluster: replication, failover, producers and consumers.
    #[command(
        after_help = "Examples:\n  quorate-sim logs --seeds 10000\n  quorate-sim logs --seed 4711 --trace"
    )]
    Logs(cli::Arguments),
    /// Simulate a RateLimiter cluster: counter ownership, quota leases, gossip and handover.
    #[command(
        after_help = "Examples:\n  quorate-sim limits --seeds 10000\n  quorate-sim limits --seed 4711 --trace"
    )]
    Limits(cli::Arguments),
    /// Simulate a GeoStore: CRDT replication, sessions, anti-entropy, pruning and topology changes.
    #[command(
        after_help = "Examples:\n  quorate-sim geo --seeds 10000\n  quorate-sim geo --seed 4711 --trace"
    )]
    Geo(cli::Arguments),
    /// Simulate a JobQueue: scheduling, worker leases, workflows and metering.
    #[command(
        after_help = "Examples:\n  quorate-sim jobs --seeds 10000\n  quorate-sim jobs --seed 4711 --trace"
    )]
    Jobs(cli::Arguments),
    /// Simulate a KvStore: splits, merges, moves, transactions, eventual writes and backups.
    #[command(
        after_help = "Examples:\n  quorate-sim kv --seeds 10000\n  quorate-sim kv --seed 4711 --trace"
    )]
    Kv(cli::Arguments),
    /// Simulate a StreamProcessor: checkpoints, exactly-once output, moves and recovery.
    #[command(
        after_help = "Examples:\n  quorate-sim streams --seeds 10000\n  quorate-sim streams --seed 4711 --trace"
    )]
    Streams(cli::Arguments),
}

fn main() -> anyhow::Result<()> {
    match Arguments::parse().command {
        Command::Raft(arguments) => cli::run::<raft::Raft>(&arguments),
        Command::Mvcc(arguments) => cli::run::<Mvcc>(&arguments),
        Command::Operator(arguments) => cli::run::<operator::Operator>(&arguments),
        Command::Pools(arguments) => cli::run::<operator::Pools>(&arguments),
        Command::Cache(arguments) => cli::run::<Cache>(&arguments),
        Command::Logs(arguments) => cli::run::<CommitLog>(&arguments),
        Command::Limits(arguments) => cli::run::<RateLimiter>(&arguments),
        Command::Geo(arguments) => cli::run::<GeoStore>(&arguments),
        Command::Jobs(arguments) => cli::run::<JobQueue>(&arguments),
        Command::Kv(arguments) => cli::run::<KvStore>(&arguments),
        Command::Streams(arguments) => cli::run::<StreamProcessor>(&arguments),
    }
}

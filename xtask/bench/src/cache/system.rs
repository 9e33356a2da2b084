//! Starts the servers that the Cache benchmark compares (Quorate, Valkey or Redis, and memcached), pinned to the first CPU.

use std::path::Path;

use anyhow::{Context, Result};

use crate::process::{Process, pinned};

/// A server that runs.
pub struct System {
    /// Its name in the report.
    pub name: &'static str,
    /// Its client address.
    pub address: String,
    /// Its protocol, as the load generator names it.
    pub protocol: &'static str,
    process: Process,
}

impl System {
    /// Starts a member as the operator does. With a folder, it has a tier there of ten times its memory.
    pub fn ours(release: &Path, megabytes: u64, tier: Option<&Path>) -> Result<Self> {
        let (name, host) = if tier.is_some() {
            ("with tier", "127.0.79.4")
        } else {
            ("ours", "127.0.79.1")
        };
        let (program, bytes) = (release.join("quorate-cache"), megabytes << 20);
        let mut command = vec![
            "env",
            "MALLOC_MMAP_THRESHOLD_=65536",
            program.to_str().context("non-UTF-8 path")?,
        ];
        let mut options = format!(
            "--cluster bench --name bench-0 --bind-address {host} --log-filter error --memory-bytes {bytes}"
        );
        if let Some(folder) = tier {
            command.extend(["--data-dir", folder.to_str().context("non-UTF-8 path")?]);
            options += &format!(" --tier-bytes {}", 10 * bytes);
        }
        command.extend(options.split(' '));
        Self::start(name, &format!("{host}:6379"), "redis", &command)
    }

    /// Starts valkey-server or redis-server.
    pub fn peer(program: &str, megabytes: u64) -> Result<Self> {
        let options =
            format!("--bind 127.0.79.2 --maxmemory {megabytes}mb --maxmemory-policy allkeys-lru");
        let command: Vec<_> = [program, "--save", ""]
            .into_iter()
            .chain(options.split(' '))
            .collect();
        Self::start("peer", "127.0.79.2:6379", "redis", &command)
    }

    /// Starts memcached with one worker thread.
    pub fn memcached(megabytes: u64) -> Result<Self> {
        let command =
            format!("memcached -l 127.0.79.3 -p 11211 -U 0 -t 1 -c 2000 -u nobody -m {megabytes}");
        Self::start(
            "memcached",
            "127.0.79.3:11211",
            "memcached",
            &command.split(' ').collect::<Vec<_>>(),
        )
    }

    fn start(
        name: &'static str,
        address: &str,
        protocol: &'static str,
        command: &[&str],
    ) -> Result<Self> {
        let process = Process::start(pinned(command[0]).args(&command[1..]), address)?;
        Ok(Self {
            name,
            address: address.to_owned(),
            protocol,
            process,
        })
    }

    /// Its process.
    pub fn pid(&self) -> Result<i32> {
        self.process.pid()
    }
}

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
    command: Vec<String>,
    process: Process,
}

/// When the append-only log is synced.
#[derive(Clone, Copy, Debug)]
pub enum Fsync {
    EverySecond,
    Always,
}

/// A server's append-only log, in a folder.
pub type Log<'a> = Option<(Fsync, &'a Path)>;

impl System {
    /// Starts a member as the operator does. With a folder, it has a tier there of ten times its memory.
    pub fn ours(release: &Path, megabytes: u64, tier: Option<&Path>, log: Log<'_>) -> Result<Self> {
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
        if let Some((fsync, folder)) = log {
            command.extend(["--data-dir", folder.to_str().context("non-UTF-8 path")?]);
            options += &format!(" --snapshot-interval-seconds 300 --append-fsync {fsync:?}");
        }
        command.extend(options.split(' '));
        Self::start(name, &format!("{host}:6379"), "redis", &command)
    }

    /// Starts valkey-server or redis-server.
    pub fn peer(program: &str, megabytes: u64, log: Log<'_>) -> Result<Self> {
        let options =
            format!("--bind 127.0.79.2 --maxmemory {megabytes}mb --maxmemory-policy allkeys-lru");
        let mut command: Vec<_> = [program, "--save", ""]
            .into_iter()
            .chain(options.split(' '))
            .collect();
        if let Some((fsync, folder)) = log {
            let fsync = match fsync {
                Fsync::EverySecond => "everysec",
                Fsync::Always => "always",
            };
            command.extend(["--appendonly", "yes", "--appendfsync", fsync]);
            command.extend(["--dir", folder.to_str().context("non-UTF-8 path")?]);
        }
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
            command: command.iter().map(|word| (*word).to_owned()).collect(),
            process,
        })
    }

    /// Kills the server. The result starts it again.
    pub fn kill(self) -> impl FnOnce() -> Result<Self> {
        drop(self.process);
        move || {
            let command: Vec<&str> = self.command.iter().map(String::as_str).collect();
            Self::start(self.name, &self.address, self.protocol, &command)
        }
    }

    /// Its process.
    pub fn pid(&self) -> Result<i32> {
        self.process.pid()
    }
}

//! Starts a real Redis, as the reference with which the Cache's results in third-party test suites are compared.

use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use super::super::DEADLINE;
use super::Mode;
use crate::shell::run;

/// One server, or a cluster of three. Stopped when dropped.
pub struct Redis {
    processes: Vec<Child>,
    addresses: Vec<String>,
    folder: TempDir,
}

impl Redis {
    pub fn start(mode: Mode) -> Result<Self> {
        // Debian's redis-check-rdb is also the server, selected by argv[0].
        Self::start_program(Path::new("redis-check-rdb"), mode)
    }

    pub fn start_program(program: &Path, mode: Mode) -> Result<Self> {
        let mut redis = Self {
            processes: Vec::new(),
            addresses: Vec::new(),
            folder: tempfile::tempdir()?,
        };
        match mode {
            Mode::Standalone => redis.add(program, &[])?,
            Mode::Cluster => {
                for _ in 0..3 {
                    redis.add(program, &["--cluster-enabled", "yes"])?;
                }
                let all = redis.addresses.join(" ");
                let command = format!("timeout 60 redis-cli --cluster create {all} --cluster-yes");
                run(redis.folder.path(), &command, &[])?;
            }
        }
        Ok(redis)
    }

    /// The address of the first server.
    pub fn address(&self) -> &str {
        &self.addresses[0]
    }

    fn add(&mut self, program: &Path, more: &[&str]) -> Result<()> {
        let host = format!("127.0.78.{}", self.processes.len() + 1);
        let folder = self.folder.path().join(&host);
        std::fs::create_dir(&folder)?;
        // Without an announced IP, a cluster node takes its peers' addresses from their connections, which are all 127.0.0.1.
        let options =
            format!("--bind {host} --cluster-announce-ip {host} --enable-debug-command yes");
        let process = Command::new(program)
            .arg0("redis-server")
            .args(options.split(' '))
            .args(["--save", ""])
            .args(more)
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .context("cannot run Redis: apt-get install redis-tools")?;
        self.processes.push(process);
        let address = format!("{host}:6379");
        let started = Instant::now();
        while TcpStream::connect(&address).is_err() {
            ensure!(
                started.elapsed() < DEADLINE,
                "Redis does not serve at {address}"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        self.addresses.push(address);
        Ok(())
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

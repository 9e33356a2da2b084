//! The process of one node, and the proxy's listeners in front of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use tokio::net::TcpStream;
use tokio::task::{JoinSet, spawn_blocking};

use super::caller::Callers;
use super::config::NodeConfig;
use crate::proxy::{Proxy, accept_all, listen};
use crate::signals::signal;
use crate::watchdog::Watchdog;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What the nodes of a cluster share.
#[derive(Default)]
pub(super) struct Network {
    pub proxy: Proxy,
    callers: Callers,
    /// The nodes' addresses, by process group.
    groups: Mutex<BTreeMap<i32, IpAddr>>,
}

impl Network {
    fn groups(&self) -> MutexGuard<'_, BTreeMap<i32, IpAddr>> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn relay(self: Arc<Self>, stream: TcpStream, server: SocketAddr) -> io::Result<()> {
        let (source, destination) = (stream.peer_addr()?, stream.local_addr()?);
        let groups = self.groups().clone();
        let network = Arc::clone(&self);
        let node =
            spawn_blocking(move || network.callers.find(source, destination, &groups)).await??;
        let route = (node.unwrap_or(destination.ip()), destination.ip());
        self.proxy.relay(stream, route, server, &[]).await
    }
}

/// A node of another system.
pub(super) struct Node {
    pub config: NodeConfig,
    log: PathBuf,
    network: Arc<Network>,
    state: Mutex<State>,
    /// A description of each time that it exited by itself.
    exits: Mutex<Vec<String>>,
}

enum State {
    Running(Process),
    /// The node starts after this many calls of [`Node::release`].
    Down(usize),
}

/// A process group, which is killed when dropped.
struct Process {
    child: Child,
    /// They close with the process, so that connections to a dead node are refused.
    listeners: JoinSet<()>,
    watchdog: Option<Watchdog>,
}

impl Process {
    /// The argument of `kill(2)` for the group.
    fn group(&self) -> i32 {
        -self.child.id().cast_signed()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = signal(self.group(), Signal::KILL);
        let _ = self.child.wait();
    }
}

impl Node {
    /// Writes the node's files and starts it.
    pub fn start(config: NodeConfig, logs: &Path, network: Arc<Network>) -> Result<Self> {
        fs::create_dir_all(&config.data)?;
        for (name, text) in &config.spec.files {
            fs::write(config.data.join(name), text)?;
        }
        let log = logs.join(format!("{}.log", config.name));
        let node = Self {
            config,
            log,
            network,
            state: Mutex::new(State::Down(1)),
            exits: Mutex::default(),
        };
        node.release()?;
        Ok(node)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The exits that [`Node::kill`] found to have happened before it.
    pub fn exits(&self) -> MutexGuard<'_, Vec<String>> {
        self.exits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The argument of `kill(2)` for the node's processes.
    pub fn group(&self) -> Option<i32> {
        match &*self.state() {
            State::Running(process) => Some(process.group()),
            State::Down(_) => None,
        }
    }

    /// Kills the node until [`Node::release`]. Returns whether it was running.
    pub async fn kill(&self) -> bool {
        let exited = self
            .ensure_not_exited()
            .inspect_err(|error| self.exits().push(error.to_string()))
            .is_err();
        let mut listeners = {
            let mut state = self.state();
            let listeners = match &mut *state {
                State::Running(process) => std::mem::take(&mut process.listeners),
                State::Down(holds) => {
                    *holds += 1;
                    return false;
                }
            };
            *state = State::Down(1);
            listeners
        };
        listeners.shutdown().await;
        !exited
    }

    /// Ends one kill, and starts the node after the last.
    pub fn release(&self) -> Result<()> {
        let mut state = self.state();
        *state = match *state {
            State::Down(1) => State::Running(
                self.spawn()
                    .with_context(|| format!("cannot start {}", self.config.name))?,
            ),
            State::Down(holds) => State::Down(holds - 1),
            State::Running(_) => unreachable!("only a killed node is released"),
        };
        Ok(())
    }

    fn spawn(&self) -> Result<Process> {
        let NodeConfig {
            spec,
            address,
            data,
            ..
        } = &self.config;
        let listeners = self.listen()?;
        let log = File::options().create(true).append(true).open(&self.log)?;
        let mut program = PathBuf::from(&spec.command[0]);
        if spec.command[0].contains('/') {
            // The path is relative to the lab's working directory, not to the node's.
            program = std::path::absolute(program)?;
        }
        // Locked first, so that the node's first connection is not taken for a client's.
        let mut groups = self.network.groups();
        let child = Command::new(&program)
            .args(&spec.command[1..])
            .envs(&spec.env)
            .current_dir(data)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot run {program:?} (is it installed, and on PATH?)"))?;
        groups.retain(|_, node| node != address);
        groups.insert(child.id().cast_signed(), *address);
        let mut process = Process {
            child,
            listeners,
            watchdog: None,
        };
        process.watchdog = Some(Watchdog::spawn(
            r#"kill -s KILL -- "$1""#,
            [process.group().to_string()],
        )?);
        Ok(process)
    }

    /// The proxy's listeners, if the node is behind it.
    fn listen(&self) -> Result<JoinSet<()>> {
        let config = &self.config;
        let ports: BTreeSet<_> = config
            .spec
            .peer_ports
            .iter()
            .chain([&config.spec.port])
            .collect();
        let mut listeners = JoinSet::new();
        for port in ports {
            // Also bound without a proxy: the load must never reach another server on this port.
            let address = SocketAddr::new(config.address, port.get());
            let listener = listen(address).with_context(|| {
                format!("cannot use {address} (does a server listen on 0.0.0.0:{port}?)")
            })?;
            if config.listen == config.address {
                // Closing alone would leave it listening while a forked child has it too.
                rustix::net::shutdown(&listener, rustix::net::Shutdown::Both)?;
                continue;
            }
            let (network, server) = (
                Arc::clone(&self.network),
                SocketAddr::new(config.listen, port.get()),
            );
            listeners.spawn(accept_all(listener, move |stream| {
                Arc::clone(&network).relay(stream, server)
            }));
        }
        Ok(listeners)
    }

    /// Waits until the node accepts connections on its client port.
    pub async fn await_port(&self, timeout: Duration) -> Result<()> {
        let address = SocketAddr::new(self.config.listen, self.config.spec.port.get());
        let started = Instant::now();
        loop {
            let is_open = TcpStream::connect(address).await.is_ok();
            self.ensure_not_exited()?;
            if is_open {
                return Ok(());
            }
            ensure!(
                started.elapsed() < timeout,
                "{} does not listen on {address} after {timeout:?}; see {}",
                self.config.name,
                self.log.display()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn ensure_not_exited(&self) -> Result<()> {
        if let State::Running(process) = &mut *self.state()
            && let Some(status) = process.child.try_wait()?
        {
            let hint = if status.success() {
                ", but must stay in the foreground"
            } else {
                ""
            };
            bail!(
                "{} exited by itself ({status}){hint}; see {}",
                self.config.name,
                self.log.display()
            );
        }
        Ok(())
    }
}

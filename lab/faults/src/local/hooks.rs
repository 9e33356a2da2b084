//! The lab's side of the members' fault hooks. `quorate_server_base::fault_hooks` defines the
//! protocol.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_lab_plan::{Fault, FaultAction};
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

use super::memory::resident;
use crate::injector::{ActiveFault, Effect, listed, on_heal};
use crate::proxy::{ACCEPT_BACKOFF, Addresses, Proxy};
use crate::rules::{RuleGuard, Rules};

/// How often a member with a fault is measured.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_ADDRESS_BYTES: u64 = 64;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    clock_error_ms: i64,
    skewed_reads: u64,
}

/// What a fault did to one member.
#[derive(Default)]
struct Measurement {
    clock_error_ms: i64,
    skewed_reads: u64,
    memory_growth: u64,
}

struct Rule {
    action: FaultAction,
    names: BTreeMap<IpAddr, String>,
    started: Instant,
    measurements: Mutex<BTreeMap<String, Measurement>>,
}

impl Rule {
    fn record(&self, member: IpAddr, response: &Response, memory_growth: u64) {
        let mut all = self
            .measurements
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let measured = all.entry(self.names[&member].clone()).or_default();
        if response.clock_error_ms != 0 {
            measured.clock_error_ms = response.clock_error_ms;
        }
        measured.skewed_reads += response.skewed_reads;
        measured.memory_growth = measured.memory_growth.max(memory_growth);
    }

    fn effect(&self) -> Effect {
        let all = self
            .measurements
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if matches!(self.action, FaultAction::MemoryPressure { .. }) {
            let grown = all.iter().filter(|(_, it)| it.memory_growth >= 1 << 20);
            let grown = grown.map(|(name, it)| format!("{name} by {} MiB", it.memory_growth >> 20));
            return listed("grew the resident memory of", grown);
        }
        let moved = all.iter().filter(|(_, it)| it.clock_error_ms != 0);
        let moved = moved.map(|(name, it)| {
            format!(
                "{name} by {:+} ms (read {} times)",
                it.clock_error_ms, it.skewed_reads
            )
        });
        listed("moved the clock of", moved)
    }
}

/// The clock and memory faults of all members. A member that restarts gets its faults again.
#[derive(Clone, Default)]
pub(super) struct Hooks(Rules<Rule>);

impl Hooks {
    pub fn inject(&self, fault: &Fault, addresses: &Addresses) -> Box<dyn ActiveFault> {
        let names = fault
            .nodes
            .iter()
            .filter_map(|name| Some((*addresses.get(name)?, name.clone())));
        let rule = Rule {
            action: fault.action.clone(),
            names: names.collect(),
            started: Instant::now(),
            measurements: Mutex::default(),
        };
        let rule = RuleGuard::add(&self.0, rule);
        on_heal(move || Ok(rule.effect()))
    }

    /// The total size of the active memory faults.
    pub fn ballast_bytes(&self) -> u64 {
        let rules = self.0.borrow();
        let sizes = rules.iter().map(|rule| match rule.action {
            FaultAction::MemoryPressure { bytes } => bytes,
            _ => 0,
        });
        sizes.sum()
    }

    /// Serves members forever, and tells them to dial through `proxy`.
    pub async fn serve(self, listener: UnixListener, proxy: Option<SocketAddr>) {
        loop {
            match listener.accept().await {
                Ok((member, _)) => drop(tokio::spawn(self.clone().serve_member(member, proxy))),
                Err(_) => sleep(ACCEPT_BACKOFF).await,
            }
        }
    }

    /// Ends with an error when the member has exited.
    async fn serve_member(self, mut member: UnixStream, proxy: Option<SocketAddr>) -> Result<()> {
        let pid = member.peer_cred()?.pid().context("the member has no PID")?;
        let (reader, mut writer) = member.split();
        let mut lines = BufReader::new(reader).lines();
        let address: IpAddr = lines.next_line().await?.context("closed")?.parse()?;
        let mut changes = self.0.subscribe();
        loop {
            let mut rules = changes.borrow_and_update().clone();
            rules.retain(|rule| rule.names.contains_key(&address));
            let (mut offset, mut ballast, mut wait) = (0_i64, 0, POLL_INTERVAL);
            for rule in &rules {
                match rule.action {
                    FaultAction::ClockSkew { offset_ms } => {
                        offset = offset.saturating_add(offset_ms)
                    }
                    FaultAction::ClockJump { offset_ms, period } => {
                        let (age, period) = (
                            rule.started.elapsed().as_millis(),
                            period.as_millis().max(1),
                        );
                        if (age / period).is_multiple_of(2) {
                            offset = offset.saturating_add(offset_ms);
                        }
                        wait = wait.min(Duration::from_millis((period - age % period) as u64));
                    }
                    FaultAction::MemoryPressure { bytes } => ballast += bytes,
                    _ => unreachable!("{} has no hook", rule.action.name()),
                }
            }
            let before = resident(pid);
            let request =
                json!({ "proxy": proxy, "clockOffsetMs": offset, "ballastBytes": ballast });
            writer.write_all(format!("{request}\n").as_bytes()).await?;
            let response = serde_json::from_str(&lines.next_line().await?.context("closed")?)?;
            let growth = resident(pid)
                .zip(before)
                .map_or(0, |(after, before)| after.saturating_sub(before));
            for rule in &rules {
                rule.record(address, &response, growth);
            }
            if rules.is_empty() {
                changes.changed().await?;
            } else {
                let _ = timeout(wait, changes.changed()).await;
            }
        }
    }
}

/// Relays a member's connection to a peer. The member sends the peer's address in a line, and then
/// waits for one byte.
pub(super) async fn relay(proxy: Proxy, mut member: TcpStream) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new((&mut member).take(MAX_ADDRESS_BYTES))
        .read_line(&mut line)
        .await?;
    let peer: SocketAddr = line.trim_end().parse().map_err(io::Error::other)?;
    if !peer.ip().is_loopback() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let route = (member.peer_addr()?.ip(), peer.ip());
    proxy.relay(member, route, peer, &[0]).await
}

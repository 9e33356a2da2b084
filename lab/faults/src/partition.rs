//! Network partitions between local test processes, made with iptables. Each member sends from its own loopback address, so rules
//! on addresses can separate them.

use std::net::IpAddr;
use std::process::{Command, Output};

use anyhow::{Context, Result, bail, ensure};

const CANNOT_RUN: &str = "cannot run iptables: install the package iptables, and run as root";

/// A directed link, from the first address to the second.
type Link = (IpAddr, IpAddr);

/// An active partition. Dropping it heals the network.
#[derive(Debug, Default)]
pub struct NetworkPartition {
    links: Vec<Link>,
}

impl NetworkPartition {
    /// Drops everything between one address and the others, both ways. Needs root and iptables.
    ///
    /// # Errors
    /// iptables fails. The rules added so far are removed.
    pub fn between(one: IpAddr, others: &[IpAddr]) -> Result<Self> {
        let links = others.iter();
        Self::of(links.flat_map(|other| [(one, *other), (*other, one)]))
    }

    /// Drops the packets on these directed links.
    ///
    /// # Errors
    /// As [`NetworkPartition::between`].
    pub fn of(links: impl IntoIterator<Item = Link>) -> Result<Self> {
        let mut partition = Self::default();
        for link in links {
            change("-I", link)?;
            partition.links.push(link);
        }
        Ok(partition)
    }

    /// Adopts the rules on these links that a killed process left behind.
    ///
    /// # Errors
    /// iptables fails.
    pub fn leftover(links: impl IntoIterator<Item = Link>) -> Result<Self> {
        let mut partition = Self::default();
        for link in links {
            if is_blocked(link)? {
                partition.links.push(link);
            }
        }
        Ok(partition)
    }

    /// Fails if this process may not use iptables.
    pub(crate) fn check_access() -> Result<()> {
        list_rules().map(drop)
    }

    /// The number of packets that the rules have dropped.
    pub(crate) fn dropped_packets(&self) -> Result<u64> {
        let rules = list_rules()?;
        let counts = self.links.iter().filter_map(|(from, to)| {
            let (_, rest) = rules.split_once(&format!("-s {from}/32 -d {to}/32 "))?;
            rest.split_once("-c ")?
                .1
                .split(' ')
                .next()?
                .parse::<u64>()
                .ok()
        });
        Ok(counts.sum())
    }

    /// Removes the rules.
    ///
    /// # Errors
    /// iptables fails.
    pub fn heal(mut self) -> Result<()> {
        self.remove()
    }

    fn remove(&mut self) -> Result<()> {
        while let Some(link) = self.links.last() {
            change("-D", *link)?;
            self.links.pop();
        }
        Ok(())
    }
}

impl Drop for NetworkPartition {
    fn drop(&mut self) {
        if let Err(error) = self.remove() {
            eprintln!(
                "a network partition could not be healed; remove its rules by hand (iptables -S): {error:#}"
            );
        }
    }
}

/// The rules with their counters.
fn list_rules() -> Result<String> {
    let output = Command::new("iptables")
        .args(["-w", "-v", "-S", "INPUT"])
        .output()
        .context(CANNOT_RUN)?;
    ensure!(
        output.status.success(),
        "{CANNOT_RUN}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn change(verb: &str, link: Link) -> Result<()> {
    let output = iptables(verb, link)?;
    ensure!(
        output.status.success(),
        "{}",
        describe_failure(verb, link, &output)
    );
    Ok(())
}

fn is_blocked(link: Link) -> Result<bool> {
    let output = iptables("-C", link)?;
    match output.status.code() {
        Some(0) => Ok(true),
        Some(1) => Ok(false),
        _ => bail!("{}", describe_failure("-C", link, &output)),
    }
}

fn iptables(verb: &str, (from, to): Link) -> Result<Output> {
    let (from, to) = (from.to_string(), to.to_string());
    Command::new("iptables")
        .args([verb, "INPUT", "-w", "-s", &from, "-d", &to, "-j", "DROP"])
        .output()
        .context(CANNOT_RUN)
}

fn describe_failure(verb: &str, (from, to): Link, output: &Output) -> String {
    let error = String::from_utf8_lossy(&output.stderr);
    format!("iptables {verb}, from {from} to {to}: {error}")
}

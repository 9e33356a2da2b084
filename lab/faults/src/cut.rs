//! Network partitions with iptables. Each member sends from its own loopback address, so rules on addresses can separate them.

use std::net::IpAddr;
use std::process::{Command, Output};

use anyhow::{Context, Result, bail, ensure};

/// A directed link, from the first address to the second.
type Way = (IpAddr, IpAddr);

/// An active partition. Dropping it heals the network.
#[derive(Debug, Default)]
pub struct Cut {
    ways: Vec<Way>,
}

impl Cut {
    /// Drops everything between one address and the others, both ways. Needs root and iptables.
    ///
    /// # Errors
    /// iptables fails. The rules added so far are removed.
    pub fn between(one: IpAddr, others: &[IpAddr]) -> Result<Self> {
        let ways = others.iter();
        Self::of(ways.flat_map(|other| [(one, *other), (*other, one)]))
    }

    /// Drops the packets on these directed links.
    ///
    /// # Errors
    /// As [`NetworkPartition::between`].
    pub fn of(ways: impl IntoIterator<Item = Way>) -> Result<Self> {
        let mut cut = Self::default();
        for way in ways {
            change("-I", way)?;
            cut.ways.push(way);
        }
        Ok(cut)
    }

    /// Adopts the rules on these links that a killed process left behind.
    ///
    /// # Errors
    /// iptables fails.
    pub fn left(ways: impl IntoIterator<Item = Way>) -> Result<Self> {
        let mut cut = Self::default();
        for way in ways {
            if is_cut(way)? {
                cut.ways.push(way);
            }
        }
        Ok(cut)
    }

    /// Removes the rules.
    ///
    /// # Errors
    /// iptables fails.
    pub fn heal(mut self) -> Result<()> {
        self.remove()
    }

    fn remove(&mut self) -> Result<()> {
        while let Some(way) = self.ways.last() {
            change("-D", *way)?;
            self.ways.pop();
        }
        Ok(())
    }
}

impl Drop for Cut {
    fn drop(&mut self) {
        if let Err(error) = self.remove() {
            eprintln!(
                "a network partition could not be healed; remove its rules by hand (iptables -S): {error:#}"
            );
        }
    }
}

fn change(verb: &str, way: Way) -> Result<()> {
    let output = iptables(verb, way)?;
    ensure!(output.status.success(), "{}", said(verb, way, &output));
    Ok(())
}

fn is_cut(way: Way) -> Result<bool> {
    let output = iptables("-C", way)?;
    match output.status.code() {
        Some(0) => Ok(true),
        Some(1) => Ok(false),
        _ => bail!("{}", said("-C", way, &output)),
    }
}

fn iptables(verb: &str, (from, to): Way) -> Result<Output> {
    let (from, to) = (from.to_string(), to.to_string());
    Command::new("iptables")
        .args([verb, "INPUT", "-w", "-s", &from, "-d", &to, "-j", "DROP"])
        .output()
        .context("cannot run iptables: install the package iptables, and run as root")
}

fn said(verb: &str, (from, to): Way, output: &Output) -> String {
    let error = String::from_utf8_lossy(&output.stderr);
    format!("iptables {verb}, from {from} to {to}: {error}")
}

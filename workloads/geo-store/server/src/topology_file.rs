//! Reads, validates and reloads the topology file. An invalid file is reported, and the last valid one stays in use.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use quorate_geo_store_core::node::Input;
use quorate_server_base::address::name_error;
use quorate_server_base::resolve::split;
use quorate_server_base::watched_file::WatchedFile;
use quorate_wire::geo_store::{ORDINAL, Region, Topology};
use tokio::sync::watch;

use crate::inbox::Inbox;

/// The most members in all regions. Every member connects to every other.
const MAX_MEMBERS: usize = 1024;

/// Reads the file at startup. Blocks.
pub fn read(path: &Path, own_region: &str) -> anyhow::Result<Topology> {
    let text = std::fs::read_to_string(path).map_err(anyhow::Error::from);
    let topology = text.and_then(|text| parse(&text, own_region));
    topology.with_context(|| format!("topology-file: {}", path.display()))
}

/// Passes each valid change of the file to the state machine, and keeps `problem` up to date. Runs until it is aborted.
pub async fn reload(
    path: PathBuf,
    own_region: String,
    mut current: Topology,
    inbox: Inbox,
    problem: watch::Sender<Option<String>>,
) {
    let mut file = WatchedFile::new(path);
    loop {
        let text = file.next().await.map_err(anyhow::Error::msg);
        match text.and_then(|text| parse(&text, &own_region)) {
            Ok(topology) => {
                problem.send_replace(None);
                if topology != current {
                    tracing::info!(?topology, "the topology changed");
                    current = topology;
                    inbox.send(Input::Topology(current.clone())).await;
                }
            }
            Err(error) => {
                let path = file.path().display();
                let message = format!(
                    "{path}: {error:#}; the previous topology stays in use, but a restart would fail"
                );
                tracing::warn!("topology-file: {message}");
                problem.send_replace(Some(message));
            }
        }
    }
}

fn parse(text: &str, own_region: &str) -> anyhow::Result<Topology> {
    let topology: Topology = serde_json::from_str(text)?;
    let mut names = BTreeSet::new();
    for region in &topology.regions {
        let name = &region.name;
        ensure!(names.insert(name), "region {name} is listed twice");
        check_region(region).with_context(|| format!("region {name}"))?;
    }
    let members = topology
        .regions
        .iter()
        .map(|it| u64::from(it.members) + u64::from(it.leaving));
    ensure!(
        members.sum::<u64>() <= MAX_MEMBERS as u64,
        "the regions may have at most {MAX_MEMBERS} members together"
    );
    let own = topology.region(own_region);
    let own = own.with_context(|| format!("this member's region {own_region} is not listed"))?;
    ensure!(
        own.replication_factor > 0 || own.members == 0,
        "region {own_region}: replicationFactor must be at least 1"
    );
    Ok(topology)
}

fn check_region(region: &Region) -> anyhow::Result<()> {
    if let Some(error) = name_error(&region.name) {
        anyhow::bail!("the name {error}");
    }
    let Some(pattern) = &region.address_pattern else {
        ensure!(
            region.endpoints.len() >= region.members as usize,
            "give an addressPattern, or one of endpoints for each member"
        );
        let mut endpoints = region.endpoints.iter();
        return Ok(endpoints.try_for_each(|it| split(it).map(drop))?);
    };
    ensure!(
        region.endpoints.is_empty(),
        "give addressPattern or endpoints, not both"
    );
    ensure!(
        pattern.contains(ORDINAL),
        "addressPattern must contain {ORDINAL}"
    );
    split(&pattern.replace(ORDINAL, "0"))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn invalid_topologies_are_explained() {
        let eu = json!({"name": "eu", "members": 3, "replicationFactor": 3, "addressPattern": "eu-{ordinal}:1"});
        let with = |other| json!({"regions": [eu, other]}).to_string();
        let us = |fields: &str| {
            let region = format!(r#"{{"name": "us", {fields}}}"#);
            with(serde_json::from_str::<serde_json::Value>(&region).unwrap())
        };
        let remote = us(r#""members": 1, "endpoints": ["10.0.0.1:7074"]"#);
        assert_eq!(parse(&remote, "eu").unwrap().regions.len(), 2);
        for (text, own_region, expected) in [
            ("{".into(), "eu", "EOF"),
            (remote.clone(), "ap", "region ap is not listed"),
            (remote, "us", "replicationFactor"),
            (with(eu.clone()), "eu", "listed twice"),
            (
                us(r#""members": 2, "endpoints": ["a:1"]"#),
                "eu",
                "for each member",
            ),
            (us(r#""members": 1, "endpoints": ["a"]"#), "eu", "HOST:PORT"),
            (
                us(r#""members": 2, "addressPattern": "a:1""#),
                "eu",
                "must contain",
            ),
            (
                us(r#""members": 4294967295, "addressPattern": "a{ordinal}:1""#),
                "eu",
                "at most",
            ),
        ] {
            let error = format!("{:#}", parse(&text, own_region).unwrap_err());
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}

//! Tests a multi-cluster store: two GeoStore resources under two `quorate up`, connected by mutual TLS.

use std::path::Path;

use anyhow::{Context, Result};
use quorate_testkit::geo_store::{Client, GeoWorkload};
use quorate_testkit::{Authority, Expect, Load, Trust, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::store::{DEADLINE, NAME, Store, manifest};
use crate::shell::write_documents;
use crate::test_lock::lock_machine;

/// The name that clients verify on every member.
const SERVER_NAME: &str = "store.test";

/// One resource with one region of two members.
struct Side {
    store: Store,
    region: &'static str,
    /// The addresses at which the other resource reaches it.
    endpoints: Vec<String>,
}

fn spec(region: &str) -> Value {
    json!({
        "storeId": "shop", "regions": [{ "name": region, "members": 2 }], "tls": { "secretName": "tls" }, "memberService": {},
    })
}

/// A Secret with a certificate for a region's members, and for the hosts of its replication endpoints.
fn secret(
    region: &str,
    endpoints: &[String],
    issuer: &Authority,
    trusted: &[&Authority],
) -> Result<Value> {
    let mut names = vec![
        SERVER_NAME.to_owned(),
        format!("*.{NAME}-geo-{region}-peers.default.svc.cluster.local"),
    ];
    names.extend(
        endpoints
            .iter()
            .filter_map(|it| Some(it.rsplit_once(':')?.0.to_owned())),
    );
    issuer.secret_with_names("tls", names, trusted)
}

impl Side {
    fn start(
        folder: &Path,
        region: &'static str,
        authority: &Authority,
        trust: &Trust,
    ) -> Result<Self> {
        let documents = [
            secret(region, &[], authority, &[authority])?,
            manifest(&spec(region)),
        ];
        let mut store = Store::start_with(folder, &["-f", &write_documents(folder, &documents)?])?;
        store.client = Client::new(Some(trust))?;
        let endpoints = store.resource()?["status"]["regions"][0]["replicationEndpoints"].take();
        let endpoints = serde_json::from_value(endpoints).context("no replication endpoints")?;
        Ok(Self {
            store,
            region,
            endpoints,
        })
    }

    fn certify(&self, issuer: &Authority, trusted: &[&Authority]) -> Result<()> {
        self.store
            .apply(&[secret(self.region, &self.endpoints, issuer, trusted)?])
    }

    fn join(&self, other: &Self) -> Result<()> {
        let mut spec = spec(self.region);
        spec["remoteRegions"] = json!([{ "name": other.region, "endpoints": other.endpoints }]);
        self.store.change(&spec, 2)
    }
}

#[test]
#[ignore = "takes a minute: make soak PART=processes/geo-store"]
fn two_resources_with_one_ca_form_one_store() -> Result<()> {
    let (_lock, folders) = (lock_machine(), [tempfile::tempdir()?, tempfile::tempdir()?]);
    let (authority, other_authority) = (Authority::new("shared")?, Authority::new("other")?);
    let trust = Trust {
        authorities: folders[0].path().join("ca.crt"),
        name: SERVER_NAME.into(),
    };
    std::fs::write(&trust.authorities, authority.pem() + &other_authority.pem())?;
    let eu = Side::start(folders[0].path(), "eu", &authority, &trust)?;
    let us = Side::start(folders[1].path(), "us", &other_authority, &trust)?;
    let (in_eu, in_us) = (eu.store.endpoints()?, us.store.endpoints()?);
    let from_eu = eu.store.fill(&in_eu[0], "x-eu-", 100, 100)?;
    let from_us = us.store.fill(&in_us[0], "x-us-", 100, 100)?;

    // While `us` has a certificate from a CA that `eu` does not trust, no data flows either way.
    eu.certify(&authority, &[&authority])?;
    us.certify(&other_authority, &[&authority, &other_authority])?;
    eu.join(&us)?;
    us.join(&eu)?;
    for (side, endpoints, own) in [(&eu, &in_eu, &from_eu), (&us, &in_us, &from_us)] {
        side.store.wait_degraded(Some("RegionUnreachable"))?;
        side.store.wait_values(endpoints, "x-", own)?;
    }

    us.certify(&authority, &[&authority, &other_authority])?;
    let (endpoints, expected) = (
        [in_eu, in_us].concat(),
        from_eu.into_iter().chain(from_us).collect(),
    );
    eu.store.wait_values(&endpoints, "x-", &expected)?;
    eu.store.wait_degraded(None)?;
    us.store.wait_degraded(None)?;

    let clients = GeoWorkload {
        trust: Some(trust),
        ..GeoWorkload::default()
    };
    let load = Load::start("multi-cluster store", endpoints.clone(), clients)?;
    load.measure_fault("a remote member is killed", Expect::Service, || {
        let killed = us.store.member("us")?;
        signal(killed.pid, Signal::KILL)?;
        us.store.up.wait_restarted(&[killed], DEADLINE)
    })?;
    load.finish(&endpoints)?;
    eu.store
        .wait_metric(&eu.store.up.members()?, "stability_lag_seconds", |lag| {
            lag == 0.0
        })
}

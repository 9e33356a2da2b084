//! Kubernetes test of a password and its rotation, allowed hosts, and the export of spans.

use std::io::Read;
use std::net::TcpListener;
use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::cluster::{Cluster, run, wait};
use crate::install::COLLECTOR;
use crate::resource::Resource;

pub fn check(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.create_namespace("listener")?;
    let collector = TcpListener::bind(COLLECTOR)?;
    collector.set_nonblocking(true)?;
    let set_password = |password: &str| {
        cluster.apply(&json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "store" },
            "stringData": { "password": password, "headers": "x-tenant=blue" },
        }))
    };
    set_password("first")?;
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "store" },
        "spec": {
            "members": 1,
            "resources": { "requests": { "cpu": "10m" } },
            "auth": { "secretName": "store" },
            // With TLS, the certificate limits the names.
            "tls": { "clients": "Plaintext" },
            "allowedHosts": ["store.example"],
            "tracing": { "endpoint": format!("http://{COLLECTOR}"), "headersSecretName": "store" },
        },
    }))?;
    let store = Resource {
        cluster: cluster.clone(),
        kind: "raftcluster",
        name: "store",
    };
    store.wait_ready()?;
    let url = format!("{}/kv/key", store.endpoints()?[0]);
    let put = |password: &str, host: &str| {
        let mut curl = Command::new("curl");
        curl.args([
            "-sS",
            "--noproxy",
            "*",
            "-m",
            "30",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
        ]);
        curl.args(["--oauth2-bearer", password, "-H", &format!("Host: {host}")]);
        curl.args(["-X", "PUT", "-d", "value", &url]);
        run(curl)
    };
    ensure!(put("first", "other.example")? == "403");
    ensure!(put("second", "store.example")? == "401");
    ensure!(put("first", "store.example")? == "201");
    set_password("second")?;
    wait("the new password works", || {
        Ok(put("second", "store.example")?
            .starts_with('2')
            .then_some(()))
    })?;
    ensure!(put("first", "store.example")? == "401");

    let (mut streams, mut bytes) = (Vec::new(), Vec::new());
    wait("the member and the operator export spans", || {
        put("second", "store.example")?;
        if let Ok((stream, _)) = collector.accept() {
            stream.set_nonblocking(true)?;
            streams.push(stream);
        }
        for stream in &mut streams {
            // It ends with `WouldBlock`, and keeps what it has read.
            let _ = stream.read_to_end(&mut bytes);
        }
        let received = String::from_utf8_lossy(&bytes);
        let expected = ["x-tenant: blue", "raft.commit", "reconcile "];
        Ok(expected
            .iter()
            .all(|text| received.contains(text))
            .then_some(()))
    })?;
    store.delete()
}

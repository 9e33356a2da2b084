//! The time of CNI ADD, from the start of the plugin's process to its exit.

use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::node::{self, Node};
use super::summary;
use crate::output::Output;

/// The folder of Debian's containernetworking-plugins.
const REFERENCE_PLUGINS: &str = "/usr/lib/cni";

/// The plugins take turns. quorate-net's time includes its agent applying a policy that selects every pod, as target and peer.
pub fn measure(node: &Node, pods: u8, out: &mut Output) -> Result<()> {
    let pod = |number| {
        json!({
            "metadata": { "name": format!("p{number}") },
            "spec": { "nodeName": node::NAME, "containers": [{ "name": "main", "image": "none" }] },
        })
    };
    node.send(
        "POST",
        "/api/v1/namespaces/default/pods",
        (0..pods).map(pod),
    )?;
    let policy = json!({
        "metadata": { "name": "same-namespace" },
        "spec": { "podSelector": {}, "ingress": [{ "from": [{ "podSelector": {} }] }] },
    });
    let policies = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies";
    node.send("POST", policies, [policy])?;

    let (_agent, folder) = (node.start_agent()?, node.folder.path());
    let installed = folder.join("05-quorate-net.conflist");
    node::wait("the agent", Duration::from_millis(50), || {
        installed.exists()
    })?;
    let list: Value = serde_json::from_slice(&std::fs::read(installed)?)?;
    let reference = |plugin: &str, subnet: &str| {
        let ipam = json!({ "type": "host-local", "subnet": subnet, "routes": [{ "dst": "0.0.0.0/0" }], "dataDir": folder.join("ipam") });
        let config = json!({ "type": plugin, "isGateway": true, "ipam": ipam });
        (Path::new(REFERENCE_PLUGINS), config, Vec::new())
    };
    let mut plugins = [
        (folder, list["plugins"][0].clone(), Vec::new()),
        reference("bridge", "198.18.2.0/24"),
        reference("ptp", "198.18.3.0/24"),
    ];
    let mut sandboxes = Vec::new();
    for number in 0..pods {
        for (folder, config, times) in &mut plugins {
            let sandbox = node::in_new_namespace(|| Ok(File::open("/proc/thread-self/ns/net")?))?;
            times.push(add(folder, config.clone(), number, &sandbox)?);
            sandboxes.push(sandbox);
        }
    }
    out.line(&format!(
        "ADD of {pods} pods\nplugin       median ms    max ms"
    ))?;
    for (_, config, times) in &plugins {
        let name = config["type"].as_str().context("no type")?;
        out.line(&format!("{name:<12} {}", summary(times)))?;
    }
    Ok(())
}

fn add(folder: &Path, mut config: Value, pod: u8, sandbox: &File) -> Result<f64> {
    let plugin = folder.join(config["type"].as_str().context("no type")?);
    config["name"] = config["type"].clone();
    config["cniVersion"] = "1.0.0".into();
    let namespace = format!("/proc/{}/fd/{}", std::process::id(), sandbox.as_raw_fd());
    let arguments = format!("IgnoreUnknown=1;K8S_POD_NAMESPACE=default;K8S_POD_NAME=p{pod}");
    let mut command = Command::new(&plugin);
    command.env("CNI_PATH", folder).envs([
        ("CNI_COMMAND", "ADD"),
        ("CNI_CONTAINERID", &format!("c{pod}")),
        ("CNI_NETNS", &namespace),
        ("CNI_IFNAME", "eth0"),
        ("CNI_ARGS", &arguments),
    ]);
    let started = Instant::now();
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.with_context(|| format!("cannot run {}", plugin.display()))?;
    (child.stdin.take().context("no stdin")?).write_all(config.to_string().as_bytes())?;
    let output = child.wait_with_output()?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{}: {printed}", plugin.display());
    Ok(started.elapsed().as_secs_f64() * 1e3)
}

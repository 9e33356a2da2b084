//! Installs the plugin and its configuration for the container runtime, and removes them.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ipnet::Ipv4Net;
use serde_json::{Value, json};

use super::Folders;
use crate::cni::{MAX_PREFIX_LENGTH, PLUGIN};
use crate::files;

/// The runtime uses the first file in lexical order, and most plugins start theirs with `10-`.
const CONFIG: &str = "05-quorate-net.conflist";

pub fn binary(folders: &Folders) -> Result<()> {
    let copy = |path: &Path| std::fs::copy("/proc/self/exe", path).map(drop);
    files::replace(&folders.cni_bin_dir.join(PLUGIN), copy)
}

/// Writes the configuration of the whole network. The kubelet reports the node Ready once it exists.
pub fn network_config(folders: &Folders, subnet: Ipv4Net, mtu: Option<u32>) -> Result<()> {
    ensure!(
        subnet.prefix_len() <= MAX_PREFIX_LENGTH,
        "the node's pod CIDR {subnet} is too small for a gateway and a pod"
    );
    let mut plugin = json!({
        "type": PLUGIN, "subnet": subnet.to_string(), "stateDir": folders.state_dir,
    });
    if let Some(mtu) = mtu {
        // The loopback's MTU exceeds that of a veth.
        plugin["mtu"] = mtu.min(u16::MAX.into()).into();
    }
    let mut config = json!({ "cniVersion": "1.0.0", "name": PLUGIN });
    // `portmap` implements hostPort. Many nodes have a version that refuses CNI 1.1.
    if folders
        .cni_bin_dir
        .join("portmap")
        .symlink_metadata()
        .is_ok()
    {
        let portmap = json!({ "type": "portmap", "capabilities": { "portMappings": true } });
        config["plugins"] = json!([plugin, portmap]);
    } else {
        config["plugins"] = json!([plugin]);
        config["cniVersions"] = json!(["1.0.0", "1.1.0"]);
    }
    write_if_changed(&folders.cni_conf_dir.join(CONFIG), &config)
}

/// Fails if this node's pods depend on rules that `--policy-only` would remove.
pub fn require_other_network(folders: &Folders) -> Result<()> {
    ensure!(
        !folders.cni_conf_dir.join(CONFIG).exists(),
        "quorate-net is this node's network: uninstall it before you use --policy-only"
    );
    Ok(())
}

/// Appends the plugin to the configuration that the runtime uses.
pub fn chained_config(folders: &Folders) -> Result<()> {
    let folder = folders.cni_conf_dir.display();
    let configs = configs(folders)?;
    let path = (configs.first())
        .with_context(|| format!("{folder} has no CNI configuration to add the plugin to"))?;
    let mut config = read(path)?;
    let plugins = (config.get_mut("plugins").and_then(Value::as_array_mut)).with_context(|| {
        let path = path.display();
        format!("{path} has no list of plugins: convert it to a .conflist")
    })?;
    plugins.retain(|plugin| plugin["type"] != PLUGIN);
    plugins.push(json!({ "type": PLUGIN, "policyOnly": true, "stateDir": folders.state_dir }));
    write_if_changed(path, &config)
}

/// Removes the configuration before the binary, so that the runtime never names a missing plugin.
pub fn remove(folders: &Folders) -> Result<()> {
    files::remove(&folders.cni_conf_dir.join(CONFIG))?;
    for path in configs(folders)? {
        // The agent has not written to a file that it cannot parse.
        let Ok(mut config) = read(&path) else {
            continue;
        };
        if let Some(Value::Array(plugins)) = config.get_mut("plugins") {
            plugins.retain(|plugin| plugin["type"] != PLUGIN);
            write_if_changed(&path, &config)?;
        }
    }
    files::remove(&folders.cni_bin_dir.join(PLUGIN))
}

/// The configuration files, in the runtime's order.
fn configs(folders: &Folders) -> Result<Vec<PathBuf>> {
    let folder = &folders.cni_conf_dir;
    let entries =
        (folder.read_dir()).with_context(|| format!("cannot list {}", folder.display()))?;
    let paths = entries.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<Result<Vec<_>>>()?;
    let is_config = |it: &std::ffi::OsStr| it == "conflist" || it == "conf" || it == "json";
    paths.retain(|path| path.extension().is_some_and(is_config));
    paths.sort();
    Ok(paths)
}

fn read(path: &Path) -> Result<Value> {
    let json = files::read(path)?.unwrap_or_default();
    serde_json::from_slice(&json).with_context(|| format!("{} is not JSON", path.display()))
}

fn write_if_changed(path: &Path, config: &Value) -> Result<()> {
    if read(path).is_ok_and(|current| current == *config) {
        return Ok(());
    }
    // Another plugin's file may hold credentials, so it keeps its mode.
    let permissions = path.metadata().map(|metadata| metadata.permissions());
    files::replace(path, |temporary| {
        let file = std::fs::File::create(temporary)?;
        permissions.map_or(Ok(()), |it| file.set_permissions(it))?;
        Ok(serde_json::to_writer_pretty(file, config)?)
    })
}

//! A node of the Kubernetes test cluster: containerd, kubelet and a service proxy in their own network and mount namespaces. It
//! has private /run, /var/lib and /var/log, so default paths work and its mounts disappear with it.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use quorate_devtools::tool;
use rustix::process::Pid;
use serde_json::{Value, json};

use super::addresses::{IpFamily, Node};
use super::archive::{File, Image};
use super::build::Binaries;
use super::cgroups;
use super::control_plane::Options;
use super::network;
use super::paths::{ClusterPaths, write};
use super::process;

/// The directory of Debian's containernetworking-plugins.
const PLUGINS: &str = "/usr/lib/cni";

/// A node's folders of CNI plugins and configurations. It sees links to them in /var/lib, so one DaemonSet can mount them.
pub const CNI_BIN: &str = "cni-bin";
pub const CNI_CONF: &str = "cni-conf";

/// The sandbox image.
pub const PAUSE: &str = "quorate.local/pause:1";

/// Mounts are made private first, so that none reaches the host, and then shared, as kubelet requires.
const ENTER: &str = r#"
mount --make-rshared /
mount --bind "$1/run" /run
mount --bind "$1/lib" /var/lib
mount --bind "$1/log" /var/log
shift
exec "$@"
"#;

/// Starts a node's containerd in a new mount namespace, which the other components enter by its pid.
pub fn start_runtime(paths: &ClusterPaths, node: Node, options: &Options) -> Result<Pid> {
    let folder = paths.node(node);
    for name in ["run", "lib", "log"] {
        std::fs::create_dir_all(folder.join(name))?;
    }
    cgroups::make(node)?;
    if options.on_quorate {
        // Three unoptimised members take more CPU than etcd. Busy pods would leave the API server too little.
        cgroups::halve_cpu_weight(node)?;
    }
    plugins(&folder, options)?;
    std::fs::create_dir_all(folder.join(CNI_CONF))?;
    for name in [CNI_BIN, CNI_CONF] {
        let link = folder.join("lib").join(name);
        if !link.exists() {
            std::os::unix::fs::symlink(folder.join(name), link)?;
        }
    }
    // A restored node keeps its file, to which quorate-net may have added itself.
    let pods = folder.join(CNI_CONF).join("10-pods.conflist");
    if options.network.is_built_in() && !pods.exists() {
        write(
            &pods,
            cni(node, plugin_name(options)?, options.ip_family).to_string(),
        )?;
    }
    let config = folder.join("containerd.toml");
    write(&config, containerd(&folder))?;
    let (folder, config) = (folder.display().to_string(), config.display().to_string());
    let net = format!("--net={}", network::namespace(node).display());
    let line = [
        &net,
        "unshare",
        "--mount",
        "--propagation=private",
        "sh",
        "-ec",
        ENTER,
        "sh",
        &folder,
        "containerd",
        "--config",
        &config,
    ];
    start(paths, node, "containerd", &line)
}

/// Waits for containerd and gives it the pause image.
pub fn load_pause(paths: &ClusterPaths, node: Node) -> Result<()> {
    let socket = paths.containerd(node);
    process::wait(
        &format!("containerd of {node}"),
        super::START_SECONDS,
        || Ok(socket.exists()),
    )?;
    load(paths, node, &pause_archive(paths))
}

/// Makes the pause image.
pub fn write_pause(paths: &ClusterPaths, binaries: &Binaries) -> Result<()> {
    let program = File {
        path: "/pause".into(),
        mode: 0o755,
        content: std::fs::read(binaries.path("pause")?)?,
    };
    let image = Image {
        name: PAUSE.into(),
        entrypoint: vec!["/pause".into()],
        layers: vec![vec![program]],
        ..Image::default()
    };
    write(&pause_archive(paths), image.archive()?.0)
}

fn pause_archive(paths: &ClusterPaths) -> PathBuf {
    paths.state().join("pause.tar")
}

/// Loads an image's archive into a node.
pub fn load(paths: &ClusterPaths, node: Node, archive: &Path) -> Result<()> {
    let socket = paths.containerd(node).display().to_string();
    let archive = archive.display().to_string();
    let line = ["-a", &socket, "-n", "k8s.io", "images", "import", &archive];
    tool::run("ctr", &line).with_context(|| {
        format!("cannot load the image into {node}; if it was killed, run `cargo xtask cluster restore {node}`")
    })?;
    Ok(())
}

/// Starts its kubelet and service proxy.
pub fn start_rest(
    paths: &ClusterPaths,
    node: Node,
    runtime: Pid,
    binaries: &Binaries,
    options: &Options,
) -> Result<()> {
    let folder = paths.node(node);
    let config = folder.join("kubelet.json");
    write(&config, kubelet(paths, node, options).to_string())?;
    write(&folder.join("resolv.conf"), "")?;
    let net = format!("--net={}", network::namespace(node).display());
    let mount = format!("--mount=/proc/{}/ns/mnt", runtime.as_raw_nonzero());
    let kubeconfig = format!(
        "--kubeconfig={}",
        paths.kubeconfig(&node.to_string()).display()
    );
    let name = format!("--hostname-override={node}");
    let program = binaries.path("kubelet")?.display().to_string();
    let line = [
        &net,
        &mount,
        &program,
        &format!("--config={}", config.display()),
        &kubeconfig,
        &name,
        &format!("--node-ip={}", node.address(options.ip_family)),
        &format!("--node-labels=topology.kubernetes.io/zone={}", node.zone()),
    ];
    start(paths, node, "kubelet", &line.map(String::as_str))?;
    if !options.network.is_built_in() {
        return Ok(());
    }

    let kubeconfig = format!("--kubeconfig={}", paths.kubeconfig("proxy").display());
    let own = match &options.service_proxy {
        Some(program) => program.display().to_string(),
        None => binaries.path("kube-proxy")?.display().to_string(),
    };
    let mut line = vec![net.as_str(), &mount, &own, &kubeconfig, &name];
    if options.service_proxy.is_none() {
        // The limits of connection tracking belong to the host.
        let ours = [
            "--proxy-mode=iptables",
            "--conntrack-max-per-core=0",
            "--conntrack-min=0",
        ];
        line.extend(ours);
    }
    start(paths, node, "proxy", &line)?;
    Ok(())
}

fn start(paths: &ClusterPaths, node: Node, part: &str, line: &[&str]) -> Result<Pid> {
    let line: Vec<String> = line.iter().map(|s| (*s).to_owned()).collect();
    process::start(
        paths,
        &format!("{node}/{part}"),
        Path::new("nsenter"),
        &line,
    )
}

/// Ends everything that runs on a node, at once.
pub fn kill(paths: &ClusterPaths, node: Node) -> Result<()> {
    let prefix = format!("{node}/");
    process::kill_all(|| {
        let mut pids = cgroups::processes(node)?;
        let running = process::running(paths)?.into_iter();
        pids.extend(
            running
                .filter(|p| p.part.starts_with(&prefix))
                .map(|p| p.pid),
        );
        Ok(pids)
    })
}

/// Clears /run, as a reboot does. IP allocations stay in /var/lib, so that a dead pod's address is not reused while clients still
/// call it.
pub fn clear_run_dir(paths: &ClusterPaths, node: Node) -> Result<()> {
    std::fs::remove_dir_all(paths.node(node).join("run")).context("cannot empty /run")
}

/// A folder with Debian's plugins and the replacement, because containerd searches only one.
fn plugins(folder: &Path, options: &Options) -> Result<()> {
    let bin = folder.join(CNI_BIN);
    if bin.exists() {
        return Ok(());
    }
    std::fs::create_dir_all(&bin)?;
    for entry in std::fs::read_dir(PLUGINS)? {
        let entry = entry?;
        std::os::unix::fs::symlink(entry.path(), bin.join(entry.file_name()))?;
    }
    if let Some(program) = &options.cni {
        let link = bin.join(plugin_name(options)?);
        if link.exists() {
            std::fs::remove_file(&link)?;
        }
        std::os::unix::fs::symlink(program, link)?;
    }
    Ok(())
}

fn plugin_name(options: &Options) -> Result<&str> {
    let Some(program) = &options.cni else {
        return Ok("bridge");
    };
    let name = program.file_name().and_then(|name| name.to_str());
    name.with_context(|| format!("{} is not the path of a program", program.display()))
}

fn cni(node: Node, plugin: &str, family: IpFamily) -> Value {
    let mut pods = json!({
        "type": plugin,
        "ipam": {
            "type": "host-local",
            "ranges": [[{"subnet": node.pods(family)}]],
            "routes": [{"dst": family.everywhere()}],
        },
    });
    if plugin == "bridge" {
        pods["bridge"] = json!("cni0");
        pods["isGateway"] = json!(true);
        pods["hairpinMode"] = json!(true);
    }
    json!({
        "cniVersion": "0.4.0",
        "name": "pods",
        "plugins": [pods, {"type": "portmap", "capabilities": {"portMappings": true}}],
    })
}

/// `restrict_oom_score_adj`: where root lacks CAP_SYS_RESOURCE every sandbox would die without it.
fn containerd(folder: &Path) -> String {
    let folder = folder.display();
    format!(
        r#"version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE}"
  restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "{folder}/{CNI_BIN}"
  conf_dir = "{folder}/{CNI_CONF}"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
"#
    )
}

fn kubelet(paths: &ClusterPaths, node: Node, options: &Options) -> Value {
    let node_grace = options.node_grace;
    let file = |name: String| paths.certificates().join(name);
    json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": node.address(options.ip_family),
        "authentication": {"x509": {"clientCAFile": file("ca.crt".into())}},
        "tlsCertFile": file(format!("{node}.crt")),
        "tlsPrivateKeyFile": file(format!("{node}.key")),
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupDriver": "cgroupfs",
        "cgroupRoot": format!("/{}", node.machine()),
        "clusterDNS": [options.ip_family.host()],
        "clusterDomain": "cluster.local",
        // An empty file: pods must not use the host's DNS servers.
        "resolvConf": paths.node(node).join("resolv.conf"),
        "failSwapOn": false,
        "healthzPort": 0,
        // kubelet renews its lease four times per duration, so this gives four renewals per grace period.
        "nodeLeaseDurationSeconds": node_grace,
        "nodeStatusUpdateFrequency": format!("{}s", node_grace / 4),
        "syncFrequency": format!("{}s", options.sync_period),
        // The disk is shared with the whole machine, so evicting pods would not free it.
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {
            "memory.available": "50Mi",
            "nodefs.available": "1%",
            "nodefs.inodesFree": "1%",
            "imagefs.available": "1%",
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_custom_plugin_gets_the_pod_range_and_no_bridge_settings() {
        let options = Options {
            cni: Some("/x/quorate-cni".into()),
            ..Options::default()
        };
        let plugin = plugin_name(&options).unwrap();
        let config = cni(Node::ALL[1], plugin, IpFamily::Ipv4);
        let pods = &config["plugins"][0];
        assert_eq!(pods["type"], "quorate-cni");
        assert_eq!(pods["ipam"]["ranges"][0][0]["subnet"], "198.18.2.0/24");
        assert!(pods.get("bridge").is_none());
    }

    #[test]
    fn the_bridge_is_a_gateway_without_masquerading() {
        let config = cni(Node::ALL[0], "bridge", IpFamily::Ipv4);
        assert_eq!(config["plugins"][0]["isGateway"], true);
        assert!(config["plugins"][0].get("ipMasq").is_none());
    }

    #[test]
    fn containerd_uses_only_local_images() {
        assert!(containerd(Path::new("/c")).contains("sandbox_image = \"quorate.local/pause:1\""));
    }
}

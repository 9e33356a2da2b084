//! `cargo xtask cluster`: a real Kubernetes test cluster of three nodes in three zones on this machine, without Docker or a
//! virtual machine.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod addresses;
pub mod archive;
mod argo_rollouts;
mod build;
mod certificates;
mod cgroups;
mod chaos_mesh;
mod control_plane;
mod kubectl;
mod metrics_server;
mod network;
mod node;
mod paths;
pub mod pod_network;
mod process;
pub mod program;
mod status;
mod storage;
mod volumes;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use clap::Subcommand;
use quorate_devtools::say::say;
use quorate_devtools::shipped::Profile;
use quorate_devtools::tool;

use addresses::{IpFamily, Node};
use build::Binaries;
use control_plane::Options;
use kubectl::Kubectl;
use paths::ClusterPaths;
use pod_network::Network;

pub use build::{binary, sources};
pub use cgroups::{CONTAINER_CGROUP, hierarchies as cgroup_hierarchies};
pub use process::{kill_all, with_folder_in_env};

/// How long each component may take to start. An emulated processor needs minutes.
const START_SECONDS: u64 = 300;

/// What to do with the cluster.
#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Builds what is missing, starts the cluster and waits until its nodes are Ready.
    #[command(
        after_help = "Examples:\n  cargo xtask cluster up\n  cargo xtask cluster up --network quorate\n  cargo xtask cluster up --scheduler target/release/my-scheduler"
    )]
    Up(Options),
    /// Only builds what is missing, so that `up` takes seconds.
    #[command(after_help = "Example:\n  cargo xtask cluster build")]
    Build,
    /// Stops the cluster and removes its state, also after a crash. The binaries are kept.
    #[command(after_help = "Example:\n  cargo xtask cluster down")]
    Down,
    /// Shows what runs, and the nodes as Kubernetes sees them.
    #[command(after_help = "Example:\n  cargo xtask cluster status")]
    Status,
    /// Disconnects a node from the network. It keeps running.
    #[command(after_help = "Example:\n  cargo xtask cluster cut node2")]
    Cut(NodeArgs),
    /// Reconnects a node.
    #[command(after_help = "Example:\n  cargo xtask cluster heal node2")]
    Heal(NodeArgs),
    /// Kills a node with everything on it, as a power cut does.
    #[command(after_help = "Example:\n  cargo xtask cluster kill node2")]
    Kill(NodeArgs),
    /// Starts a killed node again, as after a reboot.
    #[command(after_help = "Example:\n  cargo xtask cluster restore node2")]
    Restore(NodeArgs),
    /// Installs Chaos Mesh, which runs the experiments in `chaos-mesh/`.
    #[command(
        after_help = "Example:\n  cargo xtask cluster chaos-mesh\n  kubectl apply --dry-run=server --recursive -f chaos-mesh"
    )]
    ChaosMesh,
    /// Installs Argo Rollouts, which analyses upgrades if the operator has a Prometheus.
    #[command(
        after_help = "Example:\n  cargo xtask cluster argo-rollouts\n  kubectl get analysisruns --all-namespaces"
    )]
    ArgoRollouts(argo_rollouts::Options),
    /// Installs metrics-server, which HorizontalPodAutoscalers need.
    #[command(after_help = "Example:\n  cargo xtask cluster metrics-server\n  kubectl top pods")]
    MetricsServer,
    /// The volume provisioner; `up` starts it.
    #[command(hide = true)]
    Provision(volumes::Provision),
    /// Kills the leaders of `up --on-quorate`, which starts it.
    #[command(hide = true)]
    KillLeaders {
        /// The state folder of `quorate up`.
        state: PathBuf,
    },
}

/// Which node.
#[derive(Debug, clap::Args)]
pub struct NodeArgs {
    /// node1, node2 or node3.
    node: Node,
}

impl Cluster {
    /// Runs the command. `root` is lazy, because the provisioner runs outside the repository.
    pub fn run(&self, root: impl FnOnce() -> Result<PathBuf>) -> Result<()> {
        if let Self::Provision(provision) = self {
            return provision.run();
        }
        if let Self::KillLeaders { state } = self {
            return storage::kill_leaders(state);
        }
        let root = &root()?;
        let paths = ClusterPaths::for_user()?;
        if let Self::Status = self {
            return status::show(root, &paths);
        }
        if let Self::Build = self {
            let _lock = paths.lock()?;
            return Binaries::build(root, &paths).map(drop);
        }
        require_root()?;
        let _lock = paths.lock()?;
        match self {
            Self::Up(options) => up(root, &paths, options),
            Self::Down => down(&paths),
            Self::Cut(of) => {
                require_running(&paths).and_then(|()| network::set_connected(of.node, false))
            }
            Self::Heal(of) => heal(&paths, of.node),
            Self::Kill(of) => kill(&paths, of.node),
            Self::Restore(of) => restore(root, &paths, of.node),
            Self::ChaosMesh => {
                require_running(&paths).and_then(|()| chaos_mesh::install(root, &paths))
            }
            Self::MetricsServer => {
                require_running(&paths).and_then(|()| metrics_server::install(root, &paths))
            }
            Self::ArgoRollouts(options) => {
                require_running(&paths).and_then(|()| argo_rollouts::install(root, &paths, options))
            }
            Self::Status | Self::Build | Self::Provision(_) | Self::KillLeaders { .. } => Ok(()),
        }
    }
}

/// The running cluster, for loading images.
#[derive(Debug)]
pub struct Running(ClusterPaths);

impl Running {
    /// Finds the running cluster.
    pub fn find() -> Result<Self> {
        require_root()?;
        let paths = ClusterPaths::for_user()?;
        require_running(&paths)?;
        Ok(Self(paths))
    }

    /// Loads an image's archive into every node.
    pub fn load(&self, archive: &Path) -> Result<()> {
        let _lock = self.0.lock()?;
        std::thread::scope(|scope| {
            let loads =
                Node::ALL.map(|node| scope.spawn(move || node::load(&self.0, node, archive)));
            loads
                .into_iter()
                .try_for_each(|load| load.join().expect("loading does not panic"))
        })
    }
}

/// The path of one of the binaries that the cluster runs, which are installed first if they are missing.
pub fn installed(root: &Path, name: &str) -> Result<PathBuf> {
    let paths = ClusterPaths::for_user()?;
    if let Some(binaries) = Binaries::found(root, &paths)? {
        return binaries.path(name);
    }
    let _lock = paths.lock()?;
    Binaries::build(root, &paths)?.path(name)
}

fn up(root: &Path, paths: &ClusterPaths, options: &Options) -> Result<()> {
    require_tools()?;
    ensure!(
        options.network.is_built_in() || options.cni.is_none() && options.service_proxy.is_none(),
        "--network quorate has its own plugin and proxy: omit --cni and --service-proxy"
    );
    ensure!(
        options.ip_family == IpFamily::Ipv4 || options.network == Network::Bridge,
        "the pod network supports only IPv4: omit --network or --ip-family"
    );
    let net_binary = match (options.network, &options.net_binary) {
        (Network::Bridge, None) => None,
        (Network::Bridge, Some(_)) => {
            bail!("--net-binary needs --network quorate or quorate-policy")
        }
        (_, Some(given)) => Some(given.clone()),
        (_, None) => Some(pod_network::build(Profile::Dev)?),
    };
    let binaries = Binaries::build(root, paths)?;
    if paths.state().exists() || !process::running(paths)?.is_empty() {
        bail!("a cluster or its leftovers already exist: run `cargo xtask cluster down`");
    }
    let started = Instant::now();
    let options = options.save(paths)?;
    start(root, paths, &binaries, &options, net_binary.as_deref()).with_context(|| {
        let logs = paths.state().join("logs");
        format!(
            "the cluster did not start: see {}, then `cargo xtask cluster down`",
            logs.display()
        )
    })?;
    let folder = |name| {
        let path = binaries.path(name)?;
        let folder = path.parent().context("no folder")?;
        Ok::<_, anyhow::Error>(folder.display().to_string())
    };
    say(format!(
        "{} Ready after {:.1} s\n\nexport KUBECONFIG={}\nexport PATH={}:{}:$PATH",
        if options.minimal {
            "the control plane is"
        } else {
            "three nodes are"
        },
        started.elapsed().as_secs_f64(),
        paths.kubeconfig("admin").display(),
        folder("kubectl")?,
        folder("helm")?,
    ))
}

fn start(
    root: &Path,
    paths: &ClusterPaths,
    binaries: &Binaries,
    options: &Options,
    net_binary: Option<&Path>,
) -> Result<()> {
    certificates::write_all(paths, options.ip_family)?;
    network::create(options.network, options.ip_family)?;
    control_plane::start_api(paths, binaries, options)?;
    node::write_pause(paths, binaries)?;
    let nodes: &[Node] = if options.minimal { &[] } else { &Node::ALL };
    let mut runtimes = Vec::new();
    for &node in nodes {
        runtimes.push((node, node::start_runtime(paths, node, options)?));
    }
    for &node in nodes {
        node::load_pause(paths, node)?;
    }
    let kubectl = Kubectl::new(paths, binaries)?;
    process::wait("the API server", START_SECONDS, || {
        Ok(kubectl.run(&["get", "--raw", "/readyz"]).is_ok())
    })?;
    say("the API server is ready")?;
    kubectl.apply(&volumes::objects())?;
    control_plane::start_rest(paths, binaries, options)?;
    for (node, runtime) in runtimes {
        node::start_rest(paths, node, runtime, binaries, options)?;
    }
    if let Some(binary) = net_binary {
        pod_network::install(root, paths, binaries, options.network, binary)?;
    }
    process::wait("the nodes", START_SECONDS, || {
        Ok(kubectl.ready_nodes()? == nodes.len())
    })?;
    process::wait("the default service account", START_SECONDS, || {
        Ok(kubectl.run(&["get", "serviceaccount", "default"]).is_ok())
    })?;
    if options.on_quorate {
        storage::start_killer(paths)?;
    }
    Ok(())
}

/// Kills everything, since no state is kept. Processes that would restart others are killed first.
fn down(paths: &ClusterPaths) -> Result<()> {
    for node in Node::ALL {
        node::kill(paths, node)?;
    }
    process::kill_all(|| {
        Ok(process::running(paths)?
            .into_iter()
            .map(|p| p.pid)
            .collect())
    })?;
    storage::stop(paths)?;
    for node in Node::ALL {
        cgroups::remove(node)?;
    }
    network::remove()?;
    if paths.state().exists() {
        std::fs::remove_dir_all(paths.state())?;
    }
    say("the cluster is down; only its binaries are kept")
}

fn heal(paths: &ClusterPaths, node: Node) -> Result<()> {
    require_running(paths)?;
    ensure!(
        status::is_running(paths, node)?,
        "{node} was killed, not partitioned: `cargo xtask cluster restore {node}` starts it again"
    );
    network::set_connected(node, true)
}

fn kill(paths: &ClusterPaths, node: Node) -> Result<()> {
    require_running(paths)?;
    // Disconnect first: a machine that loses power closes no connections.
    network::set_connected(node, false)?;
    node::kill(paths, node)
}

fn restore(root: &Path, paths: &ClusterPaths, node: Node) -> Result<()> {
    require_running(paths)?;
    let options = Options::load(paths)?;
    let binaries = Binaries::found(root, paths)?
        .context("the cluster's binaries are missing: run `cargo xtask cluster down`, then `up`")?;
    ensure!(
        !status::is_running(paths, node)?,
        "{node} is running: run `cargo xtask cluster kill {node}` first, or `heal {node}` if it is partitioned"
    );
    // Some of its processes may still run if it was killed externally.
    node::kill(paths, node)?;
    cgroups::remove(node)?;
    node::clear_run_dir(paths, node)?;
    network::delete_pod_links(node)?;
    network::set_connected(node, true)?;
    let runtime = node::start_runtime(paths, node, &options)?;
    node::load_pause(paths, node)?;
    node::start_rest(paths, node, runtime, &binaries, &options)
}

fn require_root() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "a cluster needs network namespaces and cgroups: please run this as root"
    );
    Ok(())
}

fn require_running(paths: &ClusterPaths) -> Result<()> {
    ensure!(
        paths.state().exists(),
        "there is no cluster: `cargo xtask cluster up` starts one"
    );
    Ok(())
}

/// Checks for one program of each required Debian package.
fn require_tools() -> Result<()> {
    let needed = [
        ("containerd", "containerd"),
        ("runc", "runc"),
        ("/usr/lib/cni/bridge", "containernetworking-plugins"),
        ("iptables", "iptables"),
        ("conntrack", "conntrack"),
        ("ipset", "ipset"),
        ("socat", "socat"),
        ("nsenter", "util-linux"),
    ];
    // Docker's packages put runc in another folder than Debian's. `join` keeps an absolute path.
    let path = tool::path();
    let is_present = |program| std::env::split_paths(&path).any(|it| it.join(program).exists());
    let missing = needed.iter().filter(|(program, _)| !is_present(program));
    let missing: Vec<&str> = missing.map(|(_, package)| *package).collect();
    let list = missing.join(" ");
    ensure!(
        missing.is_empty(),
        "please install: apt-get install --no-install-recommends {list}"
    );
    Ok(())
}

//! Starts the control plane of the Kubernetes test cluster, as processes on the host.

use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::addresses::{API_PORT, IpFamily};
use super::build::Binaries;
use super::paths::{ClusterPaths, write};
use super::pod_network::Network;
use super::{process, storage};

/// Overrides of the cluster's defaults.
#[derive(Debug, Default, clap::Args, Serialize, Deserialize)]
pub struct Options {
    /// Seconds without a heartbeat before Kubernetes marks a node NotReady.
    #[arg(long, value_name = "SECONDS", default_value_t = 20, value_parser = clap::value_parser!(u8).range(4..=120))]
    pub node_grace: u8,
    /// The kubelets' syncFrequency, which bounds how soon a changed Secret reaches a pod.
    /// Kubernetes' own default is 60.
    #[arg(long, value_name = "SECONDS", default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..))]
    #[serde(default)]
    pub sync_period: u8,
    /// Enables the admission plugin OwnerReferencesPermissionEnforcement, as OpenShift does.
    #[arg(long)]
    #[serde(default)]
    pub enforce_owner_references: bool,
    /// Starts only etcd, the API server and the StatefulSet and ServiceAccount controllers, without audit log or fsync. For
    /// benchmarks with thousands of simulated pods.
    #[arg(long)]
    #[serde(default)]
    pub minimal: bool,
    /// Replaces etcd with a three-member RaftCluster, whose leader is killed every 30 s.
    #[arg(long, env = "QUORATE_TEST_ON_QUORATE")]
    #[serde(default)]
    pub on_quorate: bool,
    /// The only IP family of the nodes, pods and Services.
    #[arg(long, value_enum, default_value_t)]
    #[serde(default)]
    pub ip_family: IpFamily,
    /// The pod network.
    #[arg(
        long,
        value_enum,
        default_value_t,
        env = "QUORATE_TEST_NETWORK",
        conflicts_with = "minimal"
    )]
    #[serde(default)]
    pub network: Network,
    /// The quorate-net that --network installs, in place of a build in the dev profile.
    #[arg(long, value_name = "PROGRAM", env = "QUORATE_TEST_NET_BINARY")]
    pub net_binary: Option<PathBuf>,
    /// A CNI plugin in place of `bridge`: it gets the pods' range from the same IPAM and no other option.
    #[arg(long, value_name = "PROGRAM")]
    pub cni: Option<PathBuf>,
    /// A service proxy in place of kube-proxy, started on each node with --kubeconfig and --hostname-override.
    #[arg(long, value_name = "PROGRAM")]
    pub service_proxy: Option<PathBuf>,
    /// A scheduler in place of kube-scheduler, started with --kubeconfig.
    #[arg(long, value_name = "PROGRAM")]
    pub scheduler: Option<PathBuf>,
}

impl Options {
    /// Resolves the programs' paths and saves the options for [`Options::load`].
    pub fn save(&self, paths: &ClusterPaths) -> Result<Self> {
        let found = |program: &Option<PathBuf>| -> Result<Option<PathBuf>> {
            let path = program.as_ref().map(|path| {
                std::fs::canonicalize(path)
                    .with_context(|| format!("there is no {}", path.display()))
            });
            path.transpose()
        };
        let all = Self {
            node_grace: self.node_grace,
            sync_period: self.sync_period,
            enforce_owner_references: self.enforce_owner_references,
            minimal: self.minimal,
            on_quorate: self.on_quorate,
            ip_family: self.ip_family,
            network: self.network,
            net_binary: found(&self.net_binary)?,
            cni: found(&self.cni)?,
            service_proxy: found(&self.service_proxy)?,
            scheduler: found(&self.scheduler)?,
        };
        write(&Self::file(paths), serde_json::to_vec(&all)?)?;
        Ok(all)
    }

    /// The options that `up` saved, so that a restored node is configured as before.
    pub fn load(paths: &ClusterPaths) -> Result<Self> {
        let file = Self::file(paths);
        let text =
            std::fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        Ok(serde_json::from_slice(&text)?)
    }

    fn file(paths: &ClusterPaths) -> PathBuf {
        paths.state().join("options.json")
    }
}

/// Starts etcd and the API server, which waits for it.
pub fn start_api(paths: &ClusterPaths, binaries: &Binaries, options: &Options) -> Result<()> {
    write(
        &paths.state().join("audit-policy.json"),
        audit_policy(options).to_string(),
    )?;
    let etcd_servers = if options.on_quorate {
        storage::start(paths)?
    } else {
        process::start(
            paths,
            "etcd",
            &binaries.path("etcd")?,
            &etcd(paths, options),
        )?;
        options.ip_family.host_url("http", 2379)
    };
    process::start(
        paths,
        "apiserver",
        &binaries.path("kube-apiserver")?,
        &apiserver(paths, options, &etcd_servers),
    )?;
    Ok(())
}

/// Starts the components that depend on the API server.
pub fn start_rest(paths: &ClusterPaths, binaries: &Binaries, options: &Options) -> Result<()> {
    let manager = binaries.path("kube-controller-manager")?;
    process::start(
        paths,
        "controller-manager",
        &manager,
        &controller_manager(paths, options),
    )?;
    if options.minimal {
        return Ok(());
    }
    match &options.scheduler {
        Some(program) => {
            let arguments = [format!(
                "--kubeconfig={}",
                paths.kubeconfig("scheduler").display()
            )];
            process::start(paths, "scheduler", program, &arguments)?;
        }
        None => {
            let program = binaries.path("kube-scheduler")?;
            let mut arguments = secured(paths, "scheduler", options.ip_family);
            // If the scheduler misses the event that makes a pod schedulable, it retries only after five minutes by default.
            arguments.push("--pod-max-in-unschedulable-pods-duration=5s".into());
            process::start(paths, "scheduler", &program, &arguments)?;
        }
    }
    let corefile = paths.state().join("Corefile");
    write(&corefile, self::corefile(paths, options.ip_family))?;
    let arguments = [format!("-conf={}", corefile.display())];
    process::start(paths, "coredns", &binaries.path("coredns")?, &arguments)?;
    let kubectl = binaries.path("kubectl")?.display().to_string();
    let state = paths.state().display().to_string();
    let arguments = ["cluster".into(), "provision".into(), kubectl, state];
    process::start(paths, "provisioner", &std::env::current_exe()?, &arguments)?;
    Ok(())
}

fn etcd(paths: &ClusterPaths, options: &Options) -> Vec<String> {
    let clients = options.ip_family.host_url("http", 2379);
    let peers = options.ip_family.host_url("http", 2380);
    vec![
        "--name=quorate".into(),
        format!("--data-dir={}", paths.state().join("etcd").display()),
        format!("--listen-client-urls={clients}"),
        format!("--advertise-client-urls={clients}"),
        format!("--listen-peer-urls={peers}"),
        format!("--initial-advertise-peer-urls={peers}"),
        format!("--initial-cluster=quorate={peers}"),
        format!("--unsafe-no-fsync={}", options.minimal),
    ]
}

fn apiserver(paths: &ClusterPaths, options: &Options, etcd_servers: &str) -> Vec<String> {
    let plugins = match options.enforce_owner_references {
        true => "NodeRestriction,OwnerReferencesPermissionEnforcement",
        false => "NodeRestriction",
    };
    let certificates = paths.certificates();
    let file = |name: &str| certificates.join(name).display().to_string();
    let host = options.ip_family.host();
    vec![
        format!("--bind-address={host}"),
        format!("--advertise-address={host}"),
        format!("--secure-port={API_PORT}"),
        format!("--etcd-servers={etcd_servers}"),
        format!(
            "--service-cluster-ip-range={}",
            options.ip_family.services()
        ),
        format!("--tls-cert-file={}", file("apiserver.crt")),
        format!("--tls-private-key-file={}", file("apiserver.key")),
        format!("--client-ca-file={}", file("ca.crt")),
        format!("--kubelet-certificate-authority={}", file("ca.crt")),
        format!(
            "--kubelet-client-certificate={}",
            file("kubelet-client.crt")
        ),
        format!("--kubelet-client-key={}", file("kubelet-client.key")),
        // The host cannot resolve node names.
        "--kubelet-preferred-address-types=InternalIP".into(),
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local".into(),
        format!("--service-account-key-file={}", file("accounts.pub")),
        format!(
            "--service-account-signing-key-file={}",
            file("accounts.key")
        ),
        "--authorization-mode=Node,RBAC".into(),
        format!("--enable-admission-plugins={plugins}"),
        // The host has no service proxy: webhooks are called at their endpoints.
        "--enable-aggregator-routing=true".into(),
        // The aggregation layer, for metrics-server.
        format!("--proxy-client-cert-file={}", file("front-proxy.crt")),
        format!("--proxy-client-key-file={}", file("front-proxy.key")),
        format!("--requestheader-client-ca-file={}", file("ca.crt")),
        "--requestheader-allowed-names=front-proxy".into(),
        "--requestheader-username-headers=X-Remote-User".into(),
        "--requestheader-group-headers=X-Remote-Group".into(),
        "--requestheader-extra-headers-prefix=X-Remote-Extra-".into(),
        "--allow-privileged=true".into(),
        format!(
            "--audit-policy-file={}",
            paths.state().join("audit-policy.json").display()
        ),
        format!("--audit-log-path={}", paths.audit_log().display()),
        // No rotation, because tests read the log from its start.
        "--audit-log-maxsize=4000".into(),
    ]
}

/// Logs the metadata of every completed request, unless the cluster is minimal.
fn audit_policy(options: &Options) -> serde_json::Value {
    let level = if options.minimal { "None" } else { "Metadata" };
    json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived", "ResponseStarted"],
        "rules": [{"level": level}],
    })
}

fn controller_manager(paths: &ClusterPaths, options: &Options) -> Vec<String> {
    let certificates = paths.certificates();
    let file = |name: &str| certificates.join(name).display().to_string();
    let mut arguments = secured(paths, "controller-manager", options.ip_family);
    arguments.extend([
        "--use-service-account-credentials=true".into(),
        format!(
            "--service-account-private-key-file={}",
            file("accounts.key")
        ),
        format!("--root-ca-file={}", file("ca.crt")),
        format!("--cluster-signing-cert-file={}", file("ca.crt")),
        format!("--cluster-signing-key-file={}", file("ca.key")),
        "--allocate-node-cidrs=false".into(),
        "--node-monitor-period=1s".into(),
        format!("--node-monitor-grace-period={}s", options.node_grace),
        // The default of 20 requests per second would dominate tests with hundreds of pods.
        "--kube-api-qps=200".into(),
        "--kube-api-burst=400".into(),
    ]);
    if options.minimal {
        arguments.push("--controllers=statefulset-controller,serviceaccount-controller".into());
    }
    arguments
}

/// Flags shared by the control plane components that serve a port.
fn secured(paths: &ClusterPaths, user: &str, family: IpFamily) -> Vec<String> {
    let kubeconfig = paths.kubeconfig(user);
    let kubeconfig = kubeconfig.display();
    vec![
        format!("--bind-address={}", family.host()),
        format!("--kubeconfig={kubeconfig}"),
        format!("--authentication-kubeconfig={kubeconfig}"),
        format!("--authorization-kubeconfig={kubeconfig}"),
        format!("--cert-dir={}", paths.certificates().join(user).display()),
        // There is one instance, and leader election costs seconds.
        "--leader-elect=false".into(),
    ]
}

/// A TTL of one second, so that a rescheduled pod is found at once.
fn corefile(paths: &ClusterPaths, family: IpFamily) -> String {
    format!(
        ".:53 {{\n  bind {}\n  errors\n  kubernetes cluster.local in-addr.arpa ip6.arpa {{\n    kubeconfig {}\n    pods insecure\n    ttl 1\n  }}\n  cache 1\n}}\n",
        family.host(),
        paths.kubeconfig("coredns").display()
    )
}

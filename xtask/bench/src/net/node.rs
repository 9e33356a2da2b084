//! The node of the quorate-net benchmark: a network namespace with etcd and an API server.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use kube::config::{KubeConfigOptions, Kubeconfig};
use quorate_devtools::tool;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::process::Process;

pub const NAME: &str = "node1";
pub const ADDRESS: &str = "198.18.255.11";
const SERVICE_RANGE: &str = "198.19.0.0/16";
const CONCURRENT_REQUESTS: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(300);

pub struct Node {
    client: kube::Client,
    runtime: Runtime,
    agent: PathBuf,
    _servers: [Process; 2],
    pub folder: TempDir,
}

/// Runs `work` on a thread in a new network namespace, which its threads and processes inherit.
pub fn in_new_namespace<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let enter = || {
        // SAFETY: the call takes no pointer, and affects only this thread.
        #[expect(unsafe_code, reason = "std has no unshare")]
        if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 {
            let error = std::io::Error::last_os_error();
            return Err(error).context("cannot create a network namespace: run this as root");
        }
        work()
    };
    std::thread::scope(|scope| scope.spawn(enter).join().expect("the work does not panic"))
}

/// Polls until `holds` returns true.
pub fn wait(what: &str, interval: Duration, mut holds: impl FnMut() -> bool) -> Result<()> {
    let started = Instant::now();
    while !holds() {
        ensure!(started.elapsed() < TIMEOUT, "timed out waiting for {what}");
        std::thread::sleep(interval);
    }
    Ok(())
}

impl Node {
    /// The calling thread must be in a new namespace.
    pub fn start(etcd: &Path, api_server: &Path, agent: PathBuf) -> Result<Self> {
        tool::run("ip", &["link", "set", "lo", "up"])?;
        tool::run("ip", &["address", "add", ADDRESS, "dev", "lo"])?;
        let route = ["route", "add", SERVICE_RANGE, "dev", "lo", "src", ADDRESS];
        tool::run("ip", &route)?;
        let folder = tempfile::tempdir()?;
        let token = format!("{:x}", fastrand::u128(..));
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "bench",
            "clusters": [{ "name": "bench", "cluster": { "server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": true } }],
            "users": [{ "name": "bench", "user": { "token": token } }],
            "contexts": [{ "name": "bench", "context": { "cluster": "bench", "user": "bench" } }],
        });
        let key = rcgen::KeyPair::generate()?;
        for (file, content) in [
            ("kubeconfig", kubeconfig.to_string()),
            ("tokens", format!("{token},admin,admin,system:masters\n")),
            ("key", key.serialize_pem()),
            ("public-key", key.public_key_pem()),
        ] {
            std::fs::write(folder.path().join(file), content)?;
        }
        let mut etcd = quiet(etcd, folder.path());
        let etcd = Process::start(etcd.arg("--unsafe-no-fsync"), "127.0.0.1:2379")?;
        let mut api_server = quiet(api_server, folder.path());
        api_server.args([
            "--etcd-servers=http://127.0.0.1:2379",
            "--cert-dir=.",
            "--token-auth-file=tokens",
            "--service-account-issuer=https://bench",
            "--service-account-key-file=public-key",
            "--service-account-signing-key-file=key",
            "--disable-admission-plugins=ServiceAccount",
            &format!("--advertise-address={ADDRESS}"),
            &format!("--service-cluster-ip-range={SERVICE_RANGE}"),
        ]);
        let api_server = Process::start(&mut api_server, "127.0.0.1:6443")?;
        let runtime = Runtime::new()?;
        let client = runtime.block_on(async {
            let (file, options) = (
                folder.path().join("kubeconfig"),
                KubeConfigOptions::default(),
            );
            let config =
                kube::Config::from_custom_kubeconfig(Kubeconfig::read_from(file)?, &options);
            anyhow::Ok(kube::Client::try_from(config.await?)?)
        })?;
        let node = Self {
            client,
            runtime,
            agent,
            _servers: [api_server, etcd],
            folder,
        };
        wait("the API server", Duration::from_millis(100), || {
            let path = "/api/v1/namespaces/default/services/kubernetes";
            node.send("GET", path, [Value::Null]).is_ok()
        })?;
        let object = json!({
            "metadata": { "name": NAME }, "spec": { "podCIDR": "198.18.1.0/24" },
            "status": { "addresses": [{ "type": "InternalIP", "address": ADDRESS }] },
        });
        node.send("POST", "/api/v1/nodes", [object])?;
        Ok(node)
    }

    /// Sends one request for each body.
    pub fn send(
        &self,
        method: &str,
        path: &str,
        bodies: impl IntoIterator<Item = Value>,
    ) -> Result<()> {
        let send = async |body: Value| {
            let request = http::Request::builder().method(method).uri(path);
            let request = request.header("content-type", "application/json");
            let request = request.body(body.to_string().into_bytes())?;
            self.client.request_text(request).await?;
            anyhow::Ok(())
        };
        let requests = futures::stream::iter(bodies).map(send);
        let all = requests.buffer_unordered(CONCURRENT_REQUESTS).try_collect();
        (self.runtime.block_on(all)).with_context(|| format!("{method} {path} failed"))
    }

    /// A command that runs in the node's folder, with its kubeconfig and without output.
    pub fn command(&self, program: &Path) -> Command {
        let mut command = quiet(program, self.folder.path());
        command.env("KUBECONFIG", "kubeconfig");
        command
    }

    /// Starts quorate-net's agent, which installs its plugin and configuration in the node's folder.
    pub fn start_agent(&self) -> Result<Process> {
        let mut agent = self.command(&self.agent);
        agent.args([
            "agent",
            "--node",
            NAME,
            "--cni-bin-dir=.",
            "--cni-conf-dir=.",
        ]);
        Process::spawn(agent.arg("--state-dir").arg(self.folder.path()))
    }
}

fn quiet(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder).env("PATH", tool::path());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command
}

//! Test fixture: the Kubernetes cluster of `cargo xtask cluster`, with kubectl and helm.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::net::Ipv4Addr;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use http::Method;
use serde_json::Value;

use crate::api_client::{self, ApiClient};
use crate::crashes::CrashWatch;

/// Guards against hangs. Two members joining while operators are killed have taken over 90 s, next to other scenarios.
const DEADLINE: Duration = Duration::from_secs(360);

/// The node grace period in seconds: short, but four times what a kubelet on a busy machine needs.
const NODE_GRACE: &str = "8";

/// The variable with the command that loads an image archive into the nodes of an external cluster.
const LOAD: &str = "QUORATE_LOAD";

/// Set to use the test cluster that `KUBECONFIG` names, with the operator that it already has.
const REUSE: &str = "QUORATE_REUSE_CLUSTER";

/// The cluster's DNS server, which is also reachable from outside.
pub const NAMESERVER: Ipv4Addr = Ipv4Addr::new(198, 18, 255, 1);

/// Only one cluster fits on a machine.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// The lock that the running test holds.
pub fn lock_machine() -> MutexGuard<'static, ()> {
    ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner)
}

/// `cargo xtask` with these arguments.
pub fn xtask(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-xtask"));
    command.args(arguments).stdin(Stdio::null());
    command
}

/// `cargo xtask cluster` with these arguments.
pub fn cluster(arguments: &[&str]) -> Command {
    xtask(&[&["cluster"], arguments].concat())
}

pub fn run(mut command: Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    let printed = String::from_utf8(output.stdout)?;
    ensure!(output.status.success(), "{command:?}: {printed}");
    Ok(printed)
}

/// The folder of a Go module, downloaded if necessary.
pub fn go_module(name: &str) -> Result<String> {
    let mut go = Command::new("go");
    go.args(["mod", "download", "-json", name])
        .current_dir(std::env::temp_dir());
    let module: Value = serde_json::from_str(&run(go)?)?;
    let folder = module["Dir"].as_str();
    Ok(folder.context("no folder")?.to_owned())
}

pub fn wait<T>(what: &str, mut poll: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    let started = Instant::now();
    loop {
        let found = poll();
        if let Ok(Some(found)) = found {
            println!("{what}: {:.1} s", started.elapsed().as_secs_f64());
            return Ok(found);
        }
        if started.elapsed() > DEADLINE {
            let why = found.err().map(|error| format!(": {error:#}"));
            bail!("timed out waiting until {what}{}", why.unwrap_or_default());
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Whether to skip a step that needs access to the nodes' machine, because the cluster is external. Prints the step if so.
pub fn skipped(step: &str) -> bool {
    let is_foreign = external_loader().is_some();
    if is_foreign {
        println!("skipped on an external cluster: {step}");
    }
    is_foreign
}

/// The image load command if the tests use the cluster that KUBECONFIG names, or `None` if they start their own.
/// KUBECONFIG alone does not select a cluster, because it may be set in any shell.
pub fn external_loader() -> Option<String> {
    std::env::var(LOAD).ok().filter(|load| !load.is_empty())
}

/// Builds an image from the compiled binaries, and loads it into every node.
pub fn load_image(arguments: &[&str]) -> Result<()> {
    let make = [&["image", "--profile=dev", "--no-build"], arguments].concat();
    let Some(load) = external_loader() else {
        println!("{}", run(xtask(&make))?);
        return Ok(());
    };
    let folder = tempfile::tempdir()?;
    let archive = folder.path().join("image.tar");
    let archive = archive.to_str().context("non-UTF-8 path")?;
    run(xtask(
        &[&make[..], &["--no-load", "--output", archive]].concat(),
    ))?;
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{load} \"$1\""), LOAD, archive]);
    run(shell).map(drop)
}

/// kubectl in a namespace of the running cluster.
#[derive(Clone)]
pub struct Cluster {
    pub kubeconfig: PathBuf,
    /// The PATH prefix for kubectl and helm.
    tools: String,
    pub namespace: String,
    api: ApiClient,
}

/// A cluster that is torn down on drop, unless it is external or reused. The drop panics if a
/// member or the operator has crashed.
pub struct RunningCluster(Cluster, Option<CrashWatch>);

impl Deref for RunningCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl Drop for RunningCluster {
    fn drop(&mut self) {
        let crashes = self.1.take().map(CrashWatch::stop).unwrap_or_default();
        let is_ours = external_loader().is_none() && std::env::var_os(REUSE).is_none();
        if is_ours && let Err(error) = run(cluster(&["down"])) {
            eprintln!("the cluster may still be there: {error:#}");
        }
        if !crashes.is_empty() {
            let report = format!("pods have crashed:\n{}", crashes.join("\n"));
            // A second panic would abort the other tests.
            assert!(std::thread::panicking(), "{report}");
            eprintln!("{report}");
        }
    }
}

impl RunningCluster {
    fn watched(cluster: Cluster) -> Self {
        let watch = CrashWatch::start(cluster.command(&[]));
        Self(cluster, Some(watch))
    }

    pub fn reused() -> Result<Option<Self>> {
        let reuse = std::env::var_os(REUSE);
        reuse
            .map(|_| Cluster::external().map(Self::watched))
            .transpose()
    }

    /// Starts a cluster, or uses the external one. Quorate must not be installed on it.
    pub fn up() -> Result<Self> {
        Self::up_with(&[])
    }

    /// Like [`RunningCluster::up`], with more options for `cluster up`.
    pub fn up_with(options: &[&str]) -> Result<Self> {
        let it = match external_loader() {
            None => Self::start(options)?,
            Some(_) => Self::watched(Cluster::external()?),
        };
        // Check before installing anything, because the tests delete everything of Quorate at the end.
        let kinds = it.kubectl(&["api-resources", "-o", "name"])?;
        let has_quorate = kinds.contains("raftclusters.quorate.dev");
        ensure!(!has_quorate, "that cluster has RaftClusters: take another");
        Ok(it)
    }

    fn start(options: &[&str]) -> Result<Self> {
        let mut up = [&["up"], options].concat();
        if !options.contains(&"--node-grace") {
            up.extend(["--node-grace", NODE_GRACE]);
        }
        let printed = run(cluster(&up))?;
        let value = |before: &str, after: &str| -> Result<String> {
            let line = printed.lines().find_map(|line| line.strip_prefix(before));
            let value = line.and_then(|line| line.strip_suffix(after));
            Ok(value
                .with_context(|| format!("no {before} in {printed}"))?
                .to_owned())
        };
        println!("{printed}");
        Ok(Self::watched(Cluster::at(
            value("export KUBECONFIG=", "")?.into(),
            value("export PATH=", "$PATH")?,
        )?))
    }
}

impl Cluster {
    /// The cluster that KUBECONFIG names.
    pub fn external() -> Result<Self> {
        let kubeconfig = std::env::var_os("KUBECONFIG");
        let kubeconfig = kubeconfig.with_context(|| format!("{LOAD} is set, KUBECONFIG is not"))?;
        Self::at(kubeconfig.into(), String::new())
    }

    fn at(kubeconfig: PathBuf, tools: String) -> Result<Self> {
        Ok(Self {
            api: ApiClient::new(&kubeconfig)?,
            kubeconfig,
            tools,
            namespace: "default".into(),
        })
    }

    pub fn within(&self, namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            ..self.clone()
        }
    }

    /// Creates a namespace that enforces the restricted pod security profile.
    pub fn create_namespace(&self, namespace: &str) -> Result<Self> {
        self.kubectl(&["create", "namespace", namespace])?;
        let restricted = "pod-security.kubernetes.io/enforce=restricted";
        self.kubectl(&["label", "namespace", namespace, restricted])?;
        let made = self.within(namespace);
        // Pods are refused until it exists.
        wait(&format!("the service account of {namespace}"), || {
            made.get(&["serviceaccount", "default"]).map(Some)
        })?;
        Ok(made)
    }

    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        run(self.command(arguments))
    }

    pub fn get(&self, what: &[&str]) -> Result<Value> {
        self.api.get(&self.namespace, what)
    }

    /// The objects of these kinds that match the label selector.
    pub fn items(&self, kinds: &[&str], selector: &str) -> Result<Value> {
        self.api.items(&self.namespace, kinds, selector)
    }

    pub fn apply(&self, objects: &Value) -> Result<()> {
        self.apply_text(&objects.to_string())
    }

    /// Applies YAML or JSON text.
    pub fn apply_text(&self, objects: &str) -> Result<()> {
        let mut command = self.command(&["apply", "-f", "-"]);
        command.stdin(Stdio::piped()).stdout(Stdio::null());
        let mut child = command.spawn()?;
        let mut input = child.stdin.take().context("no stdin pipe")?;
        input.write_all(objects.as_bytes())?;
        drop(input);
        ensure!(child.wait()?.success(), "not applied: {objects}");
        Ok(())
    }

    /// Creates an object, or replaces the one named `instead_of`. Returns the API server's error, or `None` if it is accepted.
    pub fn try_write(
        &self,
        kind: &str,
        instead_of: Option<&str>,
        dry: bool,
        object: &Value,
    ) -> Result<Option<String>> {
        let mut path = api_client::path(&self.namespace, kind)?;
        let method = match instead_of {
            Some(name) => {
                path += &format!("/{name}");
                Method::PUT
            }
            None => Method::POST,
        };
        path += "?fieldValidation=Strict";
        if dry {
            path += "&dryRun=All";
        }
        self.api.try_send(&method, &path, object)
    }

    /// Starts kubectl in the background, with all output in this file.
    pub fn spawn(&self, arguments: &[&str], output_file: &Path) -> Result<Child> {
        let output_file = File::create(output_file)?;
        let mut command = self.command(arguments);
        command
            .stdin(Stdio::null())
            .stdout(output_file.try_clone()?);
        Ok(command.stderr(output_file).spawn()?)
    }

    /// helm, in this namespace.
    pub fn helm(&self, arguments: &[&str]) -> Command {
        self.tool("helm", arguments)
    }

    /// kubectl, in this namespace.
    pub fn command(&self, arguments: &[&str]) -> Command {
        self.tool("kubectl", arguments)
    }

    /// `quorate -k`, in this namespace.
    pub fn quorate(&self, arguments: &[&str]) -> Command {
        self.tool("quorate", &[&["-k"], arguments].concat())
    }

    /// KUBECONFIG, and a PATH with kubectl, helm and the binaries under test.
    pub fn environment(&self) -> Vec<(OsString, OsString)> {
        let built = Path::new(env!("CARGO_BIN_EXE_quorate-xtask")).with_file_name("");
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}:{}{path}", built.display(), self.tools);
        vec![
            ("PATH".into(), path.into()),
            ("KUBECONFIG".into(), self.kubeconfig.clone().into()),
            // kubectl and helm exit too soon to gain from frequent garbage collection.
            ("GOGC".into(), "400".into()),
        ]
    }

    fn tool(&self, name: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(name);
        command
            .envs(self.environment())
            .args(["-n", &self.namespace])
            .args(arguments);
        command
    }

    /// Where the cluster keeps its state.
    pub fn state(&self) -> Result<&Path> {
        self.kubeconfig.parent().context("no parent folder")
    }

    pub fn audit_log(&self) -> Result<PathBuf> {
        Ok(self.state()?.join("audit.log"))
    }

    /// Waits until a pod's Ready condition has this status.
    pub fn wait_pod(&self, pod: &str, ready: &str) -> Result<()> {
        self.wait_condition("pod", pod, ready)
    }

    pub fn wait_node(&self, node: &str, ready: &str) -> Result<()> {
        self.wait_condition("node", node, ready)
    }

    fn wait_condition(&self, kind: &str, name: &str, ready: &str) -> Result<()> {
        wait(&format!("{name} is Ready={ready}"), || {
            let object = self.get(&[kind, name])?;
            let conditions = object["status"]["conditions"].as_array();
            let found = conditions
                .into_iter()
                .flatten()
                .any(|condition| condition["type"] == "Ready" && condition["status"] == ready);
            Ok(found.then_some(()))
        })
    }
}

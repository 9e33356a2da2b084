//! An empty `quorate up` or Kubernetes namespace, with blocking requests.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_local::{ResourceType, StateDir, resource_types};
use quorate_resource_client::{KubeOptions, Query, ResourceClient};
use quorate_testkit::Up;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

/// Guards against hangs. A kubelet can take 90 s for each change of a Secret.
const DEADLINE: Duration = Duration::from_secs(360);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Polls until `check` succeeds. A timeout reports its last error.
pub fn wait<T>(what: &str, mut check: impl FnMut() -> Result<T>) -> Result<T> {
    let deadline = match std::env::var("QUORATE_WAIT_SECONDS") {
        Ok(seconds) => Duration::from_secs(seconds.parse()?),
        Err(_) => DEADLINE,
    };
    let started = Instant::now();
    loop {
        let result = check();
        if result.is_ok() || started.elapsed() > deadline {
            return result.with_context(|| format!("timed out waiting until {what}"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub struct Host {
    pub api: ResourceClient,
    /// `None` on Kubernetes.
    pub up: Option<Up>,
    environment: Vec<(OsString, OsString)>,
    runtime: Runtime,
}

impl Host {
    pub fn local(up: Up, state: &Path) -> Result<Self> {
        Ok(Self {
            api: ResourceClient::local(StateDir::existing(state)?, warn),
            up: Some(up),
            environment: Vec::new(),
            runtime: Runtime::new()?,
        })
    }

    /// `environment` has `KUBECONFIG`, and a `PATH` with kubectl and `quorate`.
    pub fn kubernetes(
        kubeconfig: &Path,
        namespace: &str,
        environment: Vec<(OsString, OsString)>,
    ) -> Result<Self> {
        let runtime = Runtime::new()?;
        let options = KubeOptions {
            kubeconfig: Some(kubeconfig.into()),
            context: None,
        };
        let api = runtime.block_on(ResourceClient::kubernetes(options, warn))?;
        Ok(Self {
            api: api.with_namespace(Some(namespace.into())),
            up: None,
            environment,
            runtime,
        })
    }

    pub fn is_kubernetes(&self) -> bool {
        self.api.kube().is_some()
    }

    pub fn namespace(&self) -> &str {
        self.api.namespace()
    }

    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    /// Applies a resource, a Secret or a ConfigMap, and on Kubernetes any object.
    pub fn apply(&self, document: &Value) -> Result<()> {
        if self.is_kubernetes() && self.api.writable_type(document).is_err() {
            let file = tempfile::NamedTempFile::new()?;
            std::fs::write(&file, document.to_string())?;
            let path = file.path().to_string_lossy();
            return self.kubectl(&["apply", "-f", &path]).map(drop);
        }
        self.block_on(self.api.apply(&self.api.with_default_namespace(document)?))?;
        Ok(())
    }

    pub fn get(&self, kind: &str, name: &str) -> Result<Value> {
        let namespace = Some(self.namespace());
        Ok(self.block_on(self.api.get(type_of(kind)?, namespace, Some(name)))?)
    }

    pub fn list(&self, kind: &str) -> Result<Vec<Value>> {
        let query = Query::new(type_of(kind)?, Some(self.namespace()));
        Ok(self.block_on(self.api.list(&query))?)
    }

    /// Starts the deletion.
    pub fn delete(&self, kind: &str, name: &str) -> Result<()> {
        Ok(self.block_on(self.api.delete(type_of(kind)?, self.namespace(), name))?)
    }

    pub fn set_secret(&self, name: &str, entries: &Value) -> Result<()> {
        self.apply(&json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name },
            "stringData": entries,
        }))
    }

    pub fn secret(&self, name: &str) -> Result<BTreeMap<String, String>> {
        let entries = self.block_on(self.api.secret(self.namespace(), name))?;
        entries
            .into_iter()
            .map(|(key, bytes)| Ok((key, String::from_utf8(bytes)?)))
            .collect()
    }

    /// Runs the CLI against this host, and returns its output.
    pub fn quorate(&self, arguments: &[&str]) -> Result<String> {
        match &self.up {
            Some(up) => up.run(arguments),
            None => self.run("quorate", &[&["-k"], arguments].concat()),
        }
    }

    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.run("kubectl", arguments)
    }

    fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        // Otherwise the program would use the developer's own kubeconfig.
        ensure!(self.is_kubernetes(), "{program} needs the test cluster");
        let output = Command::new(program)
            .envs(self.environment.clone())
            .args(["-n", self.namespace()])
            .args(arguments)
            .stdin(Stdio::null())
            .output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{program} {arguments:?}: {stderr}");
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Prints the events and the end of each pod's log, as far as they can be read.
    pub(super) fn print_diagnostics(&self) {
        for event in self.list("events").unwrap_or_default() {
            let object = &event["involvedObject"];
            if object["kind"] != "Pod" || event["type"] == "Warning" {
                println!(
                    "{} {} {}",
                    object["name"], event["reason"], event["message"]
                );
            }
        }
        for pod in self.list("pods").unwrap_or_default() {
            let name = pod["metadata"]["name"].as_str().unwrap_or_default();
            let log = self.quorate(&["logs", name, "--tail=10"]);
            println!("--- {name}\n{}", log.unwrap_or_else(|it| it.to_string()));
        }
    }
}

pub(super) fn type_of(kind: &str) -> Result<&'static ResourceType> {
    let found = resource_types().named(&kind.to_ascii_lowercase());
    found.with_context(|| format!("unknown kind {kind}"))
}

fn warn(text: &str) {
    println!("warning: {text}");
}

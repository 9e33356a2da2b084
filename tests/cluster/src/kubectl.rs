//! Runs kubectl against the test cluster.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_devtools::tool;

use super::build::Binaries;
use super::paths::ClusterPaths;

/// kubectl as the cluster's administrator.
pub struct Kubectl {
    program: PathBuf,
    pub kubeconfig: String,
}

impl Kubectl {
    pub fn new(paths: &ClusterPaths, binaries: &Binaries) -> Result<Self> {
        let kubeconfig = paths.kubeconfig("admin").display().to_string();
        Ok(Self {
            program: binaries.path("kubectl")?,
            kubeconfig,
        })
    }

    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        tool::run(
            &self.program,
            &[&["--kubeconfig", &self.kubeconfig], arguments].concat(),
        )
    }

    pub fn apply(&self, objects: &serde_json::Value) -> Result<()> {
        let mut child = Command::new(&self.program)
            .args(["--kubeconfig", &self.kubeconfig, "create", "-f", "-"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()?;
        child
            .stdin
            .take()
            .context("no stdin pipe")?
            .write_all(objects.to_string().as_bytes())?;
        ensure!(
            child.wait()?.success(),
            "cannot create the cluster's initial Kubernetes objects"
        );
        Ok(())
    }

    pub fn ready_nodes(&self) -> Result<usize> {
        let path = r#"{.items[*].status.conditions[?(@.type=="Ready")].status}"#;
        let text = self.run(&["get", "nodes", "-o", &format!("jsonpath={path}")])?;
        Ok(text
            .split_whitespace()
            .filter(|status| *status == "True")
            .count())
    }
}

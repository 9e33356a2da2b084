//! Test fixture: an empty `quorate up`, in which a test creates and deletes one resource named `demo` through the CLI.

use std::path::Path;
use std::sync::MutexGuard;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_testkit::{AdminClient, Credentials, Up};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::shell::{run_shell, write_documents};
use crate::test_lock::{lock_machine, quorate};

pub const DEADLINE: Duration = Duration::from_secs(180);

pub struct LocalHost {
    pub up: Up,
    pub folder: TempDir,
    pub kind: &'static str,
    _lock: MutexGuard<'static, ()>,
}

impl LocalHost {
    /// By default, clients are anonymous and use plaintext.
    pub fn start(kind: &'static str) -> Result<Self> {
        Self::new(kind, Up::start)
    }

    /// Runs on the real defaults: a generated password and TLS.
    pub fn start_secure(kind: &'static str) -> Result<Self> {
        Self::new(kind, Up::start_secure)
    }

    fn new(kind: &'static str, start: fn(&Path, &Path, &[&str]) -> Result<Up>) -> Result<Self> {
        let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
        let up = start(
            &quorate(),
            &folder.path().join("state"),
            &["-f", &write_documents(folder.path(), &[placeholder()])?],
        )?;
        delete_placeholder(&up)?;
        Ok(Self {
            up,
            folder,
            kind,
            _lock,
        })
    }

    /// Restarts `up`, so that changes of its arguments and environment apply.
    pub fn restart(&mut self) -> Result<()> {
        self.up.stop(Signal::TERM, DEADLINE)?;
        write_documents(self.folder.path(), &[placeholder()])?;
        self.up.start_again()?;
        delete_placeholder(&self.up)
    }

    /// The trimmed output of a shell command.
    pub fn sh(&self, command: &str) -> Result<String> {
        Ok(run_shell(self.folder.path(), &[command])?.trim().into())
    }

    /// Checks that a command fails and names this cause.
    pub fn fails(&self, command: &str, cause: &str) -> Result<()> {
        let printed = self.sh(&format!("! timeout 60 {command} 2>&1"))?;
        ensure!(printed.contains(cause), "{command}: {printed}");
        Ok(())
    }

    pub fn apply_document(&self, document: Value) -> Result<()> {
        self.up
            .run(&[
                "apply",
                "-f",
                &write_documents(self.folder.path(), &[document])?,
            ])
            .map(drop)
    }

    pub fn apply(&self, spec: Value) -> Result<()> {
        self.apply_document(json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": self.kind, "metadata": { "name": "demo" }, "spec": spec }))
    }

    /// Applies the spec, and waits until the resource is Ready.
    pub fn create(&self, spec: Value) -> Result<()> {
        self.apply(spec)?;
        self.up.wait_ready(self.kind, "demo", DEADLINE)
    }

    pub fn resource(&self) -> Result<Value> {
        self.up.get(self.kind, "demo")
    }

    pub fn endpoints(&self) -> Result<Vec<String>> {
        self.up.endpoints(self.kind, "demo")
    }

    pub fn admin(&self) -> Result<AdminClient> {
        self.up.admin(self.kind, "demo")
    }

    pub fn credentials(&self) -> Result<Credentials> {
        self.up.credentials(self.kind, "demo")
    }

    /// Takes a backup, and returns its name.
    pub fn back_up(&self) -> Result<String> {
        self.sh(&format!(
            "timeout 120 quorate backup create {}/demo",
            self.kind
        ))
    }

    pub fn delete_with_data(&self) -> Result<()> {
        self.up.run(&["delete", self.kind, "demo"])?;
        self.up.wait("the pods are gone", DEADLINE, || {
            Ok(self.sh("quorate get pods -o name")?.is_empty())
        })?;
        self.sh("quorate get pvc -o name | xargs -r quorate delete")
            .map(drop)
    }
}

/// `up` refuses to start without a resource.
fn placeholder() -> Value {
    json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter", "metadata": { "name": "placeholder" }, "spec": { "paused": true } })
}

fn delete_placeholder(up: &Up) -> Result<()> {
    up.wait("up responds", DEADLINE, || {
        up.run(&["delete", "ratelimiter", "placeholder"])
            .map(|_| true)
    })
}

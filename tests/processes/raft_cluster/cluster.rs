//! Test fixture: a RaftCluster under client load. It measures what clients see during each fault.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
pub use quorate_testkit::raft_cluster::KIND;
use quorate_testkit::raft_cluster::{self, ClientOptions};
use quorate_testkit::{CrashFs, Expect, Load, Member, Up};
use tempfile::TempDir;

use crate::test_lock::{lock_machine, quorate};

/// How long anything may take before it counts as hanging.
pub const DEADLINE: Duration = Duration::from_secs(180);

/// One run of one test.
pub struct Cluster {
    pub up: Up,
    pub name: String,
    load: Arc<Load>,
    folder: TempDir,
    _lock: MutexGuard<'static, ()>,
}

/// The spec fields that tests vary.
#[derive(Clone, Debug)]
pub struct Spec {
    pub members: u32,
    pub image: Option<String>,
    pub version: Option<String>,
    /// The size of each volume.
    pub size: Option<&'static str>,
}

impl Default for Spec {
    fn default() -> Self {
        Self {
            members: 3,
            image: None,
            version: None,
            size: None,
        }
    }
}

/// A member binary that `cargo xtask variants` built.
pub fn variant(name: &str) -> PathBuf {
    let path = PathBuf::from(env!("CARGO_BIN_EXE_quorate"))
        .with_file_name("variants")
        .join(name)
        .join("quorate-raft-cluster");
    assert!(
        path.exists(),
        "{} is missing: run `cargo xtask variants`",
        path.display()
    );
    path
}

impl Cluster {
    /// Starts `quorate up` in a new folder, waits until the resource is Ready, and starts the clients.
    pub fn start(name: &str, spec: &Spec, arguments: &[&str]) -> Result<Self> {
        let (lock, folder) = (lock_machine(), tempfile::tempdir()?);
        Self::start_in(name, spec, arguments, folder, lock)
    }

    /// Like [`Cluster::start`], with the volumes on a fault-injecting file system of `capacity` bytes in total.
    pub fn start_on_disk(
        name: &str,
        spec: &Spec,
        arguments: &[&str],
        capacity: u64,
    ) -> Result<(Self, CrashFs)> {
        let (lock, folder) = (lock_machine(), tempfile::tempdir()?);
        let disk = CrashFs::mount(&folder.path().join("state/volumes"), capacity)?;
        let cluster = Self::start_in(name, spec, arguments, folder, lock)?;
        Ok((cluster, disk))
    }

    fn start_in(
        name: &str,
        spec: &Spec,
        arguments: &[&str],
        folder: TempDir,
        lock: MutexGuard<'static, ()>,
    ) -> Result<Self> {
        let member = quorate().with_file_name("quorate-raft-cluster");
        ensure!(
            member.exists(),
            "{} is missing: run `cargo build --workspace`",
            member.display()
        );
        let resource = folder.path().join("resource.yaml");
        std::fs::write(&resource, manifest(name, spec))?;
        let resource = resource.to_str().context("non-UTF-8 path")?.to_owned();
        let mut all = vec!["-f", &resource];
        all.extend(arguments);
        let started = Instant::now();
        let up = Up::start(&quorate(), &folder.path().join("state"), &all)?;
        up.wait_ready(KIND, name, DEADLINE)?;
        println!(
            "{name}: Ready after {:.1} s",
            started.elapsed().as_secs_f64()
        );
        let endpoints = up.endpoints(KIND, name)?;
        ensure!(
            endpoints.len() == spec.members as usize,
            "endpoints: {endpoints:?}"
        );
        let load = Arc::new(Load::start(name, endpoints, ClientOptions::default())?);
        let cluster = Self {
            up,
            name: name.to_owned(),
            load,
            folder,
            _lock: lock,
        };
        cluster.refresh_endpoints()?;
        Ok(cluster)
    }

    pub fn state(&self) -> PathBuf {
        self.folder.path().join("state")
    }

    pub fn refresh_endpoints(&self) -> Result<()> {
        self.load
            .set_endpoints(self.up.endpoints(KIND, &self.name)?);
        Ok(())
    }

    pub fn leader(&self) -> Result<Member> {
        raft_cluster::leader(&self.up, &self.name, DEADLINE)
    }

    pub fn members(&self) -> Result<BTreeMap<String, Member>> {
        Ok(self
            .up
            .members()?
            .into_iter()
            .map(|m| (m.name.clone(), m))
            .collect())
    }

    pub fn follower(&self) -> Result<Member> {
        let leader = self.leader()?;
        self.members()?
            .into_values()
            .find(|m| m.name != leader.name)
            .context("no follower")
    }

    pub fn apply(&self, spec: &Spec) -> Result<()> {
        let file = self.folder.path().join("edited.yaml");
        std::fs::write(&file, manifest(&self.name, spec))?;
        self.up
            .run(&["apply", "-f", file.to_str().context("non-UTF-8 path")?])?;
        Ok(())
    }

    pub fn wait_ready(&self, deadline: Duration) -> Result<()> {
        self.up.wait_ready(KIND, &self.name, deadline)
    }

    /// See [`Load::wait_served_during_fault`].
    pub fn wait_served(&self) -> Result<()> {
        self.load.wait_served_during_fault()
    }

    /// Measures a fault during which the group must keep serving. `inject` returns once the fault is repaired.
    pub fn measure_fault(
        &mut self,
        fault: &str,
        inject: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.measured(fault, Expect::Service, inject)
    }

    /// Measures a total outage, during which nothing can be acknowledged.
    pub fn outage(
        &mut self,
        fault: &str,
        inject: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.measured(fault, Expect::Outage, inject)
    }

    fn measured(
        &mut self,
        fault: &str,
        expect: Expect,
        inject: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let load = Arc::clone(&self.load);
        load.measure_fault(fault, expect, || inject(self)).map(drop)
    }

    /// Finishes the run if `result` is `Ok`. After a failure the members stop at once, because they hold files on a disk that
    /// is unmounted when this returns.
    pub fn finish_after(self, result: Result<()>) -> Result<()> {
        result.and_then(|()| self.finish())
    }

    /// Stops the clients and checks their history with [`Load::finish`].
    pub fn finish(self) -> Result<()> {
        self.wait_ready(DEADLINE)?;
        let endpoints = self.up.endpoints(KIND, &self.name)?;
        let load = Arc::into_inner(self.load).context("a window is still open")?;
        load.finish(&endpoints)
    }
}

pub fn manifest(name: &str, spec: &Spec) -> String {
    let mut text = format!(
        "apiVersion: quorate.dev/v1alpha1\nkind: RaftCluster\nmetadata:\n  name: {name}\n  namespace: default\nspec:\n  members: {}\n",
        spec.members
    );
    if let Some(image) = &spec.image {
        text += &format!("  image: {image}\n");
    }
    if let Some(version) = &spec.version {
        text += &format!("  version: \"{version}\"\n");
    }
    if let Some(size) = spec.size {
        text += &format!("  storage:\n    size: {size}\n");
    }
    text
}

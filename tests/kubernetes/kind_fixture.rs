//! A fixture for the Kubernetes tests: a custom resource of any kind under client load. The steps that differ by kind are passed
//! in as hooks.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_plan::INCARNATION;
use quorate_testkit::{Credentials, Load, Workload, condition};
use serde_json::{Value, json};

use crate::cluster::{Cluster, skipped, wait};
use crate::install::Tier;
use crate::node_faults::{FaultTarget, Inject};
use crate::pods::Member;
use crate::resource::Resource;

/// The steps and settings that differ by kind.
pub struct KindHooks {
    /// The member binary, if one disruption budget protects all pods.
    pub program: Option<&'static str>,
    /// The size to scale out to and back in to, each with the resulting number of pods.
    pub sizes: [(u32, usize); 2],
    /// Injects the kind's own faults.
    pub run_own_faults: fn(&KindFixture) -> Result<()>,
    /// Deletes the resource.
    pub delete: fn(&Resource) -> Result<()>,
}

/// A Ready resource whose clients have not started. They would slow down the steps before the first fault.
pub struct IdleFixture {
    pub resource: Resource,
    start: Box<dyn FnOnce(Resource) -> Result<KindFixture> + Send>,
}

impl IdleFixture {
    pub fn new(
        resource: Resource,
        hooks: KindHooks,
        workload: impl Workload + Send + 'static,
    ) -> Self {
        let start = Box::new(|resource| KindFixture::start(resource, hooks, workload));
        Self { resource, start }
    }

    pub fn start_clients(self) -> Result<KindFixture> {
        (self.start)(self.resource)
    }
}

pub struct KindFixture {
    pub resource: Resource,
    hooks: KindHooks,
    /// `None` on an external cluster, whose pod names do not resolve here.
    load: Option<Load>,
}

impl KindFixture {
    /// Starts clients on a resource that is Ready.
    pub fn start(resource: Resource, hooks: KindHooks, workload: impl Workload) -> Result<Self> {
        let credentials = resource.credentials()?;
        Self::start_as(resource, hooks, &credentials, workload)
    }

    /// Like [`Self::start`], for clients that log in to another resource.
    pub fn start_as(
        resource: Resource,
        hooks: KindHooks,
        credentials: &Credentials,
        workload: impl Workload,
    ) -> Result<Self> {
        let load = match skipped("clients that are sent on by pods' names") {
            true => None,
            false => {
                let endpoints = resource.endpoints()?;
                Some(Load::start_slow_as(
                    resource.kind,
                    endpoints,
                    credentials,
                    workload,
                )?)
            }
        };
        Ok(Self {
            resource,
            hooks,
            load,
        })
    }

    /// A missing image is rolled back after one pod. A valid upgrade then restarts every member under load.
    pub fn upgrade_after_missing_image(&self) -> Result<()> {
        let (resource, kind) = (&self.resource, self.resource.kind);
        let old = resource.members()?;
        let left = || -> Result<usize> {
            let now = resource.members()?;
            let is_new = |it: &Member| now.get(&it.pod).is_some_and(|now| now.uid != it.uid);
            Ok(old.values().filter(|it| !is_new(it)).count())
        };
        let mut inject = || {
            resource.patch(&json!({ "image": "quorate.local/missing:1" }))?;
            wait(&format!("{kind}: the upgrade is rolled back"), || {
                let now = resource.resource()?;
                let degraded = condition(&now, "Degraded");
                ensure!(
                    matches!(degraded, Some(("True", "RolledBack", _))),
                    "{degraded:?}"
                );
                Ok(Some(()))
            })?;
            wait(&format!("{kind}: every pod has its image back"), || {
                let pods = resource.members()?;
                let is_back =
                    |it: &Member| pods.get(&it.pod).is_some_and(|now| now.image == it.image);
                Ok(old.values().all(is_back).then_some(()))
            })?;
            let spared = left()?;
            ensure!(spared + 1 == old.len(), "{spared} pods were spared");
            resource.patch(&json!({ "image": null, "logging": { "format": "Json" } }))?;
            one_by_one(&format!("{kind}: another pod is new"), left)?;
            resource.wait_ready()
        };
        self.measure_fault("a missing image, then an upgrade", &mut inject)
            .map(drop)
    }

    /// Scales out and in under load.
    pub fn scale_out_and_in(&self) -> Result<()> {
        let (resource, kind) = (&self.resource, self.resource.kind);
        for (size, pods) in self.hooks.sizes {
            self.measure_fault(&format!("scaled to {size}"), &mut || {
                resource.scale(size)?;
                one_by_one(&format!("{kind}: nearer to {pods} pods"), || {
                    Ok(resource.members()?.len().abs_diff(pods))
                })?;
                resource.served_by(pods).map(drop)
            })?;
        }
        Ok(())
    }
}

/// Waits until `left` reaches zero. The deadline guards against hangs, so it restarts with each step.
fn one_by_one(what: &str, left: impl Fn() -> Result<usize>) -> Result<()> {
    let mut before = left()?;
    while before > 0 {
        before = wait(what, || Ok(Some(left()?).filter(|now| *now < before)))?;
    }
    Ok(())
}

impl FaultTarget for KindFixture {
    fn cluster(&self) -> &Cluster {
        &self.resource.cluster
    }

    fn pods(&self) -> Result<BTreeMap<String, Member>> {
        self.resource.members()
    }

    /// Read from the operator's annotations on the claims.
    fn identities(&self) -> Result<BTreeMap<String, String>> {
        let selector = self.resource.selector();
        let claims = self.resource.cluster.get(&["pvc", "-l", &selector])?;
        let claims = claims["items"].as_array().context("no items")?.iter();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let marked = claims.map(|claim| {
            let metadata = &claim["metadata"];
            (
                text(&metadata["name"]),
                text(&metadata["annotations"][INCARNATION]),
            )
        });
        Ok(marked.collect())
    }

    fn leader_pod(&self) -> Result<Option<String>> {
        Ok(self.resource.resource()?["status"]["leader"]
            .as_str()
            .map(Into::into))
    }

    fn wait_ready(&self) -> Result<()> {
        self.resource.wait_ready()
    }

    fn measure_fault(&self, fault: &str, inject: Inject<'_>) -> Result<Duration> {
        match &self.load {
            Some(load) => self.resource.measure_fault(load, fault, inject),
            None => inject().map(|()| Duration::ZERO),
        }
    }

    fn program(&self) -> Option<&'static str> {
        self.hooks.program
    }

    fn stopped_gracefully(&self, _: &str) -> bool {
        true
    }

    fn run_own_faults(&self, _: Tier) -> Result<()> {
        (self.hooks.run_own_faults)(self)
    }

    fn finish(self: Box<Self>) -> Result<()> {
        let Self {
            resource,
            hooks,
            load,
        } = *self;
        resource.wait_ready()?;
        if let Some(load) = load {
            load.finish(&resource.endpoints()?)?;
        }
        (hooks.delete)(&resource)?;
        resource.wait_gone()
    }
}

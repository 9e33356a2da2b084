//! Test fixture: a Quorate custom resource of any kind on the Kubernetes test cluster.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_plan::{APP, INSTANCE, kinds};
use quorate_testkit::{Expect, Load, condition};
use serde_json::{Value, json};

use crate::cluster::{Cluster, wait};
use crate::install::path;
use crate::pods::{Member, pods};
use crate::stages::poll_during;

/// Identifies a resource.
pub struct Resource {
    pub cluster: Cluster,
    /// The kind's name for kubectl.
    pub kind: &'static str,
    pub name: &'static str,
}

impl Resource {
    /// Creates the resource from an example file with these spec fields overridden, and waits until it is Ready.
    pub fn create_from_example(self, file: &str, spec: Value) -> Result<Self> {
        let text = std::fs::read_to_string(path(file))?;
        let mut documents = serde_saphyr::from_multiple::<Value>(&text)?.into_iter();
        let example = documents.find(|it| {
            it["kind"]
                .as_str()
                .is_some_and(|kind| kind.eq_ignore_ascii_case(self.kind))
        });
        let mut example = example.with_context(|| format!("{file} has no {}", self.kind))?;
        example["metadata"]["name"] = json!(self.name);
        example["metadata"]["namespace"] = json!(self.cluster.namespace);
        for (field, value) in spec.as_object().into_iter().flatten() {
            example["spec"][field] = value.clone();
        }
        if let Some(fields) = example["spec"].as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        let applied = Instant::now();
        self.cluster.apply(&example)?;
        self.wait_ready()?;
        let seconds = applied.elapsed().as_secs_f64();
        println!(
            "{} {}: Ready {seconds:.1} s after it was applied",
            self.kind, self.name
        );
        Ok(self)
    }

    pub fn resource(&self) -> Result<Value> {
        self.cluster.get(&[self.kind, self.name])
    }

    /// Waits until it is Ready.
    pub fn wait_ready(&self) -> Result<()> {
        wait(&format!("{} {} is Ready", self.kind, self.name), || {
            let resource = self.resource()?;
            let ready = condition(&resource, "Ready").context("no condition Ready yet")?;
            ensure!(ready.0 == "True", "{ready:?}");
            let unconfirmed = condition(&resource, "Unconfirmed");
            ensure!(unconfirmed.is_none(), "{unconfirmed:?}");
            Ok(Some(()))
        })
    }

    pub fn endpoints(&self) -> Result<Vec<String>> {
        let resource = self.resource()?;
        let urls = resource["status"]["endpoints"]["client"].as_array();
        let urls = urls.into_iter().flatten().filter_map(Value::as_str);
        Ok(urls.map(str::to_owned).collect())
    }

    /// Waits until this many members serve, and returns their endpoints.
    pub fn served_by(&self, members: usize) -> Result<Vec<String>> {
        self.wait_ready()?;
        wait(&format!("{members} members serve"), || {
            Ok(Some(self.endpoints()?).filter(|urls| urls.len() == members))
        })
    }

    /// Measures a fault while the clients follow the endpoints, because pods move. Returns the longest time without writes.
    pub fn measure_fault(
        &self,
        load: &Load,
        fault: &str,
        inject: impl FnOnce() -> Result<()>,
    ) -> Result<Duration> {
        let follow = || {
            let endpoints = self.endpoints()?;
            ensure!(!endpoints.is_empty(), "no endpoints");
            load.set_endpoints(endpoints);
            Ok(())
        };
        let mut was_injected = false;
        let measured = poll_during(follow, || {
            let inject = || inject().map(|()| was_injected = true);
            load.measure_fault(fault, Expect::Service, inject)
        });
        // The injection may contain the measurements of other resources, which describe their own failures.
        match was_injected {
            true => measured.with_context(|| self.describe()),
            false => measured,
        }
    }

    /// Its conditions, the end of each member's log, and the machine's load. The cluster is gone when a failure is read.
    fn describe(&self) -> String {
        let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
        let resource = self.resource().unwrap_or_default();
        let selector = self.selector();
        let logs = ["logs", "--prefix", "--tail=10", "--selector", &selector];
        let logs = self.cluster.kubectl(&logs);
        format!(
            "{} {} at the load average {}\n{}\n{}",
            self.kind,
            self.name,
            load.trim(),
            resource["status"]["conditions"],
            logs.unwrap_or_else(|error| format!("no logs: {error:#}"))
        )
    }

    /// The label selector of its objects. It includes the kind, because another kind may use the same name.
    pub fn selector(&self) -> String {
        let mut kinds = kinds().iter();
        let kind = kinds.find(|kind| kind.names().singular == self.kind);
        let app = kind.map_or("", |kind| kind.kind_names().app);
        format!("{APP}={app},{INSTANCE}={}", self.name)
    }

    /// Its pods, by name.
    pub fn members(&self) -> Result<BTreeMap<String, Member>> {
        pods(&self.cluster, &self.selector())
    }

    /// Deletes a pod, and waits for its replacement.
    pub fn replace(&self, pod: &str) -> Result<()> {
        let old = self.members()?[pod].uid.clone();
        self.cluster
            .kubectl(&["delete", "pod", pod, "--wait=false"])?;
        wait("another pod", || {
            let members = self.members()?;
            let now = members.get(pod);
            Ok(now.is_some_and(|now| now.uid != old).then_some(()))
        })
    }

    pub fn scale(&self, members: u32) -> Result<()> {
        let replicas = format!("--replicas={members}");
        let scaled = ["scale", self.kind, self.name, &replicas];
        self.cluster.kubectl(&scaled).map(drop)
    }

    pub fn patch(&self, spec: &Value) -> Result<()> {
        let patch = json!({ "spec": spec }).to_string();
        let patched = ["patch", self.kind, self.name, "--type=merge", "-p", &patch];
        self.cluster.kubectl(&patched).map(drop)
    }

    pub fn delete(&self) -> Result<()> {
        let delete = ["delete", self.kind, self.name];
        self.cluster.kubectl(&delete).map(drop)
    }

    /// Deletes it, checks that every member's claim is retained, and then deletes the claims.
    pub fn delete_and_release_claims(&self) -> Result<()> {
        let (members, selector) = (self.members()?, self.selector());
        self.delete()?;
        wait("the pods are gone", || {
            let left = self.cluster.items(&["statefulsets", "pods"], &selector)?;
            Ok((left == json!([])).then_some(()))
        })?;
        for pod in members.keys() {
            let claim = self.cluster.get(&["pvc", &format!("data-{pod}")])?;
            let metadata = &claim["metadata"];
            let is_retained =
                metadata["deletionTimestamp"].is_null() && metadata["ownerReferences"].is_null();
            ensure!(is_retained, "{metadata}");
        }
        let delete = ["delete", "pvc", "--wait=false", "-l", &selector];
        self.cluster.kubectl(&delete).map(drop)
    }

    /// Waits until all of its objects are deleted.
    pub fn wait_gone(&self) -> Result<()> {
        wait("nothing is left", || {
            let kinds = ["statefulsets", "pods", "services", "configmaps", "pvc"];
            let left = self.cluster.items(&kinds, &self.selector())?;
            Ok((left == json!([])).then_some(()))
        })
    }
}

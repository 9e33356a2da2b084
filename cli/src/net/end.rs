//! One end of a connection, and how it is read from a pod or from a workload's template.

use std::fmt;
use std::net::IpAddr;

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1 as core;
use quorate_net_policy::{Host, Name, Pod, Protocol};
use serde_json::{Value, json};

use super::args::Port;
use super::kinds::{JOB, STATEFUL_SET, metadata};
use crate::manifest::label;

pub(super) enum End {
    Pod(Name, Box<Pod>),
    /// Any pod of a workload, named `KIND/NAME`.
    Template(Name, Box<Pod>),
    Address(IpAddr),
}

impl End {
    pub fn host(&self) -> Host<'_> {
        match self {
            Self::Pod(name, pod) | Self::Template(name, pod) => Host::Pod(name, pod),
            Self::Address(address) => Host::Address(*address),
        }
    }

    pub fn pod(&self) -> Option<(&Name, &Pod)> {
        match self.host() {
            Host::Pod(name, pod) => Some((name, pod)),
            Host::Address(_) => None,
        }
    }

    pub fn namespace(&self) -> Option<&str> {
        self.pod().map(|(name, _)| name.namespace.as_str())
    }

    pub fn is_same_pod(&self, other: &Self) -> bool {
        (self.pod().zip(other.pod())).is_some_and(|((own, _), (other, _))| own == other)
    }

    /// Makes a template stand for another pod than it does among `others`.
    pub fn distinguish_from(&mut self, others: &[Self]) {
        if others.iter().any(|other| other.is_same_pod(self))
            && let Self::Template(name, _) = self
        {
            name.name += " (another pod)";
        }
    }

    pub fn port(&self, port: &Port, protocol: Protocol) -> Option<u16> {
        match port {
            Port::Number(number) => Some(*number),
            Port::Name(name) => self.pod()?.1.resolve(name, protocol).next(),
        }
    }

    pub fn declares(&self, number: u16) -> bool {
        (self.pod()).is_some_and(|(_, pod)| pod.ports.iter().any(|it| it.port == number))
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host() {
            Host::Pod(name, _) => name.fmt(f),
            Host::Address(address) => address.fmt(f),
        }
    }
}

fn read(object: &Value) -> Result<(Name, Box<Pod>)> {
    let typed: core::Pod = serde_path_to_error::deserialize(object)?;
    Ok((Name::of(&typed.metadata), Box::new(Pod::from(&typed))))
}

pub(super) fn pod(object: &Value) -> Result<End> {
    let (name, pod) = read(object).with_context(|| label(object))?;
    Ok(End::Pod(name, pod))
}

pub(super) fn template(workload: &Value) -> Result<End> {
    let name = label(workload).to_lowercase();
    let mut object = instance(workload, &name);
    if STATEFUL_SET.matches(workload) {
        object["metadata"]["labels"] = member(workload, 0)["metadata"]["labels"].take();
    }
    let (name, pod) = read(&object).with_context(|| format!("the pod template of {name}"))?;
    Ok(End::Template(name, pod))
}

/// A pod from a workload's template, with the labels that its controller adds.
fn instance(workload: &Value, name: &str) -> Value {
    let spec = workload
        .pointer("/spec/jobTemplate/spec")
        .unwrap_or(&workload["spec"]);
    let template = &spec["template"];
    let mut labels = template["metadata"]["labels"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    if JOB.matches(workload) {
        for key in ["job-name", "batch.kubernetes.io/job-name"] {
            labels.insert(key.into(), json!(metadata(workload, "name")));
        }
    }
    json!({
        "apiVersion": "v1", "kind": "Pod", "spec": template["spec"],
        "metadata": { "name": name, "namespace": metadata(workload, "namespace"), "labels": labels },
    })
}

/// The pod of a StatefulSet that has this ordinal.
pub(super) fn member(set: &Value, ordinal: u32) -> Value {
    let name = format!("{}-{ordinal}", metadata(set, "name"));
    let mut pod = instance(set, &name);
    pod["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = json!(name);
    pod["metadata"]["labels"]["apps.kubernetes.io/pod-index"] = json!(ordinal.to_string());
    pod
}

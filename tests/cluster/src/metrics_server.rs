//! Installs metrics-server on the Kubernetes test cluster, as a host process behind an APIService.

use std::path::Path;

use anyhow::{Context, Result};
use quorate_devtools::say::say;
use serde_json::json;

use super::build::{Binaries, binary};
use super::control_plane::Options;
use super::kubectl::Kubectl;
use super::paths::ClusterPaths;
use super::process;

const NAME: &str = "metrics-server";
const PORT: u16 = 4443;

/// Installs metrics-server, and waits until its API responds.
pub fn install(root: &Path, paths: &ClusterPaths) -> Result<()> {
    let binaries = Binaries::found(root, paths)?
        .context("kubectl is not built: run `cargo xtask cluster build`")?;
    let kubectl = Kubectl::new(paths, &binaries)?;
    let kubeconfig = &kubectl.kubeconfig;
    let host = Options::load(paths)?.ip_family.host();
    let arguments = [
        format!("--bind-address={host}"),
        format!("--secure-port={PORT}"),
        format!("--cert-dir={}", paths.certificates().join(NAME).display()),
        format!("--kubeconfig={kubeconfig}"),
        format!("--authentication-kubeconfig={kubeconfig}"),
        format!("--authorization-kubeconfig={kubeconfig}"),
        "--kubelet-preferred-address-types=InternalIP".into(),
        "--metric-resolution=15s".into(),
    ];
    process::start(paths, NAME, &binary(root, NAME)?, &arguments)?;
    kubectl.apply(&json!({ "apiVersion": "v1", "kind": "List", "items": [
        {
            "apiVersion": "v1", "kind": "Service",
            "metadata": { "name": NAME, "namespace": "kube-system" },
            "spec": { "ports": [{ "name": "https", "port": PORT }] },
        },
        {
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": { "name": NAME, "namespace": "kube-system", "labels": { "kubernetes.io/service-name": NAME } },
            "addressType": if host.is_ipv4() { "IPv4" } else { "IPv6" },
            "ports": [{ "name": "https", "port": PORT }],
            "endpoints": [{ "addresses": [host], "conditions": { "ready": true } }],
        },
        {
            "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
            "metadata": { "name": "v1beta1.metrics.k8s.io" },
            "spec": {
                "group": "metrics.k8s.io", "version": "v1beta1",
                "groupPriorityMinimum": 100, "versionPriority": 100,
                "service": { "name": NAME, "namespace": "kube-system", "port": PORT },
                // metrics-server signs its own certificate.
                "insecureSkipTLSVerify": true,
            },
        },
    ] }))?;
    let what = format!("{NAME} (see {})", paths.log(NAME).display());
    process::wait(&what, 120, || {
        Ok(kubectl
            .run(&["get", "--raw", "/apis/metrics.k8s.io/v1beta1/nodes"])
            .is_ok())
    })?;
    say("metrics-server is ready")
}

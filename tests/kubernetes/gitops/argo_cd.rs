//! Test fixture: Argo CD's application controller and repository server, as host processes.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use anyhow::{Context, Result};
use serde_json::json;

use super::example;
use crate::cluster::{Cluster, wait};
use crate::credentials::insecure;
use crate::install::path;
use crate::resource::Resource;

/// The example's patch of Argo CD's ConfigMap.
pub const HEALTH_CHECKS: &str = "argocd/argocd-cm.yaml";

/// Stands in for `kustomize build`, which kubectl contains.
const KUSTOMIZE: &str = "#!/bin/sh\n[ \"$1\" = build ] && shift && exec kubectl kustomize \"$@\"\n";

/// The binary of xtask/modules/argo-cd, built on first use.
pub fn program() -> Result<PathBuf> {
    quorate_cluster::binary(Path::new(&path("")), "argocd")
}

/// A running Argo CD, which is stopped on drop.
pub struct ArgoCd {
    /// The namespace of its settings and Applications.
    pub cluster: Cluster,
    folder: PathBuf,
    processes: Vec<Child>,
}

impl ArgoCd {
    /// Installs and starts it, with its logs and working files in `folder`.
    pub fn start(cluster: &Cluster, folder: &Path) -> Result<Self> {
        let mut argo = Self {
            cluster: cluster.clone(),
            folder: folder.to_owned(),
            processes: Vec::new(),
        };
        argo.install()?;
        let redis = format!("--redis={}", argo.start_cache()?);
        let log = argo.spawn(&[
            "argocd-repo-server",
            &redis,
            "--address=127.0.0.1",
            "--port=0",
            "--metrics-address=127.0.0.1",
            "--metrics-port=0",
            "--disable-tls",
            // The default path is refused without TLS.
            "--client-ca-path=",
            "--revision-cache-expiration=2s",
        ])?;
        let address = wait("the repository server listens", || {
            let log = fs::read_to_string(&log)?;
            let (_, rest) = log
                .split_once("is listening on ")
                .with_context(|| log.clone())?;
            Ok(rest.split_once('"').map(|(address, _)| address.to_owned()))
        })?;
        argo.spawn(&[
            "argocd-application-controller",
            &redis,
            &format!("--repo-server={address}"),
            "--repo-server-plaintext",
            &format!("--namespace={}", cluster.namespace),
            "--metrics-port=0",
            "--app-resync=5",
            "--app-resync-jitter=0",
            "--persist-resource-health",
        ])?;
        Ok(argo)
    }

    /// Creates Argo CD's CRDs and default settings, and adds the health checks as the docs say.
    fn install(&self) -> Result<()> {
        let cluster = &self.cluster;
        let module = "github.com/argoproj/argo-cd/v3";
        let sources = quorate_cluster::sources(Path::new(&path("")), "argo-cd", module)?;
        for file in [
            "crds/application-crd",
            "crds/appproject-crd",
            "base/config/argocd-cm",
        ] {
            let file = format!("{sources}/manifests/{file}.yaml");
            cluster.kubectl(&["apply", "--server-side", "-f", &file])?;
        }
        let checks = example::file(HEALTH_CHECKS);
        cluster.kubectl(&["patch", "configmap", "argocd-cm", "--patch-file", &checks])?;
        crate::install::wait_for_crds(cluster)?;
        // Argo CD's API server, which does not run here, creates these two.
        cluster.apply(&json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "argocd-secret" },
            "stringData": { "server.secretkey": "unused" },
        }))?;
        cluster.apply(&json!({
            "apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject", "metadata": { "name": "default" },
            "spec": {
                "sourceRepos": ["*"],
                "destinations": [{ "server": "*", "namespace": "*" }],
                "clusterResourceWhitelist": [{ "group": "*", "kind": "*" }],
            },
        }))?;
        fs::create_dir(self.folder.join("plugins"))?;
        let kustomize = self.folder.join("kustomize");
        fs::write(&kustomize, KUSTOMIZE)?;
        Ok(fs::set_permissions(
            kustomize,
            Permissions::from_mode(0o755),
        )?)
    }

    /// Starts the Cache that serves as Argo CD's Redis, and returns its address.
    fn start_cache(&self) -> Result<String> {
        let cache = Resource {
            cluster: self.cluster.clone(),
            kind: "cache",
            name: "redis",
        };
        let small = insecure(json!({ "resources": { "requests": { "cpu": "10m" } } }));
        let urls = cache
            .create_from_example("examples/cache.yaml", small)?
            .served_by(1)?;
        Ok(urls[0].trim_start_matches("redis://").to_owned())
    }

    /// Starts a component, and returns the path of its log.
    fn spawn(&mut self, arguments: &[&str]) -> Result<PathBuf> {
        let mut environment = self.cluster.environment().into_iter();
        let (_, tools) = environment
            .find(|(name, _)| name == "PATH")
            .context("no PATH")?;
        let log = self.folder.join(format!("{}.log", arguments[0]));
        let output = File::create(&log)?;
        let child = Command::new(program()?)
            .args(arguments)
            .env_clear()
            .env(
                "PATH",
                format!("{}:{}", self.folder.display(), tools.display()),
            )
            .env("GOGC", "400")
            .env("HOME", &self.folder)
            .env("TMPDIR", &self.folder)
            .env("KUBECONFIG", &self.cluster.kubeconfig)
            // Makes https://kubernetes.default.svc mean the cluster of the kubeconfig.
            .env("ARGOCD_FAKE_IN_CLUSTER", "true")
            .env("ARGOCD_GPG_ENABLED", "false")
            .env("ARGOCD_ASK_PASS_SOCK", self.folder.join("ask-pass.sock"))
            .env("ARGOCD_PLUGINSOCKFILEPATH", self.folder.join("plugins"))
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()?;
        self.processes.push(child);
        Ok(log)
    }
}

impl Drop for ArgoCd {
    fn drop(&mut self) {
        for process in &mut self.processes {
            if let Err(error) = process.kill().and_then(|()| process.wait()) {
                eprintln!("Argo CD may still run: {error}");
            }
        }
    }
}

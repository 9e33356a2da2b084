//! The binaries of the Kubernetes test cluster: installed from conda-forge where possible, otherwise built from the pinned Go
//! modules.
//!
//! Each module's binaries are cached in a folder named by a hash of their inputs.

use std::io::{BufRead, BufReader, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_devtools::{conda, tool};
use sha2::{Digest, Sha256};

use super::paths::ClusterPaths;

/// The version that xtask/modules/kubernetes pins.
const KUBERNETES: &str = "v1.34.4";

/// A Go module in xtask/modules, and what to build from it: the binary's name and its package.
struct Module {
    name: &'static str,
    binaries: &'static [(&'static str, &'static str)],
    /// The conda-forge packages that contain the same binaries, if any.
    conda: &'static [&'static str],
}

const MODULES: [Module; 5] = [
    Module {
        name: "pause",
        conda: &[],
        binaries: &[("pause", ".")],
    },
    Module {
        name: "etcd",
        conda: &[],
        binaries: &[("etcd", "go.etcd.io/etcd/server/v3")],
    },
    Module {
        name: "kubernetes",
        conda: &[
            "kubernetes-server=1.34.3",
            "kubernetes-node=1.34.3",
            "kubernetes-client=1.34.3",
        ],
        binaries: &[
            ("kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"),
            (
                "kube-controller-manager",
                "k8s.io/kubernetes/cmd/kube-controller-manager",
            ),
            ("kube-scheduler", "k8s.io/kubernetes/cmd/kube-scheduler"),
            ("kubelet", "k8s.io/kubernetes/cmd/kubelet"),
            ("kube-proxy", "k8s.io/kubernetes/cmd/kube-proxy"),
            ("kubectl", "k8s.io/kubernetes/cmd/kubectl"),
        ],
    },
    Module {
        name: "coredns",
        conda: &["coredns=1.8.4"],
        binaries: &[("coredns", ".")],
    },
    Module {
        name: "helm",
        conda: &["kubernetes-helm=4.2.0"],
        binaries: &[("helm", "helm.sh/helm/v4/cmd/helm")],
    },
];

/// Only the soak needs these, so [`binary`] builds them and [`Binaries`] does not.
const SOAK_MODULES: [Module; 9] = [
    Module {
        name: "chaos-mesh",
        conda: &[],
        binaries: &[(
            "chaos-controller-manager",
            "github.com/chaos-mesh/chaos-mesh/cmd/chaos-controller-manager",
        )],
    },
    Module {
        name: "network-tests",
        conda: &[],
        binaries: &[
            ("agnhost", "./agnhost"),
            ("policy-tests", "./policies"),
            ("service-tests", "./services"),
        ],
    },
    Module {
        name: "metrics-server",
        conda: &[],
        binaries: &[(
            "metrics-server",
            "sigs.k8s.io/metrics-server/cmd/metrics-server",
        )],
    },
    Module {
        name: "gatekeeper",
        conda: &[],
        binaries: &[
            ("gatekeeper", "github.com/open-policy-agent/gatekeeper/v3"),
            (
                "gator",
                "github.com/open-policy-agent/gatekeeper/v3/cmd/gator",
            ),
        ],
    },
    Module {
        name: "etcd-benchmark",
        conda: &[],
        binaries: &[("etcd-benchmark", "go.etcd.io/etcd/v3/tools/benchmark")],
    },
    Module {
        name: "argo-rollouts",
        conda: &[],
        binaries: &[(
            "rollouts-controller",
            "github.com/argoproj/argo-rollouts/cmd/rollouts-controller",
        )],
    },
    Module {
        name: "argo-cd",
        conda: &[],
        binaries: &[("argocd", ".")],
    },
    Module {
        name: "prometheus",
        conda: &[],
        binaries: &[(
            "prometheus",
            "github.com/prometheus/prometheus/cmd/prometheus",
        )],
    },
    Module {
        name: "alertmanager",
        conda: &[],
        binaries: &[("alertmanager", ".")],
    },
];

/// The folder with the sources of `required`, in the version that one of our modules pins.
pub fn sources(root: &Path, ours: &str, required: &str) -> Result<String> {
    let ours = root.join("xtask/modules").join(ours).display().to_string();
    let module = tool::run("go", &["-C", &ours, "mod", "download", "-json", required])?;
    let module: serde_json::Value = serde_json::from_str(&module)?;
    Ok(module["Dir"].as_str().context("no folder")?.to_owned())
}

/// The path of one binary that is built from source, which is built first if it is missing.
pub fn binary(root: &Path, name: &str) -> Result<PathBuf> {
    let mut all = MODULES
        .iter()
        .chain(&SOAK_MODULES)
        .flat_map(|module| module.binaries.iter().map(move |binary| (module, binary)));
    let (module, (_, package)) = all
        .find(|(_, binary)| binary.0 == name)
        .context("no module has that binary")?;
    let folder = module.folder(root, &ClusterPaths::for_user()?)?;
    if !folder.join(name).exists() {
        module.build(root, &folder, name, package)?;
    }
    Ok(folder.join(name))
}

/// Installs `packages` into a temporary environment and moves `binaries` from it into `folder`.
///
/// The binaries must not need the environment's libraries. Each appears by a rename, so none is ever incomplete.
fn install_from_conda(packages: &[&str], binaries: &[&str], folder: &Path) -> Result<()> {
    std::fs::create_dir_all(folder)?;
    let temporary = tempfile::tempdir_in(folder)?;
    let prefix = temporary.path().join("environment");
    conda::create(packages, &prefix)?;
    for name in binaries {
        std::fs::rename(prefix.join("bin").join(name), folder.join(name))
            .with_context(|| format!("{packages:?} do not contain {name}"))?;
    }
    Ok(())
}

/// The built binaries.
#[derive(Debug)]
pub struct Binaries(Vec<PathBuf>);

impl Binaries {
    /// The cached binaries, or `None` if one is still to be built.
    pub fn found(root: &Path, cluster_paths: &ClusterPaths) -> Result<Option<Self>> {
        let mut folders = Vec::new();
        for module in &MODULES {
            let candidates = [
                module.conda_folder(cluster_paths),
                module.folder(root, cluster_paths)?,
            ];
            let Some(folder) = candidates.into_iter().find(|it| module.is_complete(it)) else {
                return Ok(None);
            };
            folders.push(folder);
        }
        Ok(Some(Self(folders)))
    }

    /// Installs or builds what is missing, then removes the binaries of other versions.
    pub fn build(root: &Path, cluster_paths: &ClusterPaths) -> Result<Self> {
        let mut folders = Vec::new();
        for module in &MODULES {
            if let Some(folder) = module.install(cluster_paths)? {
                folders.push(folder);
                continue;
            }
            let folder = module.folder(root, cluster_paths)?;
            for (name, package) in module.binaries {
                if !folder.join(name).exists() {
                    module.build(root, &folder, name, package)?;
                }
            }
            folders.push(folder);
        }
        let soak_folders = SOAK_MODULES
            .iter()
            .map(|module| module.folder(root, cluster_paths))
            .collect::<Result<Vec<_>>>()?;
        for entry in std::fs::read_dir(cluster_paths.built())? {
            let path = entry?.path();
            if !folders.contains(&path) && !soak_folders.contains(&path) {
                std::fs::remove_dir_all(path)?;
            }
        }
        Ok(Self(folders))
    }

    /// The path of a binary.
    pub fn path(&self, name: &str) -> Result<PathBuf> {
        let mut paths = self.0.iter().map(|folder| folder.join(name));
        paths
            .find(|path| path.exists())
            .with_context(|| format!("{name} is not built"))
    }
}

impl Module {
    fn is_complete(&self, folder: &Path) -> bool {
        let mut binaries = self.binaries.iter();
        binaries.all(|(name, _)| folder.join(name).exists())
    }

    fn conda_folder(&self, cluster_paths: &ClusterPaths) -> PathBuf {
        self.cache_folder(cluster_paths, Sha256::new_with_prefix(self.conda.join(" ")))
    }

    /// Installs the binaries from conda-forge unless they are cached. Returns `None` if they have to be built instead.
    fn install(&self, cluster_paths: &ClusterPaths) -> Result<Option<PathBuf>> {
        let folder = self.conda_folder(cluster_paths);
        if self.is_complete(&folder) {
            return Ok(Some(folder));
        }
        if self.conda.is_empty() || !conda::is_available() {
            return Ok(None);
        }
        let mut stderr = std::io::stderr();
        writeln!(stderr, "installing {}", self.conda.join(" "))?;
        let names: Vec<&str> = self.binaries.iter().map(|(name, _)| *name).collect();
        // conda-forge does not have every version for every architecture.
        if let Err(error) = install_from_conda(self.conda, &names, &folder) {
            writeln!(
                stderr,
                "{error:#}\nbuilding {} from source instead",
                self.name
            )?;
            return Ok(None);
        }
        Ok(Some(folder))
    }

    /// Where the binaries that are built from source go.
    fn folder(&self, root: &Path, cluster_paths: &ClusterPaths) -> Result<PathBuf> {
        let module = self.source(root);
        let mut hash = Sha256::new();
        let mains = (self.binaries.iter()).map(|(_, package)| format!("{package}/main.go"));
        for file in ["go.mod".into(), "go.sum".into()].into_iter().chain(mains) {
            // Most packages are not ours, and a module without dependencies has no go.sum.
            if let Ok(content) = std::fs::read(module.join(file)) {
                hash.update((content.len() as u64).to_le_bytes());
                hash.update(content);
            }
        }
        hash.update(self.compile_flags());
        hash.update(self.build_tags());
        hash.update(link_flags());
        hash.update(tool::run("go", &["version"]).context("please install Go 1.27")?);
        Ok(self.cache_folder(cluster_paths, hash))
    }

    fn cache_folder(&self, cluster_paths: &ClusterPaths, inputs: Sha256) -> PathBuf {
        let key: String = inputs.finalize()[..6]
            .iter()
            .map(|b| format!("{b:02x}"))
            .collect();
        cluster_paths.built().join(format!("{}-{key}", self.name))
    }

    /// Optimisation takes a third of the build time. The control plane needs it, and so does a fair
    /// benchmark beside etcd.
    fn compile_flags(&self) -> &'static str {
        match self.name {
            "etcd" | "etcd-benchmark" | "kubernetes" => "-gcflags=all=-dwarf=false",
            _ => "-gcflags=all=-dwarf=false -N -l",
        }
    }

    /// Prometheus' other service discoveries would bring in the SDK of every cloud.
    fn build_tags(&self) -> &'static str {
        match self.name {
            "prometheus" => "remove_all_sd,enable_kubernetes_sd",
            _ => "",
        }
    }

    fn source(&self, root: &Path) -> PathBuf {
        root.join("xtask/modules").join(self.name)
    }

    /// `go build -v` names each package that it compiles: counting them is the progress shown.
    fn build(&self, root: &Path, folder: &Path, name: &str, package: &str) -> Result<()> {
        std::fs::create_dir_all(folder)?;
        let new = folder.join(format!("{name}.new"));
        let mut progress = Progress::new(name);
        let mut go = Command::new("go")
            .current_dir(self.source(root))
            .env("CGO_ENABLED", "0")
            .env("GOGC", "400")
            .args([
                "build",
                "-v",
                "-mod=readonly",
                "-trimpath",
                "-buildvcs=false",
            ])
            .arg(self.compile_flags())
            .arg(format!("-tags={}", self.build_tags()))
            .args(["-ldflags", &link_flags(), "-o"])
            .arg(&new)
            .arg(package)
            .stderr(Stdio::piped())
            .spawn()
            .context("cannot run go: please install Go 1.27")?;
        let mut other = String::new();
        for line in BufReader::new(go.stderr.take().context("no output pipe")?).lines() {
            let line = line?;
            // A package is one word; anything else is an error, or a download.
            if line.contains(' ') || line.starts_with('#') {
                other += &format!("{line}\n");
            } else {
                progress.step()?;
            }
        }
        let status = go.wait()?;
        ensure!(status.success(), "cannot build {name} ({status}):\n{other}");
        progress.done()?;
        // Renamed into place, so that a binary is never incomplete.
        std::fs::rename(new, folder.join(name))?;
        Ok(())
    }
}

/// Without the version stamps a node would report v0.0.0.
fn link_flags() -> String {
    let (major, minor) = ("1", "34");
    let mut flags = "-s -w".to_owned();
    for package in [
        "k8s.io/component-base/version",
        "k8s.io/client-go/pkg/version",
    ] {
        flags += &format!(
            " -X {package}.gitVersion={KUBERNETES} -X {package}.gitMajor={major} -X {package}.gitMinor={minor} -X {package}.gitTreeState=clean"
        );
    }
    flags
}

/// Build progress: one updating line on a terminal, otherwise a line every 30 seconds.
struct Progress<'a> {
    name: &'a str,
    packages: usize,
    started: Instant,
    last_reported: Instant,
    every: Duration,
}

impl<'a> Progress<'a> {
    fn new(name: &'a str) -> Self {
        let terminal = std::io::stderr().is_terminal();
        let now = Instant::now();
        Self {
            name,
            packages: 0,
            started: now,
            last_reported: now,
            every: Duration::from_millis(if terminal { 200 } else { 30_000 }),
        }
    }

    fn step(&mut self) -> Result<()> {
        self.packages += 1;
        if self.last_reported.elapsed() >= self.every {
            self.last_reported = Instant::now();
            self.say()?;
        }
        Ok(())
    }

    fn done(&self) -> Result<()> {
        self.say()?;
        if std::io::stderr().is_terminal() {
            writeln!(std::io::stderr())?;
        }
        Ok(())
    }

    fn say(&self) -> Result<()> {
        let mut out = std::io::stderr();
        let (before, after) = if out.is_terminal() {
            ("\r", "")
        } else {
            ("", "\n")
        };
        let seconds = self.started.elapsed().as_secs();
        let Self { name, packages, .. } = self;
        write!(
            out,
            "{before}building {name}: {packages} packages, {seconds} s{after}"
        )?;
        Ok(out.flush()?)
    }
}

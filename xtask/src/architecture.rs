//! `cargo xtask arrows`: checks the dependency rules of docs/internals/architecture.md. They cover
//! dependencies between crates, what the simulator and the shipped binaries link, and names of
//! custom resource kinds in shared code.
//!
//! A crate's layer follows from its folder, so a new kind needs no entry here.

mod entry_points;
mod layer;
mod links;
mod names;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, bail};
use cargo_metadata::{MetadataCommand, Package};

use layer::Layer;

use crate::say::say;

/// A workspace crate and its dependencies, including dev-dependencies.
#[derive(Clone, Debug)]
pub struct Crate {
    /// The package.
    pub name: String,
    /// Its architectural layer.
    pub layer: Layer,
    /// Workspace crates that it depends on.
    pub uses: BTreeSet<String>,
    /// External crates that it depends on.
    pub external: BTreeSet<String>,
}

/// Checks the whole workspace and reports every violation.
pub fn run(root: &Path) -> Result<()> {
    let crates = crates(root)?;
    let mut violations = forbidden(&crates);
    violations.extend(links::check(root, &crates)?);
    violations.extend(entry_points::check(root, &crates)?);
    violations.extend(names::check(root, quorate_plan::kinds())?);
    if violations.is_empty() {
        let edges: usize = crates.iter().map(|ours| ours.uses.len()).sum();
        return say(format!(
            "{} crates, {edges} dependencies, all allowed by docs/internals/architecture.md",
            crates.len()
        ));
    }
    for violation in &violations {
        eprintln!("error: {violation}");
    }
    bail!(
        "{} violations of docs/internals/architecture.md",
        violations.len()
    );
}

/// Our crates, from their manifests.
fn crates(root: &Path) -> Result<Vec<Crate>> {
    let metadata = MetadataCommand::new()
        .current_dir(root)
        .no_deps()
        .exec()
        .context("cargo metadata failed")?;
    let mut crates = Vec::new();
    for package in metadata.packages {
        let location = place(&package, root)?;
        let (own, foreign): (Vec<_>, Vec<_>) = package
            .dependencies
            .into_iter()
            .partition(|dependency| dependency.path.is_some());
        crates.push(Crate {
            name: package.name.to_string(),
            layer: location,
            uses: own.into_iter().map(|dependency| dependency.name).collect(),
            external: foreign
                .into_iter()
                .map(|dependency| dependency.name)
                .collect(),
        });
    }
    Ok(crates)
}

/// The layer of a workspace package.
fn place(package: &Package, root: &Path) -> Result<Layer> {
    let folder = package
        .manifest_path
        .parent()
        .and_then(|folder| folder.strip_prefix(root).ok());
    let folder = folder.with_context(|| format!("{} lies outside the workspace", package.name))?;
    Layer::of(folder.as_str()).with_context(|| {
        format!(
            "{folder}: the architecture has no such folder; add it to xtask/src/architecture/layer.rs"
        )
    })
}

/// One message per forbidden dependency.
fn forbidden(crates: &[Crate]) -> Vec<String> {
    let mut violations = Vec::new();
    for ours in crates {
        for used in crates
            .iter()
            // A crate may depend on itself to enable features for its tests.
            .filter(|used| ours.uses.contains(&used.name) && used.name != ours.name)
        {
            if !ours.layer.may_use(&used.layer) {
                violations.push(format!(
                    "{} ({}) uses {} ({}): docs/internals/architecture.md forbids this dependency",
                    ours.name, ours.layer, used.name, used.layer
                ));
            }
        }
        let uses_rocksdb = ours.external.iter().any(|name| name.contains("rocksdb"));
        if uses_rocksdb && ours.layer != Layer::Shell("rocks".into()) {
            violations.push(format!(
                "{} uses rocksdb directly: use it through workloads/common/rocks",
                ours.name
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workspace(edges: &[(&str, &[&str])]) -> Vec<Crate> {
        let ours = |(folder, uses): &(&str, &[&str])| Crate {
            name: (*folder).to_owned(),
            layer: Layer::of(folder).unwrap(),
            uses: uses.iter().map(|name| (*name).to_owned()).collect(),
            external: uses
                .iter()
                .filter(|name| name.contains("rocksdb"))
                .map(|name| (*name).to_owned())
                .collect(),
        };
        edges.iter().map(ours).collect()
    }

    const VALID_WORKSPACE: &[(&str, &[&str])] = &[
        ("libs/wire", &[]),
        ("operator/api", &["libs/wire"]),
        ("operator/plan", &["operator/api", "libs/wire"]),
        ("operator/statefulset-model", &[]),
        (
            "operator/engine",
            &["operator/plan", "operator/api", "libs/wire"],
        ),
        ("libs/certificates", &["libs/wire"]),
        ("libs/telemetry", &["libs/wire"]),
        ("clients/net", &["libs/wire", "libs/certificates"]),
        (
            "operator/client",
            &["libs/wire", "libs/certificates", "libs/telemetry"],
        ),
        (
            "operator/local",
            &[
                "operator/engine",
                "operator/statefulset-model",
                "operator/client",
                "operator/plan",
            ],
        ),
        (
            "operator/manager",
            &[
                "operator/engine",
                "operator/client",
                "operator/api",
                "libs/telemetry",
            ],
        ),
        ("workloads/common/store", &[]),
        ("workloads/common/raft", &[]),
        (
            "workloads/common/multi-raft-core",
            &["workloads/common/raft", "workloads/common/store"],
        ),
        (
            "workloads/common/rocks",
            &["workloads/common/store", "rocksdb"],
        ),
        (
            "workloads/common/server-base",
            &["libs/wire", "libs/telemetry", "libs/certificates"],
        ),
        (
            "workloads/common/multi-raft",
            &[
                "workloads/common/multi-raft-core",
                "workloads/common/server-base",
            ],
        ),
        ("workloads/kv/core", &["workloads/common/multi-raft-core"]),
        (
            "workloads/kv/server",
            &[
                "workloads/kv/core",
                "workloads/common/multi-raft",
                "workloads/common/rocks",
                "libs/wire",
            ],
        ),
        ("workloads/queue/formats", &[]),
        ("workloads/queue/files", &["workloads/queue/formats"]),
        ("workloads/queue/core", &["workloads/queue/formats"]),
        ("workloads/queue/server", &["workloads/queue/core"]),
        ("net/policy", &[]),
        ("net/agent", &["net/policy", "libs/telemetry"]),
        ("lab/demos", &["operator/local", "clients/net"]),
        ("clients/resources", &["operator/local"]),
        ("clients/kinds", &["clients/resources", "clients/net"]),
        ("clients/operations", &["clients/kinds", "operator/client"]),
        ("lab/plan", &["lab/history"]),
        ("lab/faults", &["lab/plan", "clients/resources"]),
        ("console", &["clients/operations", "lab/faults", "lab/plan"]),
        ("xtask/devtools", &["operator/plan"]),
        ("tests/cluster", &["xtask/devtools"]),
        (
            "xtask/bench",
            &["tests/cluster", "tests/testkit", "clients/net"],
        ),
        ("lab/history", &[]),
        ("lab/check", &["lab/history"]),
        (
            "lab/sim",
            &[
                "operator/engine",
                "operator/statefulset-model",
                "operator/plan",
                "workloads/kv/core",
                "workloads/common/raft",
                "lab/history",
                "lab/check",
            ],
        ),
        (
            "tests/testkit",
            &[
                "lab/sim",
                "operator/local",
                "lab/history",
                "operator/client",
            ],
        ),
        (
            "cli",
            &[
                "operator/local",
                "operator/manager",
                "operator/plan",
                "workloads/kv/server",
                "lab/demos",
                "clients/net",
                "tests/testkit",
                "lab/check",
            ],
        ),
        (
            "xtask",
            &["operator/plan", "tests/testkit", "workloads/kv/server"],
        ),
    ];

    #[test]
    fn the_intended_dependencies_are_allowed() {
        assert_eq!(forbidden(&workspace(VALID_WORKSPACE)), Vec::<String>::new());
    }

    #[test]
    fn each_forbidden_dependency_is_found() {
        let wrong = [
            ("libs/wire", "operator/api"),
            ("operator/api", "operator/plan"),
            ("operator/plan", "operator/engine"),
            ("operator/plan", "operator/client"),
            ("operator/engine", "operator/client"),
            ("operator/plan", "libs/certificates"),
            ("workloads/common/raft", "libs/certificates"),
            ("operator/engine", "operator/statefulset-model"),
            ("operator/statefulset-model", "operator/plan"),
            ("operator/client", "operator/api"),
            ("operator/manager", "operator/local"),
            ("operator/manager", "operator/statefulset-model"),
            ("operator/local", "tests/testkit"),
            ("workloads/common/raft", "workloads/common/multi-raft"),
            ("workloads/common/raft", "workloads/kv/core"),
            ("workloads/common/multi-raft", "workloads/kv/core"),
            ("workloads/common/server-base", "operator/client"),
            ("workloads/kv/core", "workloads/common/server-base"),
            ("workloads/kv/core", "workloads/queue/core"),
            ("workloads/kv/server", "workloads/queue/core"),
            ("workloads/kv/server", "workloads/queue/server"),
            ("workloads/kv/server", "operator/api"),
            ("lab/sim", "operator/local"),
            ("lab/sim", "operator/client"),
            ("lab/sim", "workloads/common/multi-raft"),
            ("lab/sim", "workloads/kv/server"),
            ("lab/check", "lab/sim"),
            ("tests/testkit", "workloads/kv/server"),
            ("libs/telemetry", "operator/api"),
            ("operator/engine", "libs/telemetry"),
            ("workloads/kv/core", "libs/telemetry"),
            ("lab/sim", "libs/telemetry"),
            ("lab/sim", "clients/net"),
            ("lab/demos", "xtask/devtools"),
            ("lab/faults", "lab/sim"),
            ("lab/plan", "lab/check"),
            ("clients/kinds", "lab/faults"),
            ("clients/kinds", "workloads/kv/core"),
            ("clients/resources", "clients/kinds"),
            ("operator/local", "clients/resources"),
            ("workloads/queue/files", "workloads/queue/core"),
            ("workloads/kv/core", "workloads/queue/formats"),
            ("console", "lab/demos"),
            ("console", "workloads/kv/core"),
            ("net/policy", "net/agent"),
            ("net/agent", "operator/api"),
            ("operator/plan", "net/policy"),
            ("operator/manager", "net/agent"),
            ("workloads/kv/server", "net/agent"),
            ("console", "lab/sim"),
            ("console", "workloads/kv/server"),
            ("cli", "xtask/bench"),
            ("cli", "xtask"),
            ("cli", "rocksdb"),
            ("operator/api", "xtask"),
            ("workloads/kv/server", "rocksdb"),
            ("lab/sim", "librocksdb-sys"),
        ];
        for (from, to) in wrong {
            let mut valid_crates = workspace(VALID_WORKSPACE);
            let ours = valid_crates
                .iter_mut()
                .find(|ours| ours.name == from)
                .unwrap();
            if to.contains("rocksdb") {
                ours.external.insert(to.into());
            } else {
                ours.uses.insert(to.into());
            }
            let violations = forbidden(&valid_crates);
            assert_eq!(violations.len(), 1, "{from} -> {to}: {violations:?}");
        }
    }

    #[test]
    fn an_unknown_folder_is_rejected() {
        for folder in [
            "operator/webhook",
            "workloads/kv/extra",
            "tools/x",
            "workloads",
        ] {
            assert!(Layer::of(folder).is_none(), "{folder}");
        }
    }
}

//! Architecture check: shared code names no specific custom resource kind, so that adding one needs no special cases.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use quorate_plan::{AnyKind, Names};

/// The folders with shared code, excluding each kind's own subfolders.
const SHARED: [&str; 10] = [
    "libs",
    "operator",
    "workloads/common",
    "cli/src",
    "console/src",
    "lab",
    "clients",
    "tests/cluster",
    "tests/testkit",
    "xtask",
];

/// The files that register the kinds, and may name them.
const REGISTRIES: [&str; 17] = [
    "clients/operations/src/status/vitals/registry.rs",
    "cli/src/connect/kinds/mod.rs",
    "cli/src/help.rs",
    "console/src/kinds/mod.rs",
    "xtask/bench/src/lib.rs",
    "lab/check/src/dispatch.rs",
    "lab/demos/src/lib.rs",
    "lab/sim/src/main.rs",
    "lab/sim/src/registry.rs",
    "tests/testkit/src/release/cases.rs",
    "lab/workloads/src/registry.rs",
    "operator/api/src/lib.rs",
    "operator/plan/src/reason.rs",
    "operator/plan/src/registry.rs",
    "xtask/src/generate/surface/status.rs",
    "xtask/src/mutants/targets.rs",
    "xtask/src/soak/parts.rs",
];

/// Paths that are about particular kinds, although they are not in a kind's folder.
const KIND_SPECIFIC: &[&str] = &[
    // The list of the users' annotations includes a Cache's.
    "operator/plan/src/annotations.rs",
    // The import from Redis also fills a GeoStore.
    "cli/src/cache",
    "clients/redis-import",
    // Only a RaftCluster's rebuild deletes volumes, which the request for consent must say.
    "cli/src/rebuild.rs",
    // Benchmarks with each kind's data and peer.
    "xtask/bench/src/outage.rs",
    "xtask/bench/src/recovery",
    // A CommitLog's users, which WebApps and StreamProcessors ask for.
    "operator/plan/src/binding/generated_user.rs",
    "operator/plan/src/common/kafka_names.rs",
    // Only RaftCluster can replace the test cluster's etcd.
    "tests/cluster/src/storage.rs",
    // The SQL of a StreamProcessor. Its errors point to that spec.
    "libs/stream-sql",
    // The Raft simulation runs the key-value store.
    "lab/sim/src/raft",
    // The simulated user edits each kind's own fields, binds a WebApp, and rebuilds each kind in its way.
    "lab/sim/src/operator/settings.rs",
    "lab/sim/src/operator/pool/client.rs",
    "lab/sim/src/operator/pool/rebuild.rs",
    // Only GeoStore has this workload, whose values its checker decodes.
    "lab/workloads/src/kv/generator/crdt.rs",
];

/// Items with this attribute are skipped, because tests need a concrete kind.
const TESTS: &str = "#[cfg(test)]";

/// One message per line of shared code that names a kind.
pub fn check(root: &Path, kinds: &[&dyn AnyKind]) -> Result<Vec<String>> {
    let mut violations = Vec::new();
    for kind in kinds {
        let app = kind.kind_names().app;
        let (folder, names) = (app.replace('-', "_"), spellings(kind.names(), app));
        // A kind whose spec refers to this one may name it in its own modules.
        let dependents = kinds.iter().filter(|it| {
            it.reference()
                .is_some_and(|it| it.plural == kind.names().plural)
        });
        let mut own: Vec<_> = dependents
            .map(|it| it.kind_names().app.replace('-', "_"))
            .collect();
        own.push(folder.clone());
        for shared in SHARED {
            for file in sources(&root.join(shared), &own)? {
                if file.ends_with(format!("cli/src/bin/quorate-{app}.rs"))
                    || REGISTRIES.iter().any(|registry| file.ends_with(registry))
                    || KIND_SPECIFIC
                        .iter()
                        .any(|path| file.starts_with(root.join(path)))
                {
                    continue;
                }
                let text = std::fs::read_to_string(&file)
                    .with_context(|| format!("cannot read {}", file.display()))?;
                let relative_path = file.strip_prefix(root).unwrap_or(&file).display();
                let found = named(&text, &folder, &kind.names().kind, &names);
                violations.extend(found.map(|line| {
                    format!("{relative_path}:{line} names the kind {app} in generic code")
                }));
            }
        }
    }
    Ok(violations)
}

/// The spellings of a kind's name in code. A one-word name such as `cache` is also an ordinary word, so it counts only as a
/// string literal or a module path. For type names see [`has_type_of`].
fn spellings(names: &Names, app: &str) -> Vec<String> {
    let snake = app.replace('-', "_");
    if snake == app {
        let texts = [&names.kind, &names.singular, &names.plural];
        let texts = texts.map(|name| format!("\"{name}\""));
        let paths = [format!("{app}::"), format!("quorate-{app}")];
        return texts.into_iter().chain(paths).collect();
    }
    vec![
        names.kind.clone(),
        names.singular.clone(),
        snake.to_ascii_uppercase(),
        snake,
        app.to_owned(),
    ]
}

/// The lines that name the kind. Comments, help texts and its module declaration are exempt.
fn named<'t>(
    text: &'t str,
    folder: &'t str,
    kind: &'t str,
    names: &'t [String],
) -> impl Iterator<Item = usize> + use<'t> {
    let declaration = ["mod ", "use "].map(|declaration| format!("{declaration}{folder}"));
    let lines = shipped(text);
    let named = lines.filter(move |(_, line)| {
        let is_exempt = || {
            line.trim_start().starts_with("//")
            || line.contains("examples/")
            // A setting of Cassandra, which a benchmark starts.
            || line.contains("commitlog_sync")
            || declaration
                .iter()
                .any(|declaration| line.contains(declaration.as_str()))
        };
        let is_named = names.iter().any(|name| line.contains(name.as_str()));
        (is_named || has_type_of(line, kind)) && !is_exempt()
    });
    named.map(|(number, _)| number)
}

/// Whether a line mentions a type whose name begins with the kind's, such as `CacheSpec`.
fn has_type_of(line: &str, kind: &str) -> bool {
    line.match_indices(kind).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        let after = line[at + kind.len()..].chars().next();
        !before.is_some_and(char::is_alphanumeric) && after.is_some_and(char::is_uppercase)
    })
}

/// The numbered lines of a formatted source, without items marked [`TESTS`]. An item ends at its own indentation.
fn shipped(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut skipped_indent = None;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        let indentation = line.len() - line.trim_start().len();
        if line.trim() == TESTS {
            skipped_indent = Some(indentation);
        }
        let Some(item_indent) = skipped_indent else {
            return true;
        };
        if indentation == item_indent && line.ends_with([';', ',', '}']) {
            skipped_indent = None;
        }
        false
    })
}

/// The Rust files below a folder, except tests, vendored sources and the kind's own modules.
pub(super) fn sources(folder: &Path, own: &[String]) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let entries =
        std::fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))?;
    for entry in entries {
        let path = entry?.path();
        let name = path.file_stem().and_then(|name| name.to_str());
        let name = name.unwrap_or_default();
        if own.iter().any(|it| it == name) || ["tests", "testing"].contains(&name) {
            continue;
        }
        if path.is_dir() {
            found.extend(sources(&path, own)?);
        } else if path.extension().is_some_and(|end| end == "rs") {
            found.push(path);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(kind: &str, app: &str, text: &str) -> Vec<usize> {
        let names = Names {
            kind: kind.to_owned(),
            api_version: String::new(),
            plural: format!("{}s", kind.to_ascii_lowercase()),
            singular: kind.to_ascii_lowercase(),
            short: Vec::new(),
        };
        let names = spellings(&names, app);
        named(text, &app.replace('-', "_"), kind, &names).collect()
    }

    #[test]
    fn kind_names_are_found_in_code_but_not_in_comments() {
        let text = "mod raft_cluster;\n// as RaftCluster\nlet kind = \"RaftCluster\";\nRAFT_CLUSTERS.get();\n";
        assert_eq!(found("RaftCluster", "raft-cluster", text), [3, 4]);
        let text = "let cache = Cache::new(caches::A);\nlet kind = \"Cache\";\ncrate::cache::B;\nCacheSpec\nuse super::cache::C;\n";
        assert_eq!(found("Cache", "cache", text), [2, 3, 4, 5]);
    }

    #[test]
    fn only_tests_are_skipped() {
        let text = "a\n#[cfg(test)]\nmod tests;\nb\n    #[cfg(test)]\n    fn c(\n        d: D,\n    ) {\n        e;\n    }\n\
                    f\n#[cfg(test)]\n#[allow(x)]\nmod tests {\n    g\n}\nh\n";
        let found: Vec<_> = shipped(text).map(|(_, line)| line).collect();
        assert_eq!(found, ["a", "b", "f", "h"]);
    }
}

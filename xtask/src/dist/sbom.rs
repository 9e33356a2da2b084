//! The software bill of materials of a release, in CycloneDX 1.5.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use quorate_cluster::pod_network;
use serde_json::{Value, json};

use crate::{shipped, tool};

/// The Debian packages that the images take files from.
const IMAGE_PACKAGES: [&str; 4] = ["busybox-static", "libc6", "libgcc-s1", "libstdc++6"];

pub fn document() -> Result<Vec<u8>> {
    let mut components = crates()?;
    for name in IMAGE_PACKAGES {
        let version = tool::run("dpkg-query", &["--show", "--showformat=${Version}\n", name])?;
        // A package has a line for each architecture that is installed.
        let version = version.lines().next().context("no version")?;
        components.push(component("deb/debian", name, version));
    }
    Ok(serde_json::to_vec_pretty(&json!({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": { "component": {
            "type": "application", "name": "quorate", "version": env!("CARGO_PKG_VERSION"),
            "licenses": [{ "expression": env!("CARGO_PKG_LICENSE") }],
        } },
        "components": components,
    }))?)
}

/// The third-party crates of the shipped binaries. Build dependencies count, since one of them
/// holds Lua's sources. `cargo metadata` would add what only the tests' features need.
pub fn crates() -> Result<Vec<Value>> {
    let tree = "tree --locked --color=never --edges=no-dev --prefix=none --format={p}|{l}";
    let mut arguments = Vec::from_iter(tree.split(' '));
    arguments.extend(["-p", shipped::PACKAGE, "-p", pod_network::NAME]);
    let tree = tool::run(env!("CARGO"), &arguments)?;
    let lines: BTreeSet<_> = tree
        .lines()
        .map(|line| line.trim_end_matches(" (*)"))
        .filter(|line| !line.is_empty() && !line.starts_with("quorate-"))
        .collect();
    lines
        .into_iter()
        .map(|line| parse_crate(line).with_context(|| format!("cargo tree printed `{line}`")))
        .collect()
}

/// Parses `NAME vVERSION [(proc-macro)]|LICENCE`.
fn parse_crate(line: &str) -> Option<Value> {
    let (package, licence) = line.split_once('|')?;
    let mut words = package.split(' ');
    let mut component = component("cargo", words.next()?, words.next()?.strip_prefix('v')?);
    if !licence.is_empty() {
        // Old crates write a slash, which SPDX does not allow.
        let choices = Vec::from_iter(licence.split('/').map(str::trim));
        component["licenses"] = json!([{ "expression": choices.join(" OR ") }]);
    }
    Some(component)
}

fn component(ecosystem: &str, name: &str, version: &str) -> Value {
    let purl = format!("pkg:{ecosystem}/{name}@{version}").replace('+', "%2B");
    json!({ "type": "library", "name": name, "version": version, "purl": purl })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shipped_crates_are_listed_once_and_those_of_tests_are_not() {
        let crates = crates().unwrap();
        let count = |name| crates.iter().filter(|it| it["name"] == name).count();
        for shipped in ["tokio", "librocksdb-sys", "lua-src", "netlink-bindings"] {
            assert_eq!(count(shipped), 1, "{shipped}");
        }
        assert_eq!(count("proptest"), 0);
    }

    #[test]
    fn a_crate_has_a_package_url_and_an_spdx_licence() {
        let parsed = parse_crate("a v1.0.0+2 (proc-macro)|MIT/Apache-2.0").unwrap();
        assert_eq!(parsed["purl"], "pkg:cargo/a@1.0.0%2B2");
        assert_eq!(parsed["licenses"][0]["expression"], "MIT OR Apache-2.0");
    }
}

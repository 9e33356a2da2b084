//! `cargo xtask dist`: the release tarball, with the binaries, examples, packaged Helm charts and documentation.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cargo_metadata::Metadata;
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_cluster::archive::{File, append};
use quorate_cluster::program::stripped;
use serde::Deserialize;

use crate::say::say;
use crate::shipped::{self, Profile};

/// Files and folders of the repository that the tarball holds unchanged.
const COPIED: &[&str] = &[
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "book.toml",
    "chaos-mesh",
    "charts",
    "crds",
    "docs",
    "examples",
    "slo",
];

/// The Grafana dashboards. The tarball also holds each as `slo/NAME.dashboard.json`.
pub const DASHBOARDS: &str = "charts/quorate/dashboards";

/// Options of `cargo xtask dist`.
#[derive(Debug, clap::Args)]
pub struct Dist {
    /// The cargo profile of the binaries.
    #[arg(long, value_enum, default_value_t = Profile::Release)]
    profile: Profile,
}

impl Dist {
    /// Builds the binaries, writes the tarball, and prints its path and size.
    pub fn run(&self, workspace: &Metadata) -> Result<()> {
        // First, so that a broken chart fails before the long build.
        let mut files = static_files(workspace.workspace_root.as_std_path())?;
        let built = self.profile.build(workspace)?;
        for name in shipped::binaries(workspace)? {
            files.push(File {
                path: Path::new("bin").join(&name),
                mode: 0o755,
                content: stripped(&built.join(name))?,
            });
        }
        let name = self.name(workspace)?;
        let tarball = tar_gz(&name, &files)?;
        let folder = workspace.target_directory.join("dist");
        std::fs::create_dir_all(&folder).with_context(|| format!("cannot create {folder}"))?;
        let path = folder.join(format!("{name}.tar.gz"));
        std::fs::write(&path, &tarball).with_context(|| format!("cannot write {path}"))?;
        say(format!("{path} ({:.1} MB)", tarball.len() as f64 / 1e6))
    }

    /// The name of the tarball and of its top folder, such as `quorate-0.1.0-x86_64-linux`.
    fn name(&self, workspace: &Metadata) -> Result<String> {
        use std::env::consts::{ARCH, OS};
        let version = &shipped::package(workspace)?.version;
        Ok(match self.profile {
            Profile::Release => format!("quorate-{version}-{ARCH}-{OS}"),
            other => format!("quorate-{version}-{ARCH}-{OS}-{}", other.name()),
        })
    }
}

/// Everything in the tarball except the binaries.
fn static_files(root: &Path) -> Result<Vec<File>> {
    let mut files = Vec::new();
    for path in COPIED {
        files.extend(read_tree(root, &root.join(path))?);
    }
    for (path, text) in crate::generate::rule_tests(root)? {
        files.push(File {
            path,
            mode: 0o644,
            content: text.into(),
        });
    }
    let dashboards = root.join(DASHBOARDS);
    for file in read_tree(&dashboards, &dashboards)? {
        let path = Path::new("slo").join(file.path.with_extension("dashboard.json"));
        files.push(File { path, ..file });
    }
    for chart in entries(&root.join("charts"))? {
        files.push(package_chart(&chart)?);
    }
    Ok(files)
}

/// Packages a chart as `helm package` does: `NAME-VERSION.tgz`, with the chart's files under `NAME/`.
fn package_chart(folder: &Path) -> Result<File> {
    #[derive(Deserialize)]
    struct Chart {
        name: String,
        version: String,
    }
    let manifest = folder.join("Chart.yaml");
    let unreadable = || format!("cannot read {}", manifest.display());
    let text = std::fs::read_to_string(&manifest).with_context(unreadable)?;
    let Chart { name, version } = serde_saphyr::from_str(&text).with_context(unreadable)?;
    Ok(File {
        path: format!("charts/{name}-{version}.tgz").into(),
        mode: 0o644,
        content: tar_gz(&name, &read_tree(folder, folder)?)?,
    })
}

/// The file at `path`, or all files below it, with paths relative to `base`.
fn read_tree(base: &Path, path: &Path) -> Result<Vec<File>> {
    if !path.is_dir() {
        let content = std::fs::read(path);
        return Ok(vec![File {
            path: path.strip_prefix(base)?.into(),
            mode: 0o644,
            content: content.with_context(|| format!("cannot read {}", path.display()))?,
        }]);
    }
    let mut files = Vec::new();
    for entry in entries(path)? {
        files.extend(read_tree(base, &entry)?);
    }
    Ok(files)
}

/// A folder's entries, sorted so that the same files give the same archive.
fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let listing =
        std::fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))?;
    let paths = listing.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// A gzipped tar archive of the files under one top folder.
fn tar_gz(top: &str, files: &[File]) -> Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for file in files {
        let path = Path::new(top).join(&file.path);
        append(&mut archive, path, file.mode, &file.content)?;
    }
    Ok(archive.into_inner()?.finish()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tool;

    #[test]
    fn tar_unpacks_the_examples_and_charts_that_equal_their_sources() {
        let (root, temp) = (crate::root().unwrap(), tempfile::tempdir().unwrap());
        let tarball = tar_gz("top", &static_files(&root).unwrap()).unwrap();
        std::fs::write(temp.path().join("top.tar.gz"), tarball).unwrap();
        let script = r#"set -e; cd "$1"; tar -xzf top.tar.gz; cd top
            cmp LICENSE "$2/LICENSE"
            diff -r examples "$2/examples"
            diff -r --exclude='*.tgz' charts "$2/charts"
            for file in charts/quorate/dashboards/*; do
                cmp "$file" "slo/$(basename "$file" .json).dashboard.json"
            done
            rm -r charts/*/
            for chart in charts/*.tgz; do tar -xzf "$chart" -C charts; rm "$chart"; done
            diff -r charts "$2/charts""#;
        let [temp, root] = [temp.path(), &root].map(|path| path.to_str().unwrap());
        tool::run("sh", &["-c", script, "sh", temp, root]).unwrap();
    }

    #[test]
    fn the_tarball_has_no_dead_link() {
        let temp = tempfile::tempdir().unwrap();
        for file in static_files(&crate::root().unwrap()).unwrap() {
            let path = temp.path().join(file.path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, file.content).unwrap();
        }
        crate::links::assert_no_dead_links(temp.path());
    }

    #[test]
    fn a_chart_is_named_as_helm_names_it() {
        let chart = package_chart(&crate::root().unwrap().join("charts/quorate-crds")).unwrap();
        let expected = format!("charts/quorate-crds-{}.tgz", env!("CARGO_PKG_VERSION"));
        assert_eq!(chart.path, Path::new(&expected));
    }
}

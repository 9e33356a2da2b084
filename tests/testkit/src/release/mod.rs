//! Earlier Quorate releases, for upgrade tests: their binaries, the data that they stored, and upgrades from them.

mod backups;
mod cases;
mod consent;
mod fixture;
mod restart_together;
mod upgrade;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

pub use fixture::Fixture;
pub use upgrade::{Host, UnderLoad, Upgrade, pod_uids};

use crate::command::output;

/// Holds a folder per release, named `FORMAT-COMMIT`. It is the list of releases.
const FIXTURES: &str = "tests/testkit/releases";

/// A released commit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    /// Its format version: releases are numbered from 1.
    pub format: u32,
    /// Its abbreviated commit id.
    pub commit: String,
    repository: PathBuf,
}

/// A release, checked out and compiled.
#[derive(Clone, Debug)]
pub struct Build(PathBuf);

impl Release {
    /// Every release, the oldest first.
    ///
    /// # Errors
    /// When the folder of fixtures cannot be read, or holds something else.
    pub fn all(repository: &Path) -> Result<Vec<Self>> {
        let folder = repository.join(FIXTURES);
        let mut releases = Vec::new();
        for entry in std::fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let parts = name.split_once('-');
            let parts = parts.and_then(|(format, commit)| Some((format.parse().ok()?, commit)));
            let (format, commit) =
                parts.with_context(|| format!("{FIXTURES}/{name} is not named FORMAT-COMMIT"))?;
            releases.push(Self {
                format,
                commit: commit.to_owned(),
                repository: repository.to_owned(),
            });
        }
        releases.sort();
        Ok(releases)
    }

    /// The latest release, which is the only one from which a rolling upgrade works.
    ///
    /// # Errors
    /// As [`Release::all`].
    pub fn previous(repository: &Path) -> Result<Self> {
        Self::all(repository)?.pop().context("there is no release")
    }

    /// The release that follows all existing ones, at this git revision.
    ///
    /// # Errors
    /// When git does not know the revision, or it is a release already.
    pub fn next(repository: &Path, revision: &str) -> Result<Self> {
        let mut git = Command::new("git");
        git.current_dir(repository).args(["rev-parse", "--short=7"]);
        let commit = output(git.arg(format!("{revision}^{{commit}}")))?;
        let commit = commit.trim().to_owned();
        let releases = Self::all(repository)?;
        ensure!(
            releases.iter().all(|release| release.commit != commit),
            "{commit} has its fixture in {FIXTURES} already"
        );
        Ok(Self {
            format: releases.last().map_or(1, |last| last.format + 1),
            commit,
            repository: repository.to_owned(),
        })
    }

    /// The data that it stored.
    #[must_use]
    pub fn fixture(&self) -> Fixture {
        let name = format!("{}-{}", self.format, self.commit);
        Fixture::at(self.repository.join(FIXTURES).join(name))
    }

    /// Builds it from git, once: the sources and binaries are kept in the user's cache folder.
    ///
    /// # Errors
    /// When the clone lacks the commit, or the build fails.
    pub fn build(&self) -> Result<Build> {
        let build = Build(crate::command::cache()?.join("releases").join(&self.commit));
        if build.0.join("bin").is_dir() {
            return Ok(build);
        }
        // Optimising takes most of the build time, and the upgrade tests send only a light load.
        // The exception is the store: unoptimised, it delays each restart by seconds.
        // Cargo passes the RocksDB archive of `.cargo/local.toml` on in our environment.
        // Without their own profiles, the releases share the builds of their dependencies.
        // `tar -m` makes the sources newer than another release's build of them.
        let script = r#"
            export CARGO_TARGET_DIR="${2%/*}/target"
            mkdir -p "$CARGO_TARGET_DIR" && exec 9<"$CARGO_TARGET_DIR" && flock 9
            [ ! -d "$2/bin" ] || exit 0
            rm -rf "$2" && mkdir -p "$2/source" "$2/new"
            git archive "$1" | tar -x -m -C "$2/source"
            cd "$2/source"
            awk '/^\[/ { skip = /^\[profile/ } !skip' Cargo.toml >edited && mv edited Cargo.toml
            CARGO_PROFILE_RELEASE_OPT_LEVEL=0 cargo build --locked --release --workspace --bins \
                --exclude quorate-sim --exclude quorate-xtask \
                --config profile.release.package.quorate-store.opt-level=2
            find "$CARGO_TARGET_DIR/release" -maxdepth 1 -type f -executable -name 'quorate*' \
                -exec mv -t "$2/new" {} +
            mv "$2/new" "$2/bin"
        "#;
        let status = Command::new("bash")
            .args(["-euo", "pipefail", "-c", script, "build", &self.commit])
            .arg(&build.0)
            .current_dir(&self.repository)
            .status()?;
        ensure!(status.success(), "cannot build release {}", self.commit);
        Ok(build)
    }
}

impl Build {
    /// Copies the `quorate` binary and one member binary beside it into `folder`, to stand in for a release. It has no sources.
    ///
    /// # Errors
    /// When a file cannot be copied.
    pub fn copy_of(quorate: &Path, member: &str, folder: &Path) -> Result<Self> {
        let build = Self(folder.to_owned());
        std::fs::create_dir_all(build.binary(""))?;
        for name in ["quorate", member] {
            std::fs::copy(quorate.with_file_name(name), build.binary(name))
                .context(name.to_owned())?;
        }
        Ok(build)
    }

    /// A file of its repository.
    #[must_use]
    pub fn source(&self, path: &str) -> PathBuf {
        self.0.join("source").join(path)
    }

    /// One of its binaries. The file is missing if the release does not have it.
    #[must_use]
    pub fn binary(&self, name: &str) -> PathBuf {
        self.0.join("bin").join(name)
    }
}

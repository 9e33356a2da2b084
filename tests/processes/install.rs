//! Installs Quorate in both ways that the README gives, and uses it without the checkout.
//!
//! Both tests build in the release profile. Only `make dist` compiles RocksDB: `cargo install` inherits the cached archive.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_plan::stateful_kinds;

use crate::quick_starts::{self, user_path};
use crate::test_lock::lock_machine;
use crate::web_app::run_tutorial;

#[test]
#[ignore = "needs a release build: make soak PART=install/tarball"]
fn the_tarball_serves_every_kind_without_the_checkout() -> Result<()> {
    let _lock = lock_machine();
    let printed = run(&mut shell(&repository()?, &readme_command("make dist")?))?;
    println!("{printed}");
    let tarball = printed
        .lines()
        .find_map(|line| line.split_once(".tar.gz ("));
    let (stem, _) = tarball.context("`make dist` printed no path")?;

    let dist = Path::new(stem).parent().context("no folder")?;
    run(&mut shell(dist, "sha256sum --check SHA256SUMS"))?;

    let folder = tempfile::tempdir()?;
    run(shell(folder.path(), r#"tar -xzf "$1.tar.gz""#).arg(stem))?;
    let top = Path::new(stem)
        .file_name()
        .context("the tarball has no name")?;
    let top = folder.path().join(top);

    let version = env!("CARGO_PKG_VERSION");
    let charts = ["quorate", "quorate-crds"].map(|name| format!("charts/{name}-{version}.tgz"));
    let examples = stateful_kinds().iter();
    let examples = examples.map(|kind| format!("examples/{}.yaml", kind.kind_names().app));
    for file in examples.chain(charts).chain(["LICENSE".to_owned()]) {
        ensure!(top.join(&file).is_file(), "the tarball has no {file}");
    }
    run(shell(&repository()?, r#".ci/check-portable "$1"/bin/*"#).arg(&top))?;
    check_installation(&top.join("bin"))?;
    run_tutorial(&top, &top.join("bin"))
}

#[test]
#[ignore = "needs a release build: make soak PART=install/cargo"]
fn cargo_install_serves_every_kind_without_the_checkout() -> Result<()> {
    let _lock = lock_machine();
    let root = tempfile::tempdir()?;
    let clone = tempfile::Builder::new()
        .prefix("quorate-install-")
        .tempdir()?;
    run(shell(clone.path(), r#"git clone --quiet "$1" ."#).arg(repository()?))?;
    // Cargo assumes that a git checkout never changes, and would reuse our crates from the build of another commit.
    let clean = "cargo clean --release --workspace";
    run(&mut shell(clone.path(), clean))?;
    let mut install = shell(clone.path(), &readme_command("cargo install ")?);
    let installed = run(install.env("CARGO_INSTALL_ROOT", root.path()));

    // Cargo builds in its own copy of the clone, which it names after the clone. Delete both.
    let name = clone.path().file_name().context("the clone has no name")?;
    let delete = r#"rm -rf "${CARGO_HOME:-$HOME/.cargo}"/git/{db,checkouts}/"$1"-*"#;
    run(shell(root.path(), delete).arg(name))?;
    clone.close()?;

    installed?;
    check_installation(&root.path().join("bin"))
}

/// Runs every kind's quick start, a demo, the lab, the kubectl plugin and the operator from the binaries in `bin`.
fn check_installation(bin: &Path) -> Result<()> {
    quick_starts::run_all(bin)?;
    let empty = tempfile::tempdir()?;
    let script = "quorate-operator --help >/dev/null \
        && kubectl-quorate --help | grep 'Usage: kubectl quorate' \
        && quorate lab run register \
        && quorate demo cache failover --brief";
    let mut demo = shell(empty.path(), script);
    demo.env_clear().env("PATH", user_path(bin));
    println!("{}", run(demo.env("HOME", empty.path()))?);
    Ok(())
}

/// Tests run in the package's folder.
fn repository() -> Result<PathBuf> {
    Ok(Path::new("..").canonicalize()?)
}

/// The line of the README that starts with `prefix`.
fn readme_command(prefix: &str) -> Result<String> {
    let readme = std::fs::read_to_string(repository()?.join("README.md"))?;
    let line = readme.lines().find(|line| line.starts_with(prefix));
    let line = line.with_context(|| format!("README.md has no command `{prefix}`"))?;
    Ok(line.to_owned())
}

/// A bash script to run in `folder`. Further arguments become `$1` and so on.
fn shell(folder: &Path, script: &str) -> Command {
    let mut bash = Command::new("bash");
    bash.args(["-c", script, "bash"]).current_dir(folder);
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    bash.env("CARGO_TARGET_DIR", target);
    // `cargo test` sets these for this package. Some build scripts watch them, and would rebuild their dependents.
    for (name, _) in std::env::vars() {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            bash.env_remove(name);
        }
    }
    bash
}

/// Runs a command and returns its standard output. Its standard error, with the build's progress, goes to the test's.
fn run(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    let printed = String::from_utf8(output.stdout)?;
    let arguments: Vec<_> = command.get_args().collect();
    ensure!(
        output.status.success(),
        "{arguments:?}: {}\n{printed}",
        output.status
    );
    Ok(printed)
}

//! Helpers with which xtask runs cargo and other external programs.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

/// Runs a program to its end and returns what it printed.
pub fn run(program: impl AsRef<Path>, arguments: &[&str]) -> Result<String> {
    let program = program.as_ref();
    let name = program.file_name().unwrap_or_default().display();
    let output = Command::new(program)
        .args(arguments)
        .env("PATH", path())
        // The output is parsed.
        .env("LC_ALL", "C")
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("cannot run {name}"))?;
    ensure!(
        output.status.success(),
        "`{name} {}` failed: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// PATH with the sbin directories, which some users lack.
pub fn path() -> String {
    let given = std::env::var("PATH").unwrap_or_default();
    format!("{given}:/usr/sbin:/sbin:/usr/bin:/bin")
}

/// A cargo command. Builds in the dev profile pass `--workspace`: another selection changes the features of dependencies
/// and rebuilds them.
pub fn cargo(root: &Path) -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(root);
    // This cargo is not rustup's proxy, which pins the toolchain. Unpinned, the proxy for rustc
    // follows the `rust-toolchain.toml` that a dependency ships, as `rocksdb` does.
    if let Some(toolchain) = rustup_toolchain(Path::new(env!("CARGO"))) {
        cargo.env("RUSTUP_TOOLCHAIN", toolchain);
    }
    // Remove the variables that `cargo run` set. A build script would see them as a change, and cargo would rebuild its dependents.
    let ours = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in std::env::vars().filter(|(name, _)| ours(name)) {
        cargo.env_remove(name);
    }
    cargo
}

/// The `NAME` in `toolchains/NAME/bin/cargo`.
fn rustup_toolchain(cargo: &Path) -> Option<&OsStr> {
    let folder = cargo.parent()?.parent()?;
    let is_of_rustup = folder.parent()?.ends_with("toolchains");
    folder.file_name().filter(|_| is_of_rustup)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cargo_that_rustup_installed_has_a_toolchain() {
        let installed = Path::new("/opt/rustup/toolchains/stable/bin/cargo");
        assert_eq!(rustup_toolchain(installed), Some(OsStr::new("stable")));
        assert_eq!(rustup_toolchain(Path::new("/usr/local/bin/cargo")), None);
    }
}

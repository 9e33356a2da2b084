//! The C and C++ compiler of release builds: conda-forge's GCC, which links against an old glibc
//! and a static libstdc++. The binaries then run on RHEL 8 and every later distribution.

use std::env::consts::ARCH;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::say::say;
use crate::{conda, target_folder};

const GCC: &str = "16";
const GLIBC: &str = "2.28";

/// Makes cargo compile and link with it, after installing it on first use.
pub fn configure(cargo: &mut Command) -> Result<()> {
    let prefix = target_folder()?.join(format!("gcc-{GCC}-glibc-{GLIBC}"));
    let marker = prefix.join("installed");
    if !marker.exists() {
        if !conda::is_available() {
            return say(format!(
                "warning: without micromamba, the binaries need this machine's glibc and libstdc++ instead of only glibc {GLIBC}"
            ));
        }
        install(&prefix)?;
        fs::write(marker, "")?;
    }
    let linker = format!(
        "CARGO_TARGET_{}_UNKNOWN_LINUX_GNU_LINKER",
        ARCH.to_uppercase()
    );
    for (variable, program) in [
        ("CC", "gcc"),
        ("CXX", "g++"),
        ("AR", "ar"),
        (&linker, "gcc"),
    ] {
        let path = format!("bin/{ARCH}-conda-linux-gnu-{program}");
        cargo.env(variable, prefix.join(path));
    }
    Ok(())
}

fn install(prefix: &Path) -> Result<()> {
    if prefix.exists() {
        fs::remove_dir_all(prefix)?;
    }
    let platform = if ARCH == "x86_64" { "64" } else { ARCH };
    let compiler = format!("gxx_impl_linux-{platform}={GCC}");
    let sysroot = format!("sysroot_linux-{platform}={GLIBC}");
    conda::create(&[&compiler, &sysroot], prefix)?;
    // Without the links named libstdc++.so, `-lstdc++` finds the static archive.
    fs::remove_file(prefix.join("lib/libstdc++.so"))?;
    for version in fs::read_dir(prefix.join(format!("lib/gcc/{ARCH}-conda-linux-gnu")))? {
        let folder = version?.path();
        fs::remove_file(folder.join("libstdc++.so"))?;
        // It would add this folder to the library search path of every binary.
        fs::remove_file(folder.join("specs"))?;
    }
    Ok(())
}

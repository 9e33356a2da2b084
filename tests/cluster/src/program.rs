//! Collects a binary for a container image: the stripped executable, its loader and its shared libraries.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use quorate_devtools::tool;

/// The program without debug information, which is three quarters of its size. Symbols are kept for backtraces.
pub fn stripped(program: &Path) -> Result<Vec<u8>> {
    strip(program, "--strip-debug")
}

/// The program without symbols, which are a third of an unoptimised binary.
pub fn without_symbols(program: &Path) -> Result<Vec<u8>> {
    strip(program, "--strip-all")
}

fn strip(program: &Path, flag: &str) -> Result<Vec<u8>> {
    let folder = tempfile::tempdir()?;
    let to = folder.path().join("stripped");
    let (from, out) = (program.display().to_string(), to.display().to_string());
    tool::run("strip", &[flag, "-o", &out, &from]).context("check that binutils is installed")?;
    Ok(std::fs::read(to)?)
}

/// The loader and the libraries, as paths on this machine.
pub fn libraries(program: &Path) -> Result<BTreeSet<PathBuf>> {
    match tool::run("ldd", &[&program.display().to_string()]) {
        Ok(listed) => parse(&listed),
        Err(error) if format!("{error:#}").contains("not a dynamic executable") => {
            Ok(BTreeSet::new())
        }
        Err(error) => Err(error),
    }
}

/// Where the loader finds a library in an image. An image has no `ld.so.cache`, so a library from a folder such as `/opt/gcc/lib`
/// moves to one that the loader always searches.
pub fn path_in_image(library: &Path) -> PathBuf {
    let is_searched = ["/lib", "/lib64", "/usr/lib", "/usr/lib64"]
        .iter()
        .any(|folder| library.starts_with(folder));
    match library.file_name() {
        Some(name) if !is_searched => Path::new("/usr/lib").join(name),
        _ => library.to_owned(),
    }
}

/// Parses ldd's `NAME => PATH (ADDRESS)` lines. The loader has only a path, and the vDSO has none.
fn parse(listed: &str) -> Result<BTreeSet<PathBuf>> {
    let mut found = BTreeSet::new();
    for line in listed.lines().map(str::trim) {
        let (name, location) = line.split_once(" => ").unwrap_or((line, line));
        if location.starts_with("not found") {
            bail!("{name} was not found: install the package that provides it");
        }
        let path = location.split(" (").next().unwrap_or_default();
        if path.starts_with('/') {
            found.insert(path.into());
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_and_the_loader_are_included_but_not_the_vdso() {
        let listed = "\tlinux-vdso.so.1 (0x00007f)\n\tlibm.so.6 => /lib/x86_64-linux-gnu/libm.so.6 (0x00007f)\n\t/lib64/ld-linux-x86-64.so.2 (0x00007f)\n";
        let expected = [
            "/lib/x86_64-linux-gnu/libm.so.6",
            "/lib64/ld-linux-x86-64.so.2",
        ];
        assert_eq!(
            parse(listed).unwrap(),
            expected.map(PathBuf::from).into_iter().collect()
        );
        assert!(parse("\tstatically linked\n").unwrap().is_empty());
    }

    #[test]
    fn a_library_outside_the_system_folders_moves_into_them() {
        for (library, expected) in [
            (
                "/lib/x86_64-linux-gnu/libm.so.6",
                "/lib/x86_64-linux-gnu/libm.so.6",
            ),
            ("/opt/gcc/lib/libgcc_s.so.1", "/usr/lib/libgcc_s.so.1"),
        ] {
            assert_eq!(path_in_image(Path::new(library)), Path::new(expected));
        }
    }

    #[test]
    fn a_missing_library_is_named() {
        let error = parse("\tlibx.so.1 => not found\n").unwrap_err();
        assert!(error.to_string().contains("libx.so.1"));
    }

    #[test]
    fn the_test_binary_has_a_loader_and_shrinks_when_stripped() {
        let program = std::env::current_exe().unwrap();
        let found = libraries(&program).unwrap();
        assert!(found.iter().all(|path| path.exists()), "{found:?}");
        assert!(
            found
                .iter()
                .any(|path| path.to_string_lossy().contains("/ld-"))
        );
        let size = std::fs::metadata(&program).unwrap().len();
        assert!((stripped(&program).unwrap().len() as u64) < size);
    }
}

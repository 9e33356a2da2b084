//! Compiles the Lua 5.1 of `lua-src` with one change: a string's hash covers all of its bytes, as in Redis.
//!
//! Lua hashes at most 32 bytes. Long values that differ only in an ID, such as a queue's jobs, would
//! all collide, and reading them would take quadratic time.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const PATCHED_FILE: &str = "lstring.c";
const SAMPLING_STEP: &str = "size_t step = (l>>5)+1;";
/// The argument of the child process in [`find_sources`].
const TRACE: &str = "trace";

fn main() -> Result<()> {
    let out = PathBuf::from(env::var("OUT_DIR")?);
    if env::args().any(|argument| argument == TRACE) {
        let mut build = lua_src::Build::new();
        build.out_dir(out.join(TRACE)).opt_level("0");
        return build.try_build(lua_src::Lua51).map(drop);
    }
    println!("cargo::rerun-if-changed=build.rs");
    let sources = find_sources(&out)?;
    let original = fs::read_to_string(sources.join(PATCHED_FILE))?;
    assert!(original.contains(SAMPLING_STEP), "Lua's hash has changed");
    let patched = out.join(PATCHED_FILE);
    fs::write(
        &patched,
        original.replace(SAMPLING_STEP, "size_t step = 1;"),
    )?;

    let mut files = files_ending_in(&sources, ".c")?;
    files.retain(|file| !file.ends_with(PATCHED_FILE));
    let mut build = cc::Build::new();
    if env::var("PROFILE")? == "debug" {
        // The checks of the C API, such as for a stack overflow.
        build.define("LUA_USE_APICHECK", None).opt_level_str("s");
    }
    build
        .define("LUA_USE_LINUX", None)
        .include(&sources)
        .warnings(false)
        .files(files)
        .file(patched)
        // mlua follows this crate on the linker's command line.
        .link_lib_modifier("+whole-archive")
        .try_compile("lua")?;
    Ok(())
}

/// `lua-src` does not tell where its sources are, but the dependency files of its own build do.
fn find_sources(out: &Path) -> Result<PathBuf> {
    let flags = format!("{} -MD", env::var("CFLAGS").unwrap_or_default());
    let mut child = Command::new(env::current_exe()?);
    child.arg(TRACE).env("CFLAGS", flags).stdout(Stdio::null());
    assert!(child.status()?.success(), "cannot compile Lua");
    let rules = files_ending_in(&out.join(TRACE).join("lib"), "lstring.d")?;
    let rule = fs::read_to_string(rules.first().ok_or("no dependency file")?)?;
    let (_, prerequisites) = rule.split_once(".o:").ok_or("no target")?;
    let (folder, _) = prerequisites.split_once(PATCHED_FILE).ok_or("no source")?;
    let folder = folder.trim_start_matches([' ', '\\', '\n']);
    Ok(folder.replace("\\ ", " ").into())
}

/// They are sorted, so that builds are reproducible.
fn files_ending_in(folder: &Path, end: &str) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        files.push(entry?.path());
    }
    files.retain(|file| file.to_string_lossy().ends_with(end));
    files.sort();
    Ok(files)
}

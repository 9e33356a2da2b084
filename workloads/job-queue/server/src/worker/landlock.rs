//! Hides the pool's token from jobs, which run as the worker's user.
//!
//! A restricted pod can neither change users nor mount, but it can use Landlock. Its rules only
//! allow, so they list everything beside the path to the hidden directory. A restricted process
//! also cannot trace the processes outside its domain, or read their memory, environment or open
//! files through `/proc`.
#![expect(
    unsafe_code,
    reason = "libc has no wrappers of Landlock's system calls"
)]

use std::ffi::c_long;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, Mode, OFlags};

const ACCESS_READ_FILE: u64 = 1 << 2;
/// Moving a file to another directory, which a ruleset forbids unless it allows it.
const ACCESS_REFER: u64 = 1 << 13;
/// The first version with [`ACCESS_REFER`], in Linux 5.19.
const MIN_ABI: c_long = 2;
const CREATE_RULESET_VERSION: c_long = 1;
const RULE_PATH_BENEATH: c_long = 1;
const NONE: c_long = 0;

/// `struct landlock_path_beneath_attr`.
#[repr(C, packed)]
struct PathBeneath {
    allowed_access: u64,
    parent_fd: RawFd,
}

/// The canonical path of a directory that [`hide`] can hide without hiding anything else.
pub(super) fn check(directory: &Path) -> io::Result<PathBuf> {
    let directory = directory.canonicalize()?;
    // No rule would cover what a job creates there.
    let is_writable = |path: &&Path| rustix::fs::access(*path, Access::WRITE_OK).is_ok();
    if let Some(parent) = directory.ancestors().skip(1).find(is_writable) {
        return Err(io::Error::other(format!(
            "{} is writable",
            parent.display()
        )));
    }
    // SAFETY: with this flag, the call reads no memory.
    let abi = unsafe {
        libc::syscall(
            libc::SYS_landlock_create_ruleset,
            NONE,
            NONE,
            CREATE_RULESET_VERSION,
        )
    };
    if abi < MIN_ABI {
        return Err(io::Error::other(
            "it needs Linux 5.19 or later with Landlock",
        ));
    }
    Ok(directory)
}

/// Keeps this thread and its later children from reading the files below a canonical path.
pub(super) fn hide(directory: &Path) -> io::Result<()> {
    let handled = ACCESS_READ_FILE | ACCESS_REFER;
    // SAFETY: the kernel accepts the first field of `struct landlock_ruleset_attr` alone, and the
    // new descriptor has no other owner.
    let ruleset = unsafe {
        let fd = libc::syscall(
            libc::SYS_landlock_create_ruleset,
            &raw const handled,
            size_of::<u64>(),
            NONE,
        );
        OwnedFd::from_raw_fd(succeeded(fd)? as RawFd)
    };
    for (hidden, parent) in directory.ancestors().zip(directory.ancestors().skip(1)) {
        for entry in std::fs::read_dir(parent)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            // The rule of a link's target applies.
            if entry.path() == hidden || kind.is_symlink() {
                continue;
            }
            let access = if kind.is_dir() {
                handled
            } else {
                ACCESS_READ_FILE
            };
            match allow(&ruleset, &entry.path(), access) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                result => result?,
            }
        }
    }
    let ruleset_fd = c_long::from(ruleset.as_raw_fd());
    // SAFETY: neither call reads memory.
    unsafe {
        succeeded(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1 as c_long, NONE, NONE, NONE).into())?;
        succeeded(libc::syscall(
            libc::SYS_landlock_restrict_self,
            ruleset_fd,
            NONE,
        ))?;
    }
    Ok(())
}

fn allow(ruleset: &OwnedFd, path: &Path, allowed_access: u64) -> io::Result<()> {
    let file = rustix::fs::open(
        path,
        OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    let rule = PathBeneath {
        allowed_access,
        parent_fd: file.as_raw_fd(),
    };
    let ruleset = c_long::from(ruleset.as_raw_fd());
    // SAFETY: the rule has the kernel's layout, and outlives the call.
    let result = unsafe {
        libc::syscall(
            libc::SYS_landlock_add_rule,
            ruleset,
            RULE_PATH_BENEATH,
            &raw const rule,
            NONE,
        )
    };
    succeeded(result).map(drop)
}

fn succeeded(result: c_long) -> io::Result<c_long> {
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const SCRIPT: &str = r#"
        mkdir work/a work/b && echo own >work/a/file && ln work/a/file work/b/file
        cat work/b/file beside
        for path in tokens/pool link "/proc/self/root$PWD/tokens/pool" "/proc/$PPID/root$PWD/tokens/pool"; do cat "$path"; done
        ln tokens/pool work/pool; cat work/pool"#;

    #[test]
    fn a_child_reads_everything_but_the_hidden_directory() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().canonicalize().unwrap();
        for directory in ["tokens", "work"] {
            std::fs::create_dir(root.join(directory)).unwrap();
        }
        std::fs::write(root.join("tokens/pool"), "secret\n").unwrap();
        std::fs::write(root.join("beside"), "beside\n").unwrap();
        std::os::unix::fs::symlink("tokens/pool", root.join("link")).unwrap();
        let refusal = check(&root.join("tokens")).unwrap_err().to_string();
        assert!(refusal.ends_with("is writable"), "{refusal}");
        // The root has no parent, so only the kernel can be the cause.
        if let Err(error) = check(Path::new("/")) {
            return eprintln!("skipped a_child_reads_everything_but_the_hidden_directory: {error}");
        }
        let restricted = std::thread::spawn(move || {
            hide(&root.join("tokens")).unwrap();
            Command::new("sh")
                .args(["-c", SCRIPT])
                .current_dir(root)
                .output()
                .unwrap()
        });
        let output = restricted.join().unwrap();
        assert_eq!(output.stdout, b"own\nbeside\n", "{output:?}");
    }
}

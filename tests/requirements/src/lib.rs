//! What tests need beyond cargo: root, or a tool. A test starts with [`require!`], which skips it
//! with the reason. In CI and in the soak a missing requirement fails the test instead.

use std::env::var_os;
use std::fs::File;
use std::io::Write;
use std::process::Command;

pub struct Requirement {
    /// Completes the sentence "The test needs".
    what: &'static str,
    /// A shell command that succeeds if the requirement is met.
    check: &'static str,
}

pub const ETCDCTL_3_4: Requirement = Requirement {
    what: "Debian 12's package lists, to fetch etcdctl 3.4",
    check: r"apt-cache show etcd-client | grep '^Version: 3\.4'",
};
pub const FUSE: Requirement = Requirement {
    what: "FUSE (package fuse3 and write access to /dev/fuse)",
    check: "[ -w /dev/fuse ] && command -v fusermount3",
};
pub const GO: Requirement = Requirement {
    what: "Go",
    check: "command -v go",
};
pub const IPTABLES: Requirement = Requirement {
    what: "iptables, as root",
    check: "iptables -w -S INPUT",
};
pub const KCAT: Requirement = Requirement {
    what: "kcat (package kcat)",
    check: "command -v kcat",
};
pub const MICROMAMBA: Requirement = Requirement {
    what: "micromamba",
    check: "command -v micromamba",
};
pub const MOUNTS: Requirement = Requirement {
    what: "tmpfs mounts, as root",
    check: "unshare --mount mount -t tmpfs -o size=1m tmpfs /tmp",
};
pub const NAMESPACES: Requirement = Requirement {
    what: "network namespaces, as root, and the packages iproute2 and nftables",
    check: "PATH=$PATH:/usr/sbin unshare --net sh -c 'ip link && nft list ruleset'",
};
pub const PIP: Requirement = Requirement {
    what: "Python 3.15 or later with pip",
    check: "python3 -c 'import pip, sys; assert sys.version_info >= (3, 15)'",
};
pub const PROMETHEUS: Requirement = Requirement {
    what: "Prometheus (package prometheus; `make test` fetches it)",
    check: "command -v prometheus",
};
pub const PROMTOOL: Requirement = Requirement {
    what: "promtool (package prometheus; `make test` fetches it)",
    check: "command -v promtool",
};
pub const REDIS_TOOLS: Requirement = Requirement {
    what: "redis-cli and redis-benchmark (package redis-tools)",
    check: "command -v redis-cli",
};
pub const TCL: Requirement = Requirement {
    what: "tclsh (package tcl), and apt-get to fetch Redis' tests",
    check: "command -v tclsh && command -v apt-get",
};
pub const TILT: Requirement = Requirement {
    what: "tilt (`make test` fetches it with micromamba)",
    check: "command -v tilt",
};

/// Returns from the test unless these constants of this crate are all met: `require!(FUSE, KCAT)`.
#[macro_export]
macro_rules! require {
    ($($requirement:ident),+) => {
        if $($crate::$requirement.skips_test())||+ {
            return $crate::TestResult::skipped();
        }
    };
}

impl Requirement {
    /// Whether it is missing. If so, reports the current test as skipped.
    ///
    /// # Panics
    /// When it is missing in CI or in the soak.
    pub fn skips_test(&self) -> bool {
        let check = Command::new("sh").args(["-c", self.check]).output();
        if check.is_ok_and(|output| output.status.success()) {
            return false;
        }
        for variable in ["CI", "QUORATE_SOAK"] {
            assert!(
                var_os(variable).is_none_or(|value| value.is_empty()),
                "this test needs {}, and no test is skipped while {variable} is set",
                self.what
            );
        }
        let thread = std::thread::current();
        let test = thread.name().unwrap_or("a test");
        report(&format!("skipped {test}: needs {}\n", self.what)).expect("cannot report a skip");
        true
    }
}

fn report(line: &str) -> std::io::Result<()> {
    // The test harness would capture `eprint!`, and show it only for a test that fails.
    std::io::stderr().write_all(line.as_bytes())?;
    // `make test` ends with the lines of this file.
    if let Some(path) = var_os("QUORATE_SKIPPED_FILE") {
        let mut file = File::options().create(true).append(true).open(path)?;
        file.write_all(line.as_bytes())?;
    }
    Ok(())
}

/// The return types of tests.
pub trait TestResult {
    fn skipped() -> Self;
}

impl TestResult for () {
    fn skipped() -> Self {}
}

impl<E> TestResult for Result<(), E> {
    fn skipped() -> Self {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs itself as a child process, to control the environment and to read the output.
    #[test]
    fn a_missing_requirement_is_a_visible_skip_and_an_error_in_ci() -> std::io::Result<()> {
        let missing = Requirement {
            what: "a miracle",
            check: "false",
        };
        if var_os("IS_CHILD").is_some() {
            assert!(missing.skips_test());
            return Ok(());
        }
        let met = Requirement {
            check: "true",
            ..missing
        };
        assert!(!met.skips_test());

        let mut child = Command::new(std::env::current_exe()?);
        let skipped = child.env_clear().env("IS_CHILD", "1").output()?;
        assert!(skipped.status.success());
        assert!(skipped.stderr.ends_with(b"error_in_ci: needs a miracle\n"));
        assert!(!child.env("CI", "true").output()?.status.success());
        Ok(())
    }
}

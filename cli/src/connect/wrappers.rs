//! Scripts on `PATH` for the clients that cannot be configured through the environment.
//!
//! curl could be, but a `.curlrc` would send the password to every host that the user calls.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use quorate_kind_clients::shell::quote;
use rustix::fs::{Access, access};

use super::profile::LOOPBACK;

const FOLDER: &str = "quorate-wrappers";

/// Shell commands that run before a program, and may change its arguments.
pub(super) struct Wrapper {
    program: &'static str,
    prelude: String,
}

impl Wrapper {
    /// `assignment` is empty, or sets `REDISCLI_AUTH`.
    pub fn redis_cli(program: &'static str, assignment: &str, arguments: &str) -> Self {
        let export = match assignment {
            "" => "unset REDISCLI_AUTH".to_owned(),
            _ => format!("{assignment}; export REDISCLI_AUTH"),
        };
        Self {
            program,
            prelude: format!("{export}\nset -- {arguments} \"$@\""),
        }
    }

    /// Adds the settings to a request for this port, unless the user gives credentials or settings.
    pub fn curl(port: u16, settings: &str) -> Self {
        let address = format!("{LOOPBACK}:{port}");
        let prelude = format!(
            r#"is_ours=
for word; do
  case ${{word#http://}} in
    -q | -u | --user | -K | --config | [Aa]uthorization:*) is_ours= && break ;;
    {address} | {address}[/?]*) is_ours=yes ;;
  esac
done
[ -z "$is_ours" ] || set -- -K {} "$@""#,
            quote(settings)
        );
        Self {
            program: "curl",
            prelude,
        }
    }

    /// Versions before 2.13 ignore `AWS_ENDPOINT_URL_DYNAMODB`, and would call AWS.
    pub fn aws(url: &str) -> Self {
        let prelude = format!(
            r#"case ${{1-}} in dynamodb | dynamodbstreams) set -- --endpoint-url {url} "$@" ;; esac"#
        );
        Self {
            program: "aws",
            prelude,
        }
    }
}

/// Writes the wrappers of the programs on `path` below `parent`. Returns the `PATH` that has them.
pub(super) fn install(wrappers: &[Wrapper], parent: &Path, path: &OsString) -> Result<OsString> {
    let folder = parent.join(FOLDER);
    fs::create_dir(&folder)?;
    let inherited = Vec::from_iter(std::env::split_paths(path));
    for Wrapper { program, prelude } in wrappers {
        // Within another `connect`, its redis-cli would replace this one's password.
        let is_outer = |folder: &PathBuf| *program != "curl" && folder.ends_with(FOLDER);
        let mut candidates = inherited
            .iter()
            .filter(|it| !is_outer(it))
            .map(|it| it.join(program));
        let Some(real) = candidates.find(|it| is_executable(it)) else {
            continue;
        };
        let file = folder.join(program);
        let real = quote(&std::path::absolute(real)?.to_string_lossy());
        fs::write(&file, format!("#!/bin/sh\n{prelude}\nexec {real} \"$@\"\n"))?;
        fs::set_permissions(&file, Permissions::from_mode(0o700))?;
        if !is_executable(&file) {
            crate::warn(&format!(
                "{program} is not configured, because {} is mounted with noexec; set XDG_RUNTIME_DIR to another folder",
                parent.display()
            ));
        }
    }
    std::env::join_paths([folder].into_iter().chain(inherited)).context("cannot extend PATH")
}

fn is_executable(file: &Path) -> bool {
    file.is_file() && access(file, Access::EXEC_OK).is_ok()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn curl_gets_the_credentials_only_for_the_resource() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/bin/echo", folder.path().join("curl")).unwrap();
        let wrappers = [Wrapper::curl(4000, "rc"), Wrapper::aws("unused")];
        install(&wrappers, folder.path(), &folder.path().into()).unwrap();
        assert!(!folder.path().join(FOLDER).join("aws").exists());
        for (arguments, has_credentials) in [
            ("-i http://127.0.0.1:4000/kv/a", true),
            ("127.0.0.1:4000", true),
            ("http://127.0.0.1:40001/kv", false),
            ("http://127.0.0.1:4000@example.test/", false),
            ("http://example.test/127.0.0.1:4000", false),
            ("http://127.0.0.1:4000/kv -u a:b", false),
            ("-H Authorization:a http://127.0.0.1:4000/kv", false),
        ] {
            let output = Command::new("/bin/sh")
                .arg(folder.path().join(FOLDER).join("curl"))
                .args(arguments.split(' '))
                .output()
                .unwrap();
            let added = if has_credentials { "-K rc " } else { "" };
            assert_eq!(
                String::from_utf8(output.stdout).unwrap(),
                format!("{added}{arguments}\n")
            );
        }
    }
}

//! The commands that `up` and `down` suggest, ready to paste into a shell.

use std::ffi::OsString;
use std::path::Path;

use quorate_kind_clients::shell::quote;
use quorate_local::{ResourceType, StateDir};
use serde_json::Value;

use crate::host::HostArgs;

/// The flag that selects this namespace.
pub(crate) fn namespace_flag(namespace: &str) -> String {
    match namespace {
        "default" => String::new(),
        other => format!(" -n {other}"),
    }
}

/// The flag that selects this state folder from any directory. Empty for the default folder.
pub(crate) fn state_dir_flag(dir: &StateDir) -> String {
    let default = HostArgs::default()
        .state_path()
        .and_then(|path| Ok(path.canonicalize()?));
    match default {
        Ok(default) if default == dir.root() => String::new(),
        _ => format!(" --state-dir {}", quoted(dir.root())),
    }
}

/// The shell command that puts this executable on PATH, unless it is already found there.
pub(crate) fn path_hint(executable: &Path, path: OsString) -> Option<String> {
    let found = std::env::split_paths(&path)
        .map(|folder| folder.join("quorate"))
        .find(|file| file.is_file())
        .and_then(|file| file.canonicalize().ok());
    if found.is_some() && found == executable.canonicalize().ok() {
        return None;
    }
    let folder = quoted(executable.parent()?);
    Some(format!("export PATH={folder}:\"$PATH\""))
}

/// Quotes a path for a shell.
fn quoted(path: &Path) -> String {
    quote(&path.to_string_lossy())
}

/// What a resource does not ask of its clients. An earlier `up --insecure` may have decided that.
pub(crate) fn access_line(
    label: &str,
    resource_type: &ResourceType,
    resource: &Value,
) -> Option<String> {
    let spec = &resource["spec"];
    let kind = resource_type.custom.filter(|it| it.has_members())?;
    let missing = match (
        spec["auth"]["anonymous"] == true,
        kind.tls_state(resource).clients_use_tls(),
    ) {
        (true, false) => "a password or TLS",
        (true, true) => "a password",
        (false, false) => "TLS",
        (false, true) => return None,
    };
    Some(format!("{label} serves clients without {missing}"))
}

/// Makes each `quorate` in a shell command use this namespace and this state folder flag.
fn with_flags(command: &str, namespace: &str, folder: &str) -> String {
    // The kind may have named the namespace itself.
    let own = namespace_flag(namespace);
    let namespace = if command.contains(&own) { "" } else { &own };
    let mut command = format!("({command}");
    for before in ["(", "| ", "; ", "&& "] {
        command = command.replace(
            &format!("{before}quorate "),
            &format!("{before}quorate{namespace}{folder} "),
        );
    }
    command.split_off(1)
}

pub(crate) fn next_steps(
    resource_type: &ResourceType,
    resource: &Value,
    folder: &str,
    path: Option<&str>,
) -> Vec<String> {
    let [namespace, name] =
        ["namespace", "name"].map(|field| resource["metadata"][field].as_str().unwrap_or_default());
    let flag = namespace_flag(namespace) + folder;
    let Some(endpoint) = resource["status"]["endpoints"]["client"][0].as_str() else {
        return Vec::new();
    };
    let mut lines = vec!["try, in another terminal:".to_owned()];
    lines.extend(path.map(|command| format!("  {command}")));
    for command in resource_type.example_commands(resource, endpoint) {
        lines.push(format!("  {}", with_flags(&command, namespace, folder)));
    }
    lines.push(format!(
        "  quorate get {} {name}{flag} -o yaml",
        resource_type.singular
    ));
    // `scale` sets the number of shards, and this mode has exactly one.
    if resource["spec"]["mode"] != "Replicated" {
        lines.push(format!(
            "  quorate scale {}/{name}{flag} --replicas N",
            resource_type.singular
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::path::PathBuf;

    use super::*;
    use serde_json::json;

    #[test]
    fn a_path_hint_is_printed_only_when_needed() {
        let temp = tempfile::tempdir().unwrap();
        let folder = |name: &str| {
            let folder = temp.path().join(name);
            std::fs::create_dir_all(&folder).unwrap();
            let file = folder.join("quorate");
            std::fs::write(&file, "").unwrap();
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
            folder
        };
        let (ours, other) = (folder("it's ours"), folder("other"));
        let hint_for = |path: &[&PathBuf]| {
            path_hint(&ours.join("quorate"), std::env::join_paths(path).unwrap())
        };
        assert_eq!(hint_for(&[&ours, &other]), None);
        for path in [&[&other, &ours][..], &[]] {
            let command = hint_for(path).unwrap() + "; command -v quorate";
            let shell = std::process::Command::new("/bin/sh")
                .args(["-c", &command])
                .env("PATH", std::env::join_paths(path).unwrap())
                .output()
                .unwrap();
            let found = String::from_utf8(shell.stdout).unwrap();
            assert_eq!(found.trim(), ours.join("quorate").to_str().unwrap());
        }
    }

    #[test]
    fn next_steps_include_the_namespace() {
        let resource_type = quorate_local::resource_types()
            .iter()
            .find(|resource_type| resource_type.custom.is_some());
        let steps = |namespace: &str| {
            let resource_type = resource_type.unwrap();
            let resource = json!({
                "apiVersion": resource_type.api_version, "kind": resource_type.kind,
                "metadata": { "name": "a", "namespace": namespace },
                "spec": {},
                "status": { "endpoints": { "client": ["http://127.0.0.2:7070"] } },
            });
            next_steps(
                resource_type,
                &resource,
                " --state-dir /s",
                Some("export PATH=x"),
            )
            .join("\n")
        };
        assert!(!steps("default").contains(" -n "));
        assert!(steps("default").contains(" a --state-dir /s -o yaml"));
        assert!(steps("default").contains("\n  export PATH=x\n"));
        let elsewhere = steps("elsewhere");
        assert!(
            elsewhere.contains(" a -n elsewhere --state-dir /s -o yaml"),
            "{elsewhere}"
        );
        assert!(
            elsewhere.contains("/a -n elsewhere --state-dir /s --replicas"),
            "{elsewhere}"
        );
        assert!(
            elsewhere.contains(" --state-dir /s connect "),
            "{elsewhere}"
        );
    }

    #[test]
    fn every_quorate_in_a_command_gets_the_flags() {
        assert_eq!(
            with_flags(
                "echo $(quorate get a) | quorate connect b -- sh",
                "n",
                " --state-dir /s"
            ),
            "echo $(quorate -n n --state-dir /s get a) | quorate -n n --state-dir /s connect b -- sh"
        );
        assert_eq!(
            with_flags("quorate get a -n n", "n", ""),
            "quorate get a -n n"
        );
    }
}

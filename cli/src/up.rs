//! `quorate up`: runs resources as local processes until it is stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use quorate_faults::{FaultFs, unmount_if_stale};
use quorate_kind_clients::status::is_ready;
use quorate_local::{
    Images, Node, Notice, Options, ResourceType, RunMode, StateDir, Up, member_rows, resource_rows,
};
use serde_json::Value;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::MissedTickBehavior;

use crate::args::{StateArgs, UpArgs};
use crate::fault_journal::revert_abandoned;
use crate::keyboard::{HELP, Key, Keyboard};
use crate::live::Screen;
use crate::manifest::{self, Manifest};
use crate::observe::{self, Observer};
use crate::state_path;
use crate::tally::{shorten, summary};

const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
/// How long a start error must persist before `up` gives up. A terminating member soon releases its port, and an existing
/// group soon elects a leader without it.
const START_FAILURE_GRACE: Duration = Duration::from_secs(5);

pub(crate) async fn up(state: &StateArgs, args: UpArgs) -> anyhow::Result<()> {
    let Manifest {
        documents, errors, ..
    } = manifest::read(&args.files)?.warn();
    ensure!(
        errors.is_empty() || !documents.is_empty(),
        "{}",
        summary(&errors)
    );
    let images = images(args.images)?;
    args.observe.map_or(Ok(()), observe::check)?;
    let dir = StateDir::create(&state_path(state)?)?;
    let lock = dir.lock()?;
    // Dropped after the members stop, because their files are on this mount.
    let _disks = mount_fault_fs(&dir.volumes(), args.chaos)?;
    // Install the handlers first: a signal at any time must stop whatever was started.
    let (mut interrupt, mut terminate) = (
        signal(SignalKind::interrupt())?,
        signal(SignalKind::terminate())?,
    );
    let executable = std::env::current_exe().context("cannot find the path of this executable")?;
    let path = path_hint(&executable, std::env::var_os("PATH").unwrap_or_default());
    let launcher = vec![executable, "__launch".into()];
    let (mut up, mut notices) = Up::start_locked(
        lock,
        Options {
            types: quorate_local::resource_types(),
            dir,
            images,
            launcher,
            documents,
            allow_copy: args.allow_copy,
        },
    )
    .map_err(|error| {
        summary(&errors)
            .lines()
            .for_each(|line| eprintln!("quorate: {line}"));
        let text = error.to_string();
        match shorten(&text) {
            short if short != text => anyhow::anyhow!(short),
            _ => error,
        }
    })?;
    let refused = [errors.as_slice(), up.refused()].concat();
    let has_resources = !up.node().resources().is_empty();
    // A valid Secret must not hide why the resource beside it was refused.
    ensure!(has_resources || refused.is_empty(), "{}", summary(&refused));
    ensure!(
        has_resources,
        "nothing to run: {} holds no resource; name one with -f FILE (`quorate example KIND` prints one)",
        up.node().dir.root().display()
    );

    let mut keyboard = Keyboard::open();
    let mut screen = Screen::new(keyboard.is_available());
    for words in summary(&errors).lines() {
        screen.say(&format!("refused: {words}"));
    }
    screen.say(&format!(
        "state: {} (log of a member: `quorate logs POD{}`)",
        up.node().dir.root().display(),
        state_dir_flag(&up.node().dir)
    ));
    // The resources run even if Prometheus fails to start.
    let observer = args
        .observe
        .map(|address| Observer::start(up.node(), address));
    let mut observer = observer.and_then(|started| match started {
        Ok(observer) => {
            screen.say(&observer.to_string());
            Some(observer)
        }
        Err(error) => {
            screen.say(&format!("--observe: {error:#}"));
            None
        }
    });
    let mut start = Startup {
        seen: BTreeMap::new(),
        ready: BTreeSet::new(),
        folder: state_dir_flag(&up.node().dir),
        path,
        failing_since: None,
    };
    let (faults_dir, mut reported) = (up.node().dir.faults(), BTreeSet::new());
    let mut refresh = tokio::time::interval(REFRESH_INTERVAL);
    refresh.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let show_notice = |screen: &mut Screen, notice: &Notice| {
        if args.verbose || !notice.detail {
            screen.step(&shorten(&notice.text));
        }
    };
    let failed = loop {
        tokio::select! {
            Some(notice) = notices.recv() => show_notice(&mut screen, &notice),
            _ = refresh.tick() => {
                if let Some(words) = up.moved_error() {
                    break Some(words);
                }
                screen.show(resource_rows(up.node()), member_rows(up.node()));
                start.announce_ready(up.node(), &mut screen);
                for words in revert_abandoned(&faults_dir) {
                    if reported.insert(words.clone()) {
                        screen.say(&words);
                    }
                }
                if let Some(words) = observer.as_mut().and_then(|observer| observer.poll(up.node())) {
                    screen.say(&words);
                }
                if let Some(reason) = start.fatal_error(&up) {
                    break Some(reason);
                }
            }
            key = keyboard.pressed() => match key {
                Key::Help => HELP.iter().for_each(|line| screen.say(line)),
                Key::Quit => break None,
            },
            () = either(&mut interrupt, &mut terminate) => break None,
        }
    };
    if up.moved_error().is_some() {
        up.shut_down(RunMode::Kill);
    } else {
        screen.say("stopping the members (press Ctrl-C again to kill them)");
        up.shut_down(RunMode::Drain);
    }
    // The resources are no longer reconciled, so their stale status is hidden.
    let ended = loop {
        tokio::select! {
            ended = up.wait() => break ended,
            Some(notice) = notices.recv() => show_notice(&mut screen, &notice),
            _ = refresh.tick() => screen.show(Vec::new(), member_rows(up.node())),
            key = keyboard.pressed() => if key == Key::Quit { up.shut_down(RunMode::Kill) },
            () = either(&mut interrupt, &mut terminate) => up.shut_down(RunMode::Kill),
        }
    };
    screen.end_keys();
    screen.show(Vec::new(), member_rows(up.node()));
    ended?;
    match failed {
        Some(reason) => bail!("{reason}"),
        None => {
            screen.say("stopped; everything is kept: run `quorate up` to resume");
            ensure!(
                refused.is_empty(),
                "some documents were refused: {}",
                summary(&refused)
            );
            Ok(())
        }
    }
}

/// Resolves images to binaries: by this table, then next to this executable, then on PATH.
pub(crate) fn images(table: Vec<(String, PathBuf)>) -> anyhow::Result<Images> {
    let mut entries = std::collections::BTreeMap::new();
    for (name, path) in table {
        // Members have another working directory, so the path must be absolute.
        let path = path
            .canonicalize()
            .with_context(|| format!("--image {name}={}", path.display()))?;
        entries.insert(name, path);
    }
    let executable = std::env::current_exe().ok();
    let bin_dir = executable.and_then(|path| Some(path.parent()?.to_owned()));
    let images = Images::new(
        entries,
        bin_dir,
        std::env::var_os("PATH").unwrap_or_default(),
    );
    images.check_table()?;
    Ok(images)
}

/// Mounts the fault-injecting file system if requested. A stale mount left by a killed `up` is always removed.
fn mount_fault_fs(volumes: &Path, enabled: bool) -> anyhow::Result<Option<FaultFs>> {
    let failure_message =
        |what: &str| format!("cannot {what} a file system on {}", volumes.display());
    unmount_if_stale(volumes).with_context(|| failure_message("unmount"))?;
    if !enabled {
        return Ok(None);
    }
    std::fs::create_dir_all(volumes).with_context(|| failure_message("mount"))?;
    let mounted = FaultFs::mount(volumes).with_context(|| {
        let what = failure_message("mount");
        format!("--chaos: {what} (is /dev/fuse there, and the package fuse3 installed?)")
    });
    mounted.map(Some)
}

async fn either(interrupt: &mut Signal, terminate: &mut Signal) {
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

/// The progress of startup.
struct Startup {
    /// When each resource was first seen.
    seen: BTreeMap<String, Instant>,
    ready: BTreeSet<String>,
    /// The flag that selects this state folder in a printed command.
    folder: String,
    /// The command that puts `quorate` on PATH, if needed.
    path: Option<String>,
    failing_since: Option<Instant>,
}

impl Startup {
    /// Announces once that a resource is ready, with commands to try.
    fn announce_ready(&mut self, node: &Node, screen: &mut Screen) {
        for (resource_type, resource) in node.resources() {
            let [namespace, name] = ["namespace", "name"]
                .map(|field| resource["metadata"][field].as_str().unwrap_or_default());
            let label = format!(
                "{}/{name}{}",
                resource_type.singular,
                namespace_flag(namespace)
            );
            let seen = *self.seen.entry(label.clone()).or_insert_with(Instant::now);
            if is_ready(&resource) && self.ready.insert(label.clone()) {
                screen.step(&format!(
                    "{label} is ready after {:.1} s",
                    seen.elapsed().as_secs_f64()
                ));
                next_steps(resource_type, &resource, &self.folder, self.path.as_deref())
                    .iter()
                    .for_each(|line| screen.say(line));
            }
        }
    }

    /// Why startup cannot succeed. Once a resource has been ready, failures are retried instead.
    fn fatal_error(&mut self, up: &Up) -> Option<String> {
        let reason = if self.ready.is_empty() {
            up.fatal_start_error()
        } else {
            None
        };
        match (&reason, self.failing_since) {
            (None, _) => self.failing_since = None,
            (Some(_), None) => self.failing_since = Some(Instant::now()),
            (Some(_), Some(since)) if since.elapsed() >= START_FAILURE_GRACE => return reason,
            (Some(_), Some(_)) => {}
        }
        None
    }
}

/// The flag that selects this namespace.
fn namespace_flag(namespace: &str) -> String {
    match namespace {
        "default" => String::new(),
        other => format!(" -n {other}"),
    }
}

/// The flag that selects this state folder from any directory. Empty for the default folder.
fn state_dir_flag(dir: &StateDir) -> String {
    let default =
        state_path(&StateArgs { state_dir: None }).and_then(|path| Ok(path.canonicalize()?));
    match default {
        Ok(default) if default == dir.root() => String::new(),
        _ => format!(" --state-dir {}", quoted(dir.root())),
    }
}

/// The shell command that puts this executable on PATH, unless it is already found there.
fn path_hint(executable: &Path, path: OsString) -> Option<String> {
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
    let path = path.display().to_string();
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+".contains(c);
    match path.chars().all(is_plain) {
        true => path,
        false => format!("'{}'", path.replace('\'', r"'\''")),
    }
}

fn next_steps(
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
    if let Some(secret) = resource_type.certificates(resource) {
        lines.push(format!(
            r#"  quorate get secret {secret}{flag} -o json | sed -n 's/.*"ca.crt": "\(.*\)".*/\1/p' | base64 -d > ca.crt"#
        ));
    }
    lines.extend(
        resource_type
            .example_commands(resource, endpoint)
            .into_iter()
            .map(|command| match command.strip_prefix("quorate ") {
                Some(arguments) => format!("  quorate{folder} {arguments}"),
                None => {
                    format!("  {command}").replace("$(quorate ", &format!("$(quorate{folder} "))
                }
            }),
    );
    lines.push(format!(
        "  quorate get {} {name}{flag} -o yaml",
        resource_type.singular
    ));
    lines.push(format!(
        "  quorate scale {}/{name}{flag} --replicas N",
        resource_type.singular
    ));
    lines
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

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
        assert!(elsewhere.contains("127.0.0.2"), "{elsewhere}");
    }
}

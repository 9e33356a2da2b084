//! `quorate up`: runs resources as local processes until it is stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use quorate_faults::{FaultFs, unmount_if_stale};
use quorate_kind_clients::status::is_ready;
use quorate_local::{
    Images, Node, Notice, Options, ResourceRow, RunMode, StateDir, Up, member_rows, resource_row,
    resource_rows,
};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::MissedTickBehavior;

use crate::args::UpArgs;
use crate::console;
use crate::detach::{INCOMPLETE, STARTED};
use crate::hints::{access_line, namespace_flag, next_steps, path_hint, state_dir_flag};
use crate::keyboard::{HELP, Key, Keyboard};
use crate::live::Screen;
use crate::manifest::{self, Manifest};
use crate::observe::{self, Observer};
use crate::tally::{shorten, summary};
use quorate_faults::revert_abandoned;

const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
/// How long a start error must persist before `up` gives up. A terminating member soon releases its port, and an existing
/// group soon elects a leader without it.
const START_FAILURE_GRACE: Duration = Duration::from_secs(5);

pub(crate) async fn up(state: &Path, args: UpArgs) -> anyhow::Result<()> {
    let Manifest {
        documents, errors, ..
    } = manifest::read(&args.files)?.warn();
    ensure!(
        errors.is_empty() || !documents.is_empty(),
        "{}",
        summary(&errors)
    );
    if args.daemon {
        // After reading the manifests, so that Ctrl-C ends a daemon that waits for its input.
        rustix::process::setsid().context("cannot detach from the terminal")?;
    }
    let images = Images::beside_current_exe(args.images)?;
    args.observe.map_or(Ok(()), observe::check)?;
    let dir = StateDir::create(state)?;
    let lock = dir.lock()?;
    let console_listener = args.console_port.map(console::listen_for_up).transpose()?;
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
            insecure: args.insecure,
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
    if args.insecure {
        screen
            .say("insecure: new resources that omit `auth` and `tls` need no password and no TLS");
    }
    // The resources run even if the console or Prometheus fails to start.
    let console =
        (!args.no_console).then(|| console::start_for_up(&up.node().dir, console_listener));
    let console = console.and_then(|started| match started {
        Ok(console) => {
            screen.say(&format!("console: {}", console.url()));
            Some(console)
        }
        Err(error) => {
            screen.say(&format!("no console: {error:#}"));
            None
        }
    });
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
    let mut detaching_since = args.daemon.then(Instant::now);
    let failed = loop {
        tokio::select! {
            Some(notice) = notices.recv() => show_notice(&mut screen, &notice),
            _ = refresh.tick() => {
                if let Some(words) = up.moved_error() {
                    break Some(words);
                }
                screen.show(resource_rows(up.node()), member_rows(up.node()));
                let resources = start.announce_ready(up.node(), &mut screen);
                if let Some(since) = detaching_since
                    && let Some(line) = startup_result(&resources, &refused, since, args.timeout)
                {
                    screen.say(&line);
                    detaching_since = None;
                }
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
    // This ends its faults, because a paused member could not drain.
    drop(console);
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

/// The log line that `up --detach` waits for, once startup has succeeded or timed out.
fn startup_result(
    resources: &[ResourceRow],
    refused: &[String],
    since: Instant,
    timeout: Duration,
) -> Option<String> {
    let unready = resources.iter().filter(|row| !row.ready).map(|row| {
        let label = format!("{}{}", row.resource, namespace_flag(&row.namespace));
        format!("{label} is not ready after {timeout:?}: {}", row.message)
    });
    let mut failures: Vec<_> = unready.collect();
    if !failures.is_empty() && (timeout.is_zero() || since.elapsed() < timeout) {
        return None;
    }
    if !refused.is_empty() {
        failures.push(format!("some documents were refused: {}", summary(refused)));
    }
    if failures.is_empty() {
        return Some(STARTED.to_owned());
    }
    Some(INCOMPLETE.to_owned() + &failures.join("; ").replace('\n', "; "))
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
    /// Announces once that a resource is ready, with commands to try. Returns the rows of the same read: readiness may change
    /// between two reads, and `--detach` must not return before the announcement.
    fn announce_ready(&mut self, node: &Node, screen: &mut Screen) -> Vec<ResourceRow> {
        let mut rows = Vec::new();
        let newly_ready = node.select_resources(|resource_type, resource| {
            let mut row = resource_row(&resource_type.singular, resource);
            // An unconfirmed `Ready` is not announced, so it must not end the startup either.
            row.ready &= is_ready(resource);
            rows.push(row);
            let [namespace, name] = ["namespace", "name"]
                .map(|field| resource["metadata"][field].as_str().unwrap_or_default());
            let label = format!(
                "{}/{name}{}",
                resource_type.singular,
                namespace_flag(namespace)
            );
            let seen = *self.seen.entry(label.clone()).or_insert_with(Instant::now);
            let is_new = is_ready(resource) && self.ready.insert(label.clone());
            is_new.then(|| (label, seen, resource_type, resource.clone()))
        });
        for (label, seen, resource_type, resource) in newly_ready {
            screen.step(&format!(
                "{label} is ready after {:.1} s",
                seen.elapsed().as_secs_f64()
            ));
            let steps = next_steps(resource_type, &resource, &self.folder, self.path.as_deref());
            let access = access_line(&label, resource_type, &resource);
            access
                .iter()
                .chain(&steps)
                .for_each(|line| screen.say(line));
        }
        rows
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

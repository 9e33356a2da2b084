//! Upgrade tests: the current `quorate up` opens the data of every release, and takes over the running resources of the previous one.

use std::cell::OnceCell;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testkit::geo_store::GeoWorkload;
use quorate_testkit::job_queue::{self, JobWorkload};
use quorate_testkit::kv_store::KvWorkload;
use quorate_testkit::raft_cluster::ClientOptions;
use quorate_testkit::release::{Build, Fixture, Host, Release, UnderLoad, Upgrade, pod_uids};
use quorate_testkit::stream_processor::PipelineWorkload;
use quorate_testkit::{Credentials, Expect, Load, Up, Workload, cache, commit_log, rate_limiter};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::raft_cluster::variant;
use crate::shell::write_documents;
use crate::test_lock::{lock_machine, quorate};

const NAME: &str = "demo";
const DEADLINE: Duration = Duration::from_secs(180);
/// The clients' pause between operations: these tests take minutes.
const CLIENT_PAUSE: Duration = Duration::from_millis(20);
const EMULATED_BINARIES: &str = "QUORATE_EMULATED_BINARIES";
const OLD_IMAGE: &str = "quorate:released";
const NEW_IMAGE: &str = "quorate:working-tree";

/// Cargo runs tests in their package's folder.
fn releases() -> Result<Vec<Release>> {
    let releases = Release::all(&Path::new("..").canonicalize()?)?;
    ensure!(releases.len() >= 6, "fixtures are missing: {releases:?}");
    Ok(releases)
}

#[test]
fn the_data_of_every_release_opens_intact() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS, KCAT);
    let _lock = lock_machine();
    let releases = releases()?;
    for release in &releases {
        // A move to mutual TLS restarts every member up to four times.
        let consents = Some(release) == releases.last();
        let backups = verify(&release.fixture(), consents)?;
        let min_backups = match release.format {
            ..3 => 0,
            3 => 3,
            4 => 13,
            5 => 18,
            _ => 21,
        };
        ensure!(backups >= min_backups, "{release:?} has {backups} backups");
        if !consents && std::env::var_os(EMULATED_BINARIES).is_none() {
            restart_raft_clusters_together(&release.fixture())
                .with_context(|| format!("{release:?}"))?;
        }
    }
    Ok(())
}

/// Runs a fixture's RaftClusters with a build that reports an old version, and upgrades them.
fn restart_raft_clusters_together(fixture: &Fixture) -> Result<()> {
    const KIND: &str = "RaftCluster";
    let mut parts = fixture.parts()?.into_iter();
    let part = parts.find(|it| it.has_kind(KIND).is_ok_and(|found| found));
    let part = part.context("it has no RaftCluster")?;
    let folder = tempfile::tempdir()?;
    let state = folder.path().join("state");
    let image = part.restore_only(KIND, &state)?;
    let image = format!("--image={image}={}", variant("old").display());
    let up = Up::start_secure(&quorate(), &state, &[&image])?;
    part.verify_restart_together(&up, |kind| kind == KIND)
}

/// The same for every kind, with the real members of the last release that is too old to roll.
#[test]
#[ignore = "builds an earlier release: make soak PART=upgrades/processes"]
fn every_kind_of_an_older_release_restarts_together() -> Result<()> {
    let _lock = lock_machine();
    let releases = releases()?;
    let release = &releases[releases.len() - 2];
    let build = release.build()?;
    for part in release.fixture().parts()? {
        let folder = tempfile::tempdir()?;
        let state = folder.path().join("state");
        part.restore(&state)?;
        let mut old = Up::start_secure(&build.binary("quorate"), &state, &[])?;
        part.verify_contents(&old)?;
        // Members outlive a killed `up`, and the next one adopts them.
        old.stop(Signal::KILL, DEADLINE)?;
        part.verify_restart_together(&Up::start_secure(&quorate(), &state, &[])?, |_| true)
            .with_context(|| part.folder().display().to_string())?;
    }
    Ok(())
}

/// Unlike a held resource, an upgraded one raises its feature level over the old data.
#[test]
#[ignore = "restarts the members of every fixture four times: make soak PART=upgrades/processes"]
fn the_data_of_older_releases_survives_the_upgrade() -> Result<()> {
    let _lock = lock_machine();
    for release in releases()?.iter().rev().skip(1).rev() {
        verify(&release.fixture(), true)?;
        println!("format {}: upgraded", release.format);
    }
    Ok(())
}

/// Opens each part of a fixture and restores its backups. Returns the number of backups. Its
/// resources stay held, unless the test `consents`.
fn verify(fixture: &Fixture, consents: bool) -> Result<usize> {
    let mut backups = 0;
    for part in fixture.parts()? {
        let name = part.folder().display().to_string();
        backups += match std::env::var_os(EMULATED_BINARIES) {
            Some(emulated) => verify_emulated(&part, Path::new(&emulated)),
            None => verify_part(&part, &quorate(), consents),
        }
        .context(name)?;
    }
    Ok(backups)
}

fn verify_part(part: &Fixture, quorate: &Path, consents: bool) -> Result<usize> {
    let folder = tempfile::tempdir()?;
    let state = folder.path().join("state");
    part.restore(&state)?;
    let mut up = Up::start_secure(quorate, &state, &[])?;
    if consents {
        part.verify_with_consent(&up)?;
    } else {
        part.verify(&up)?;
    }
    up.stop(Signal::TERM, DEADLINE)?;
    part.verify_backups(quorate, &state)
}

/// Verifies a part once for each of its kinds, with that kind's members from the folder `emulated`.
/// Two cores cannot emulate the members of all kinds at once.
fn verify_emulated(part: &Fixture, emulated: &Path) -> Result<usize> {
    let kinds = quorate_plan::stateful_kinds();
    let binaries = kinds
        .iter()
        .map(|kind| format!("quorate-{}", kind.kind_names().app));
    let binaries = Vec::from_iter(binaries);
    let mut backups = None;
    for (kind, emulated_binary) in kinds.iter().zip(&binaries) {
        let name = &kind.names().kind;
        if !part.has_kind(name)? {
            continue;
        }
        let folder = tempfile::tempdir()?;
        // `quorate` looks for the members beside its real path, so it cannot be a symbolic link.
        let copy = folder.path().join("quorate");
        std::fs::copy(quorate(), &copy)?;
        for binary in &binaries {
            let source = if binary == emulated_binary {
                emulated.join(binary)
            } else {
                quorate().with_file_name(binary)
            };
            std::os::unix::fs::symlink(source, folder.path().join(binary))?;
        }
        backups =
            Some(verify_part(part, &copy, false).with_context(|| format!("emulated {name}"))?);
        println!("{}: opened by the emulated {name}", part.folder().display());
    }
    backups.context("the part has no kind")
}

/// The next release's fixture is recorded in the same way.
#[test]
#[ignore = "starts every kind twice: make soak PART=upgrades/processes"]
fn a_fixture_of_the_working_tree_has_every_kind_and_opens_intact() -> Result<()> {
    let _lock = lock_machine();
    for kind in quorate_plan::stateful_kinds().iter().rev() {
        let (name, binary) = (
            &kind.names().kind,
            format!("quorate-{}", kind.kind_names().app),
        );
        let (folder, scratch) = (tempfile::tempdir()?, tempfile::tempdir()?);
        // Without brokers, the fixture would leave out the job that is still running.
        if name == "StreamProcessor" {
            Build::copy_of(&quorate(), "quorate-commit-log", folder.path())?;
        }
        let fixture = Fixture::at(folder.path().join("fixture"));
        fixture.record(
            &Build::copy_of(&quorate(), &binary, folder.path())?,
            scratch.path(),
        )?;
        ensure!(
            fixture.has_kind(name)?,
            "a new release's fixture would have no {name}"
        );
        verify(&fixture, false)?;
        println!("{name}: recorded and read again");
    }
    Ok(())
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_raft_cluster_is_upgraded_from_the_previous_release() -> Result<()> {
    let clients = ClientOptions {
        pause: CLIENT_PAUSE,
        ..ClientOptions::default()
    };
    upgrade(
        "RaftCluster",
        "quorate-raft-cluster",
        &json!({ "members": 3 }),
        |_| Ok(clients.clone()),
    )
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_cache_is_upgraded_from_the_previous_release() -> Result<()> {
    let spec = json!({
        "mode": "Cluster", "shards": 2, "replicas": 1, "memory": "64Mi", "replication": { "acknowledge": "Replica" },
    });
    let clients = cache::Clients {
        pause: CLIENT_PAUSE,
        ..cache::Clients::default()
    };
    upgrade("Cache", "quorate-cache", &spec, |_| Ok(clients.clone()))
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_rate_limiter_is_upgraded_from_the_previous_release() -> Result<()> {
    let clients = rate_limiter::RateLimitWorkload {
        pause: CLIENT_PAUSE,
        faults: 0,
    };
    upgrade(
        "RateLimiter",
        "quorate-rate-limiter",
        &rate_limiter::spec(),
        |_| Ok(clients.clone()),
    )
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_commit_log_is_upgraded_from_the_previous_release() -> Result<()> {
    let clients = commit_log::Numbers {
        pause: CLIENT_PAUSE,
        ..commit_log::Numbers::default()
    };
    for brokers in [3, 1] {
        upgrade(
            "CommitLog",
            "quorate-commit-log",
            &json!({ "brokers": brokers }),
            |_| Ok(clients.clone()),
        )?;
    }
    Ok(())
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_geo_store_is_upgraded_from_the_previous_release() -> Result<()> {
    let clients = GeoWorkload {
        pause: CLIENT_PAUSE,
        ..GeoWorkload::default()
    };
    let spec = json!({ "regions": [{ "name": "eu", "members": 3 }, { "name": "us" }] });
    upgrade("GeoStore", "quorate-geo-store", &spec, |_| {
        Ok(clients.clone())
    })
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_job_queue_is_upgraded_from_the_previous_release() -> Result<()> {
    let spec = json!({
        "replicas": 3,
        "workerPools": [{ "name": "worker", "minReplicas": 2, "maxReplicas": 2 }],
        "limits": { "maxFinishedJobs": 1_000_000 },
    });
    upgrade("JobQueue", "quorate-job-queue", &spec, |up| {
        let secret = up.get("secret", "demo-job-tenant-default")?;
        Ok(JobWorkload {
            token: job_queue::Client::new(&up.endpoints("jobqueue", NAME)?[0], &secret)?.token,
            quota_cpus: None,
            pause: 5 * CLIENT_PAUSE,
        })
    })
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_kv_store_is_upgraded_from_the_previous_release() -> Result<()> {
    let clients = KvWorkload {
        pause: CLIENT_PAUSE,
        ..KvWorkload::default()
    };
    let spec = json!({ "ranges": { "splitBytes": 4096, "mergeBytes": 0 } });
    upgrade(
        "KvStore",
        "quorate-kv-store",
        &spec,
        |_| Ok(clients.clone()),
    )
}

#[test]
#[ignore = "builds the previous release: make soak PART=upgrades/processes"]
fn a_stream_processor_is_upgraded_from_the_previous_release() -> Result<()> {
    let spec = json!({ "sql": PipelineWorkload::SQL, "commitLog": { "name": "events" } });
    upgrade("StreamProcessor", "quorate-stream-processor", &spec, |up| {
        let broker = up
            .members()?
            .into_iter()
            .find(|it| it.name == "events-clg-0")
            .context("no broker")?;
        Ok(PipelineWorkload {
            pause: CLIENT_PAUSE,
            brokers: Arc::new(move || {
                Ok([(broker.name.clone(), broker.address.to_string())].into())
            }),
        })
    })
}

/// What the user adds to the manifest of a held resource.
#[derive(Clone, Copy, Debug)]
enum Consent {
    KeepClients,
    AcceptDefaults,
}

fn upgrade<W: Workload>(
    kind: &str,
    binary: &str,
    spec: &Value,
    clients: impl Fn(&Up) -> Result<W>,
) -> Result<()> {
    let _lock = lock_machine();
    let build = Release::previous(&Path::new("..").canonicalize()?)?.build()?;
    let mut resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": NAME }, "spec": spec,
    });
    resource["spec"]["image"] = json!(OLD_IMAGE);
    for consent in [Consent::KeepClients, Consent::AcceptDefaults] {
        let name = format!("{kind}, {consent:?}");
        upgrade_from(&name, &build, binary, &resource, consent, &clients).context(name)?;
    }
    Ok(())
}

fn upgrade_from<W: Workload>(
    name: &str,
    build: &Build,
    binary: &str,
    resource: &Value,
    consent: Consent,
    clients: impl Fn(&Up) -> Result<W>,
) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (file, state) = (
        folder.path().join("resource.json"),
        folder.path().join("state"),
    );
    std::fs::write(&file, resource.to_string())?;
    let file = file.to_str().context("non-UTF-8 path")?;
    let kind = resource["kind"]
        .as_str()
        .context("no kind")?
        .to_ascii_lowercase();
    // Any other image is the binary beside `quorate`.
    let image = format!("--image={OLD_IMAGE}={}", build.binary(binary).display());

    let brokers = resource["spec"].get("commitLog").map(|metadata| {
        json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": metadata, "spec": {} })
    });
    let has_brokers = brokers.is_some();
    let documents: Vec<_> = brokers.into_iter().chain([resource.clone()]).collect();
    let documents = write_documents(folder.path(), &documents)?;
    let mut old = Up::start_secure(
        &build.binary("quorate"),
        &state,
        &[&image, "-f", &documents],
    )?;
    old.wait_ready(&kind, NAME, DEADLINE)?;
    let members = old.members()?.len();
    let pods = pod_uids(&Local {
        up: &old,
        kind: &kind,
        file,
    })?;
    let load = OnceCell::new();
    if let Consent::KeepClients = consent {
        let _ = load.set(Load::start_slow(
            name,
            old.endpoints(&kind, NAME)?,
            clients(&old)?,
        )?);
    }
    // Members outlive a killed `up`, and the next one adopts them.
    old.stop(Signal::KILL, DEADLINE)?;
    let up = Up::start_secure(&quorate(), &state, &[&image])?;
    up.wait_ready(&kind, NAME, DEADLINE)?;
    let log = std::fs::read_to_string(up.log())?;
    ensure!(log.matches(": adopted").count() == members, "{log}");

    let upgrade = Upgrade {
        host: &Local {
            up: &up,
            kind: &kind,
            file,
        },
        old_image: OLD_IMAGE,
        new_image: NEW_IMAGE,
        members: pods.len(),
        canaries: 1 + resource["spec"]["workerPools"]
            .as_array()
            .map_or(0, Vec::len),
    };
    let start_with_binding = || {
        // A StreamProcessor's load goes to its brokers, which stay held.
        let credentials = if has_brokers {
            Credentials::default()
        } else {
            wait_for_credentials(&up, &kind)?
        };
        Load::start_slow_as(
            name,
            up.endpoints(&kind, NAME)?,
            &credentials,
            clients(&up)?,
        )
    };
    let under_load: UnderLoad<'_> = &|step, run| {
        if load.get().is_none() {
            let _ = load.set(start_with_binding()?);
        }
        let load = load.get().context("no load")?;
        load.measure_fault(step, Expect::Service, run).map(drop)
    };
    match consent {
        Consent::KeepClients => upgrade.keep_clients(&pods, under_load)?,
        Consent::AcceptDefaults => upgrade.accept_defaults(&pods, under_load)?,
    }
    let current = quorate().with_file_name(binary).canonicalize()?;
    for member in up.members()?.iter().filter(|it| it.name.starts_with(NAME)) {
        let runs = std::fs::read_link(format!("/proc/{}/exe", member.pid))?;
        ensure!(runs == current, "{} runs {}", member.name, runs.display());
    }
    let load = load.into_inner().context("no load")?;
    load.finish(&up.endpoints(&kind, NAME)?)
}

/// Waits until the binding has a CA and a password.
fn wait_for_credentials(up: &Up, kind: &str) -> Result<Credentials> {
    up.wait("the binding has a CA and a password", DEADLINE, || {
        let found = up.credentials(kind, NAME)?;
        Ok(found.ca_file.is_some() && found.password.is_some())
    })?;
    up.credentials(kind, NAME)
}

/// The resource under test, and its manifest.
struct Local<'a> {
    up: &'a Up,
    kind: &'a str,
    file: &'a str,
}

impl Local<'_> {
    fn list(&self, plural: &str) -> Result<Vec<Value>> {
        let selector = format!("app.kubernetes.io/instance={NAME}");
        let mut list: Value = serde_json::from_str(
            &self
                .up
                .run(&["get", plural, "-l", &selector, "-o", "json"])?,
        )?;
        Ok(serde_json::from_value(list["items"].take())?)
    }
}

impl Host for Local<'_> {
    fn resource(&self) -> Result<Value> {
        self.up.get(self.kind, NAME)
    }

    fn pods(&self) -> Result<Vec<Value>> {
        self.list("pods")
    }

    fn claims(&self) -> Result<Vec<Value>> {
        self.list("persistentvolumeclaims")
    }

    fn patch(&self, spec: &Value) -> Result<()> {
        let mut manifest: Value = serde_json::from_slice(&std::fs::read(self.file)?)?;
        for (field, value) in spec.as_object().context("no spec")? {
            manifest["spec"][field] = value.clone();
        }
        std::fs::write(self.file, manifest.to_string())?;
        self.up.run(&["apply", "-f", self.file]).map(drop)
    }

    fn rollout(&self, command: &str) -> Result<()> {
        self.up
            .run(&["rollout", command, self.kind, NAME])
            .map(drop)
    }

    fn delete_pod(&self, name: &str) -> Result<()> {
        self.up.run(&["delete", "pod", name]).map(drop)
    }
}

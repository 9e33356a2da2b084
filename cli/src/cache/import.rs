//! The phases of an import: check, load, follow and verify. A transient failure starts them again.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use quorate_cache_formats::memory::MemoryEstimate;
use quorate_resource_client::ResourceClient;

use super::args::ImportArgs;
use super::compare::compare_files;
use super::comparison::Outcome;
use super::cutover::Cutover;
use super::follower::Follower;
use super::progress::say;
use super::replication::PsyncRefused;
use super::retry::Transient;
use super::scan_copy::ScanCopy;
use super::sizing::{check_libraries, check_memory};
use super::snapshot::{RdbFile, Snapshot, Totals};
use super::source::Source;
use super::source_guard::{BECAME_EMPTY, History};
use super::support::{TargetKind, Unsupported};
use super::target::{Target, TargetResource};

const RESTART_DELAY: Duration = Duration::from_secs(3);
/// Each restart makes the source fork, so they are limited.
const MAX_RESTARTS: usize = 20;

/// How far any attempt has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// A failure is probably a wrong argument, and is not retried.
    Connecting,
    Checking,
    /// The target's keys belong to this import.
    Writing,
}

pub(super) async fn import(client: &ResourceClient, args: &ImportArgs) -> Result<()> {
    let url = args.common.from.as_ref();
    let mut source = url.map(|url| Source::new(url, &args.common)).transpose()?;
    let mut import = Import::new(client, args).await?;
    let mut restarts = 0;
    while let Err(error) = import.attempt(source.as_mut()).await {
        if import.phase > Phase::Connecting && error.is::<Transient>() && restarts < MAX_RESTARTS {
            crate::warn(&format!("{error:#}; starting again"));
            restarts += 1;
            tokio::time::sleep(RESTART_DELAY).await;
        } else if import.phase == Phase::Writing {
            bail!("{error:#}; the target is incomplete, and the next import needs --flush");
        } else {
            return Err(error);
        }
    }
    Ok(())
}

struct Import<'a> {
    args: &'a ImportArgs,
    resource: TargetResource,
    phase: Phase,
    history: History,
    unsupported: Unsupported,
    /// Of the keys in the snapshots that this attempt has checked.
    memory: MemoryEstimate,
}

impl<'a> Import<'a> {
    async fn new(client: &ResourceClient, args: &'a ImportArgs) -> Result<Self> {
        let resource = TargetResource::find(client, &args.common).await?;
        let origins = resource.access.resource()["spec"]["origins"].as_array();
        ensure!(
            origins
                .into_iter()
                .flatten()
                .all(|it| it["writeThrough"] != true),
            "the import would write to an origin: turn on writeThrough afterwards"
        );
        Ok(Self {
            args,
            resource,
            phase: Phase::Connecting,
            history: History::default(),
            unsupported: Unsupported::new(args.common.skip_unsupported),
            memory: MemoryEstimate::default(),
        })
    }

    async fn attempt(&mut self, source: Option<&mut Source>) -> Result<()> {
        let started = Instant::now();
        self.unsupported = Unsupported::new(self.unsupported.may_skip);
        self.memory = MemoryEstimate::default();
        if self.phase < Phase::Writing {
            // The target has none of the source's keys to protect yet.
            self.history = History::default();
        }
        // Before the source forks for nothing.
        self.connect().await?;
        let compared = match source {
            Some(source) => self.import_server(source).await?,
            None => self.import_files().await?,
        };
        if let Some((mut outcome, mut target)) = compared {
            self.unsupported.add_features_to(&mut outcome.skipped)?;
            outcome.print()?;
            // First, because it is the cause of missing keys.
            target.check_evictions().await?;
            outcome.check()?;
            say(&format!(
                "finished after {} s: verified {} keys, skipped {}; clients can now use {}",
                started.elapsed().as_secs(),
                outcome.equal,
                outcome.skipped.count(),
                self.args.common.target
            ));
        }
        Ok(())
    }

    fn may_flush(&self) -> bool {
        self.args.flush || self.phase == Phase::Writing
    }

    async fn connect(&self) -> Result<Target> {
        let mut target = self.resource.connect().await?;
        ensure!(
            self.may_flush() || self.args.dry_run || target.is_empty().await?,
            "the target has keys: pass --flush to delete them"
        );
        Ok(target)
    }

    /// Returns the empty target if the keys fit, or `None` for a dry run.
    async fn prepare(&mut self, source: Option<&Source>, totals: Totals) -> Result<Option<Target>> {
        let Totals {
            keys,
            bytes,
            library_bytes,
        } = totals;
        if let Some(source) = source {
            self.history.check(&mut source.connect().await?).await?;
            source.ensure_linked().await?;
        }
        ensure!(
            self.phase < Phase::Writing
                || keys > 0
                || source.is_none()
                || self.connect().await?.is_empty().await?,
            BECAME_EMPTY
        );
        say(&format!(
            "found {keys} keys with {} MiB of data",
            bytes.div_ceil(1 << 20)
        ));
        self.unsupported.check()?;
        let mut target = self.connect().await?;
        if target.limits.kind != TargetKind::GeoStore {
            let spec = &self.resource.access.resource()["spec"];
            check_memory(self.memory.bytes(), spec, &mut target).await?;
            check_libraries(library_bytes, &mut target).await?;
        }
        if self.args.dry_run {
            return Ok(None);
        }
        if self.may_flush() {
            target.broadcast("FLUSHALL").await?;
        }
        // A missing permission must show now, and not while the applications are stopped.
        target.check_permissions().await?;
        self.phase = Phase::Writing;
        Ok(Some(target))
    }

    /// Returns `None` for a dry run.
    async fn import_files(&mut self) -> Result<Option<(Outcome, Target)>> {
        let mut snapshots = Vec::new();
        for path in &self.args.common.file {
            let rdb = RdbFile::open(path)?;
            snapshots.push(Snapshot::check(
                rdb,
                &self.resource.limits,
                &mut self.unsupported,
                &mut self.memory,
            )?);
        }
        let Some(mut target) = self.prepare(None, Totals::of(&snapshots)).await? else {
            return Ok(None);
        };
        for snapshot in &snapshots {
            snapshot.load(&mut target).await?;
        }
        let files = snapshots.into_iter().map(|it| it.rdb).collect();
        let outcome = compare_files(files, &mut target, self.unsupported.may_skip).await?;
        Ok(Some((outcome, target)))
    }

    /// Returns `None` for a dry run.
    async fn import_server(&mut self, source: &mut Source) -> Result<Option<(Outcome, Target)>> {
        let shards = source.discover().await.context("the source failed")?;
        self.phase = self.phase.max(Phase::Checking);
        if self.args.scan {
            return self.import_by_scan(source).await;
        }
        say("waiting for the source's snapshot");
        let start = |shard| Follower::start(source, shard, self.args.count_as_replica);
        let started = try_join_all((0..shards).map(start)).await;
        if let Some(refusal) = started.as_ref().err().filter(|it| it.is::<PsyncRefused>()) {
            crate::warn(&format!("{refusal}; copying with SCAN and DUMP instead"));
            return self.import_by_scan(source).await;
        }
        let mut snapshots = Vec::new();
        let mut followers = Vec::new();
        for (mut follower, rdb) in started.context("cannot follow the source")? {
            let snapshot = Snapshot::check(
                rdb,
                &self.resource.limits,
                &mut self.unsupported,
                &mut self.memory,
            )?;
            follower.database = snapshot.stream_database;
            snapshots.push(snapshot);
            followers.push(follower);
        }
        let Some(mut target) = self.prepare(Some(source), Totals::of(&snapshots)).await? else {
            return Ok(None);
        };
        for snapshot in snapshots {
            snapshot.load(&mut target).await?;
        }
        let mut cutover = Cutover {
            source,
            followers,
            target: &mut target,
            unsupported: &mut self.unsupported,
        };
        let idle = self.args.idle.map(Duration::from_secs);
        let outcome = cutover.run(idle).await?;
        Ok(Some((outcome, target)))
    }

    /// Returns `None` for a dry run.
    async fn import_by_scan(&mut self, source: &Source) -> Result<Option<(Outcome, Target)>> {
        let mut copy = ScanCopy {
            source,
            history: &mut self.history,
            unsupported: &mut self.unsupported,
        };
        let totals = copy.check(&self.resource.limits, &mut self.memory).await?;
        let Some(mut target) = self.prepare(Some(source), totals).await? else {
            return Ok(None);
        };
        let mut copy = ScanCopy {
            source,
            history: &mut self.history,
            unsupported: &mut self.unsupported,
        };
        copy.load(&mut target).await?;
        let idle = self.args.idle.map(Duration::from_secs);
        let outcome = copy.finish(&mut target, idle).await?;
        Ok(Some((outcome, target)))
    }
}

//! The phases of an import: check, load, follow and verify. A transient failure starts them again.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use quorate_cache_formats::memory::MemoryEstimate;

use crate::compare::compare_files;
use crate::comparison::Outcome;
use crate::cutover::Cutover;
use crate::destination::Destination;
use crate::follower::Follower;
use crate::progress::Reporter;
use crate::rdb_file::RdbFile;
use crate::replication::PsyncRefused;
use crate::retry::is_transient;
use crate::scan_copy::ScanCopy;
use crate::sizing::{check_libraries, check_memory};
use crate::snapshot::{Snapshot, Totals};
use crate::source::{Input, Source};
use crate::source_guard::{BECAME_EMPTY, History};
use crate::support::{TargetKind, Unsupported};
use crate::target::Target;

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

/// The settings of an import.
pub struct ImportOptions {
    /// Leaves out what the target cannot hold, instead of failing.
    pub skip_unsupported: bool,
    /// Finishes without a request, once the source has had no write for this long.
    pub idle: Option<Duration>,
    /// Follows a primary that counts the import towards `min-replicas-to-write`.
    pub count_as_replica: bool,
    /// Copies with `SCAN` and `DUMP`, as if the source refused `PSYNC`.
    pub scan: bool,
    /// Deletes all keys of the target first.
    pub flush: bool,
    /// Ends after the checks.
    pub dry_run: bool,
    /// Whether the user has said that the source's writers have stopped. It is first called when
    /// the keys of a server are loaded.
    pub is_cutover_requested: fn() -> Result<bool>,
}

/// Copies all keys, and returns once a comparison has found them in the target.
pub async fn import(
    mut input: Input,
    destination: &Destination,
    options: &ImportOptions,
    reporter: Reporter,
) -> Result<()> {
    let mut import = Import::new(destination, options, reporter)?;
    let mut restarts = 0;
    while let Err(error) = import.attempt(&mut input).await {
        if import.phase > Phase::Connecting && is_transient(&error) && restarts < MAX_RESTARTS {
            reporter.warn(&format!("{error:#}; starting again"));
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
    destination: &'a Destination,
    options: &'a ImportOptions,
    reporter: Reporter,
    phase: Phase,
    history: History,
    unsupported: Unsupported,
    /// Of the keys in the snapshots that this attempt has checked.
    memory: MemoryEstimate,
}

impl<'a> Import<'a> {
    fn new(
        destination: &'a Destination,
        options: &'a ImportOptions,
        reporter: Reporter,
    ) -> Result<Self> {
        let origins = destination.spec["origins"].as_array();
        ensure!(
            origins
                .into_iter()
                .flatten()
                .all(|it| it["writeThrough"] != true),
            "the import would write to an origin: turn on writeThrough afterwards"
        );
        Ok(Self {
            destination,
            options,
            reporter,
            phase: Phase::Connecting,
            history: History::default(),
            unsupported: Unsupported::new(options.skip_unsupported, reporter),
            memory: MemoryEstimate::default(),
        })
    }

    async fn attempt(&mut self, input: &mut Input) -> Result<()> {
        let started = Instant::now();
        self.unsupported = Unsupported::new(self.unsupported.may_skip, self.reporter);
        self.memory = MemoryEstimate::default();
        if self.phase < Phase::Writing {
            // The target has none of the source's keys to protect yet.
            self.history = History::default();
        }
        // Before the source forks for nothing.
        self.connect().await?;
        let compared = match input {
            Input::Server(source) => self.import_server(source).await?,
            Input::Files(paths) => self.import_files(paths).await?,
        };
        if let Some((mut outcome, mut target)) = compared {
            self.unsupported.add_features_to(&mut outcome.skipped)?;
            outcome.print(self.reporter)?;
            // First, because it is the cause of missing keys.
            target.check_evictions().await?;
            outcome.check()?;
            self.reporter.say(&format!(
                "finished after {} s: verified {} keys, skipped {}; clients can now use {}",
                started.elapsed().as_secs(),
                outcome.equal,
                outcome.skipped.count(),
                self.destination.name
            ));
        }
        Ok(())
    }

    fn may_flush(&self) -> bool {
        self.options.flush || self.phase == Phase::Writing
    }

    async fn connect(&self) -> Result<Target> {
        let mut target = Target::connect(self.destination, self.reporter).await?;
        ensure!(
            self.may_flush() || self.options.dry_run || target.is_empty().await?,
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
        self.reporter.say(&format!(
            "found {keys} keys with {} MiB of data",
            bytes.div_ceil(1 << 20)
        ));
        self.unsupported.check()?;
        let mut target = self.connect().await?;
        if target.limits.kind != TargetKind::GeoStore {
            let spec = &self.destination.spec;
            check_memory(self.memory.bytes(), spec, &mut target).await?;
            check_libraries(library_bytes, &mut target).await?;
        }
        if self.options.dry_run {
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
    async fn import_files(&mut self, paths: &[PathBuf]) -> Result<Option<(Outcome, Target)>> {
        let mut snapshots = Vec::new();
        for path in paths {
            let rdb = RdbFile::open(path)?;
            snapshots.push(Snapshot::check(
                rdb,
                &self.destination.limits,
                &mut self.unsupported,
                &mut self.memory,
                self.reporter,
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
        if self.options.scan {
            return self.import_by_scan(source).await;
        }
        self.reporter.say("waiting for the source's snapshot");
        let start = |shard| Follower::start(source, shard, self.options.count_as_replica);
        let started = try_join_all((0..shards).map(start)).await;
        if let Some(refusal) = started.as_ref().err().filter(|it| it.is::<PsyncRefused>()) {
            self.reporter
                .warn(&format!("{refusal}; copying with SCAN and DUMP instead"));
            return self.import_by_scan(source).await;
        }
        let mut snapshots = Vec::new();
        let mut followers = Vec::new();
        for (mut follower, rdb) in started.context("cannot follow the source")? {
            let snapshot = Snapshot::check(
                rdb,
                &self.destination.limits,
                &mut self.unsupported,
                &mut self.memory,
                self.reporter,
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
        let outcome = cutover
            .run(self.options.idle, self.options.is_cutover_requested)
            .await?;
        Ok(Some((outcome, target)))
    }

    /// Returns `None` for a dry run.
    async fn import_by_scan(&mut self, source: &Source) -> Result<Option<(Outcome, Target)>> {
        let mut copy = ScanCopy {
            source,
            history: &mut self.history,
            unsupported: &mut self.unsupported,
        };
        let totals = copy
            .check(&self.destination.limits, &mut self.memory)
            .await?;
        let Some(mut target) = self.prepare(Some(source), totals).await? else {
            return Ok(None);
        };
        let mut copy = ScanCopy {
            source,
            history: &mut self.history,
            unsupported: &mut self.unsupported,
        };
        copy.load(&mut target).await?;
        let outcome = copy
            .finish(
                &mut target,
                self.options.idle,
                self.options.is_cutover_requested,
            )
            .await?;
        Ok(Some((outcome, target)))
    }
}

//! The phases of an import: check, load, follow and verify. A transient failure starts them again.

use std::fs::File;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use quorate_cache_formats::file::KeyValue;
use quorate_kind_clients::credentials::Credentials;
use quorate_resource_client::{Access, ResourceClient};

use super::args::ImportArgs;
use super::cutover::{Cutover, Interrupt};
use super::follower::Follower;
use super::progress::say;
use super::retry::Transient;
use super::snapshot::Snapshot;
use super::source::Source;
use super::support::{TargetKind, TargetLimits, Unsupported};
use super::target::Target;
use super::verify::{SAMPLE_KEYS, Sample};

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
    let mut source = args
        .from
        .as_ref()
        .map(|url| Source::new(url, args))
        .transpose()?;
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
    access: Access,
    limits: TargetLimits,
    login: Option<Credentials>,
    phase: Phase,
    unsupported: Unsupported,
    /// Until the import first follows the source, a signal ends the process as usual.
    interrupt: Option<Interrupt>,
}

impl<'a> Import<'a> {
    async fn new(client: &ResourceClient, args: &'a ImportArgs) -> Result<Self> {
        let (kind, name) = args
            .target
            .split_once('/')
            .unwrap_or(("cache", &args.target));
        let (resource_type, name) = crate::selection::named_target(kind, Some(name))?;
        let resource = client
            .get(resource_type, Some(client.namespace()), Some(name))
            .await?;
        let limits = match &*resource_type.kind {
            "Cache" => TargetLimits::of_cache(&resource["spec"])?,
            "GeoStore" => TargetLimits::GEO_STORE,
            other => bail!("the target must be a Cache or a GeoStore, not a {other}"),
        };
        let access = Access::new(client, resource_type, resource);
        let login = quorate_kind_clients::cache::credentials(&access, args.user.as_deref()).await?;
        ensure!(
            args.user.is_none() || login.is_some(),
            "the target has no users: omit --user"
        );
        let unsupported = Unsupported::new(args.skip_unsupported);
        Ok(Self {
            args,
            access,
            limits,
            login,
            phase: Phase::Connecting,
            unsupported,
            interrupt: None,
        })
    }

    async fn attempt(&mut self, source: Option<&mut Source>) -> Result<()> {
        let started = Instant::now();
        self.unsupported = Unsupported::new(self.args.skip_unsupported);
        // Before the source forks for nothing.
        self.connect().await?;
        let verified = match source {
            Some(source) => self.import_server(source).await?,
            None => self.import_files().await?,
        };
        if let Some(verified) = verified {
            self.unsupported.print();
            say(&format!(
                "finished after {} s: verified {verified} keys, skipped {}; clients can now use {}",
                started.elapsed().as_secs(),
                self.unsupported.count(),
                self.args.target
            ));
        }
        Ok(())
    }

    fn may_flush(&self) -> bool {
        self.args.flush || self.phase == Phase::Writing
    }

    async fn connect(&self) -> Result<Target> {
        let target = Target::connect(&self.access, self.limits, self.login.as_ref()).await;
        let mut target = target.context("cannot connect to the target")?;
        ensure!(
            self.may_flush() || self.args.dry_run || target.is_empty().await?,
            "the target has keys: pass --flush to delete them"
        );
        Ok(target)
    }

    /// Returns the empty target if the snapshots fit, or `None` for a dry run.
    async fn prepare(&mut self, snapshots: &[Snapshot]) -> Result<Option<Target>> {
        let keys: u64 = snapshots.iter().map(|it| it.keys).sum();
        let bytes: u64 = snapshots.iter().map(|it| it.bytes).sum();
        say(&format!(
            "found {keys} keys with {} MiB of data",
            bytes.div_ceil(1 << 20)
        ));
        self.unsupported.check()?;
        let mut target = self.connect().await?;
        if self.limits.kind != TargetKind::GeoStore
            && self.access.resource()["spec"]["tier"].is_null()
        {
            let memory = target.total("maxmemory").await?;
            ensure!(
                bytes < memory,
                "the target has only {} MiB: raise spec.memory",
                memory >> 20
            );
        }
        if self.args.dry_run {
            return Ok(None);
        }
        if self.may_flush() {
            target.broadcast("FLUSHALL").await?;
        }
        self.phase = Phase::Writing;
        Ok(Some(target))
    }

    /// Returns the number of verified keys, or `None` for a dry run.
    async fn import_files(&mut self) -> Result<Option<u64>> {
        let mut snapshots = Vec::new();
        for path in &self.args.file {
            let name = path.display().to_string();
            let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
            snapshots.push(Snapshot::check(
                name,
                file,
                &self.limits,
                &mut self.unsupported,
            )?);
        }
        let Some(mut target) = self.prepare(&snapshots).await? else {
            return Ok(None);
        };
        let keys: u64 = snapshots.iter().map(|it| it.keys).sum();
        let mut sample = Sample::default();
        for snapshot in &snapshots {
            let on_key = |entry: &KeyValue| {
                if fastrand::u64(..=keys) <= SAMPLE_KEYS {
                    sample.add(entry);
                }
            };
            snapshot.load(&mut target, on_key).await?;
        }
        let difference = sample.compare(&mut target).await?;
        target.check_evictions().await?;
        if let Some(difference) = difference {
            bail!("the target differs from the file in {difference}");
        }
        Ok(Some(sample.keys))
    }

    /// Returns the number of verified keys, or `None` for a dry run.
    async fn import_server(&mut self, source: &mut Source) -> Result<Option<u64>> {
        let shards = source.discover().await.context("the source failed")?;
        self.phase = self.phase.max(Phase::Checking);
        say("waiting for the source's snapshot");
        let started = try_join_all((0..shards).map(|shard| Follower::start(source, shard))).await;
        let mut snapshots = Vec::new();
        let mut followers = Vec::new();
        for (mut follower, file) in started.context("the source failed")? {
            let name = format!("{}:{}", follower.primary.0, follower.primary.1);
            let snapshot = Snapshot::check(name, file, &self.limits, &mut self.unsupported)?;
            follower.database = snapshot.stream_database;
            snapshots.push(snapshot);
            followers.push(follower);
        }
        // A source without persistence restarts empty. The target then has the only copy.
        ensure!(
            self.phase < Phase::Writing
                || snapshots.iter().any(|it| it.keys > 0)
                || self.connect().await?.is_empty().await?,
            "the source has become empty, so the target keeps the keys that it has"
        );
        let Some(mut target) = self.prepare(&snapshots).await? else {
            return Ok(None);
        };
        for snapshot in snapshots {
            snapshot.load(&mut target, |_| {}).await?;
        }
        let interrupt = self.interrupt.take().map_or_else(Interrupt::listen, Ok)?;
        let mut cutover = Cutover {
            source,
            followers,
            target: &mut target,
            unsupported: &mut self.unsupported,
        };
        let idle = self.args.idle.map(Duration::from_secs);
        cutover
            .run(idle, self.interrupt.insert(interrupt))
            .await
            .map(Some)
    }
}

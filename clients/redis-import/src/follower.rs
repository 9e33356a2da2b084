//! Keeps the target up to date with one shard of the source.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_resp::Request;

use crate::command_keys::{CommandKeys, parse_database};
use crate::comparison::Comparison;
use crate::libraries;
use crate::rdb_file::RdbFile;
use crate::replay::{Write, replay};
use crate::replication::ReplicationStream;
use crate::retry::{is_transient, transient};
use crate::session::Session;
use crate::slots::Address;
use crate::source::Source;
use crate::source_reads::{self, DUMP_KEYS};
use crate::source_safety::{self, is_primary};
use crate::stale_keys::StaleKeys;
use crate::support::{TargetKind, Unsupported};
use crate::target::Target;

/// Longer than a failover of Redis Cluster or Sentinel takes with the default timeouts.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const RECONNECT_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct Follower<'a> {
    source: &'a Source,
    shard: usize,
    may_count_as_replica: bool,
    pub primary: Address,
    /// Whether that server is itself a replica, as of the last [`Self::source_offset`].
    pub is_replica: bool,
    stream: ReplicationStream,
    /// A client connection to the same server.
    client: Session,
    command_keys: CommandKeys,
    /// The database that the stream has selected.
    pub database: u64,
    stale: StaleKeys,
    /// The number of writes so far, without deletions: expiry causes those on an idle source too.
    pub writes: u64,
    /// The running comparison, which must learn of deletions.
    pub comparison: Option<Comparison>,
}

impl<'a> Follower<'a> {
    /// Also returns the shard's snapshot.
    pub async fn start(
        source: &'a Source,
        shard: usize,
        may_count_as_replica: bool,
    ) -> Result<(Self, RdbFile)> {
        let primary = source.primaries().await?.remove(shard);
        let mut client = source.dial(&primary).await?;
        let command_keys = CommandKeys::read(&mut client).await?;
        // A missing permission must show now, and not while the applications are stopped.
        source_reads::check_permissions(&mut client).await?;
        let name = format!("{}:{}", primary.0, primary.1);
        source_safety::check_before_sync(&mut client, &name, may_count_as_replica, source.reporter)
            .await?;
        let (file, stream) =
            ReplicationStream::full_sync(source.dial(&primary).await?, source.reporter).await?;
        let stale = StaleKeys::default();
        Ok((
            Self {
                source,
                shard,
                may_count_as_replica,
                primary,
                is_replica: false,
                stream,
                client,
                command_keys,
                database: 0,
                stale,
                writes: 0,
                comparison: None,
            },
            RdbFile { name, file },
        ))
    }

    /// The offset up to which the stream has been applied.
    pub fn offset(&self) -> u64 {
        self.stream.position.offset
    }

    fn replication_id(&self) -> &str {
        &self.stream.position.replication_id
    }

    /// Applies the writes that have arrived. Returns whether there were any.
    pub async fn step(
        &mut self,
        target: &mut Target,
        unsupported: &mut Unsupported,
    ) -> Result<bool> {
        let batch = loop {
            match self.stream.next_batch() {
                Ok(batch) => break batch,
                Err(error) => self.reconnect(error).await?,
            }
        };
        let has_advanced = !batch.is_empty();
        let mut writes = Vec::new();
        for (request, offset) in batch {
            let name = request.args().get(0).unwrap_or_default();
            if name.eq_ignore_ascii_case(b"function") && target.limits.kind != TargetKind::GeoStore
            {
                // No replayed write depends on a library, so their order does not matter.
                libraries::replay(request.args(), target).await?;
            } else {
                writes.extend(self.interpret(request, offset, unsupported).await?);
            }
        }
        self.writes += writes.iter().filter(|it| !it.may_be_expiry()).count() as u64;
        if let Some(comparison) = &self.comparison {
            for write in writes.iter().filter(|it| it.may_be_expiry()) {
                let mut fields = Vec::new();
                if !write.is_deletion() {
                    fields.extend(write.request.args().from(2).iter());
                }
                for key in &write.keys {
                    comparison.add_deleted(key, &fields)?;
                }
            }
        }
        replay(writes, &mut self.stale, target).await?;
        Ok(has_advanced)
    }

    async fn interpret(
        &mut self,
        request: Request,
        offset: u64,
        unsupported: &mut Unsupported,
    ) -> Result<Option<Write>> {
        let args = request.args();
        let name = String::from_utf8_lossy(args.get(0).unwrap_or(b"ping")).to_lowercase();
        match &*name {
            // Nothing reads the target yet, so it needs neither atomicity nor messages.
            "ping" | "replconf" | "multi" | "exec" | "publish" | "spublish" | "script" => {}
            "select" => self.database = parse_database(args.get(1).unwrap_or(b""))?,
            "flushall" | "flushdb" | "swapdb" | "restore-asking" => {
                return Err(transient(format!("the source ran {}", name.to_uppercase())));
            }
            _ => {
                let keys = loop {
                    match self
                        .command_keys
                        .find(&mut self.client, self.database, &name, args)
                        .await
                    {
                        Ok(keys) => break keys,
                        Err(error) => self.recover_client(error).await?,
                    }
                };
                if !keys.is_empty() {
                    return Ok(Some(Write {
                        name,
                        request,
                        keys,
                        offset,
                    }));
                }
                unsupported.add_feature("commands without keys", name.to_uppercase())?;
            }
        }
        Ok(None)
    }

    /// Copies the stale keys from the source.
    pub async fn repair(
        &mut self,
        target: &mut Target,
        unsupported: &mut Unsupported,
    ) -> Result<()> {
        self.stale.advance(self.offset());
        while !self.stale.keys().is_empty() {
            let keys = Vec::from_iter(self.stale.keys().iter().take(DUMP_KEYS).cloned());
            let (entries, window) = self
                .read(async |it| source_reads::dump(it, &keys).await)
                .await?;
            let window = window.context("the source reports no replication offset")?;
            target
                .replace(keys.iter().cloned().zip(entries), unsupported)
                .await?;
            keys.into_iter()
                .for_each(|key| self.stale.on_copied(key, window));
        }
        unsupported.check()
    }

    /// Also notices a promotion of the server, and a change of its settings.
    pub async fn source_offset(&mut self) -> Result<u64> {
        let info = self
            .read(async |it| it.call("INFO replication").await)
            .await?;
        source_safety::check(&info, self.may_count_as_replica)?;
        self.is_replica = !is_primary(&info);
        source_reads::offset_in(&info)
    }

    /// Adds all keys of the shard. Returns false if a lost connection has interrupted that: a cursor
    /// is valid only on the server that returned it.
    pub async fn read_all(&mut self, comparison: &Comparison) -> Result<bool> {
        match source_reads::read_all(&mut self.client, |it| comparison.add_source(it)).await {
            Ok(()) => Ok(true),
            Err(error) => self.recover_client(error).await.map(|()| false),
        }
    }

    /// Repeats a read once after a reconnection.
    async fn read<T>(&mut self, read: impl AsyncFn(&mut Session) -> Result<T>) -> Result<T> {
        match read(&mut self.client).await {
            Err(error) => self.recover_client(error).await?,
            done => return done,
        }
        read(&mut self.client).await.context("the source failed")
    }

    /// The source's `timeout` may close the client while the snapshot is loaded. The stream is then
    /// kept, because the backlog may no longer have the writes that it has buffered.
    async fn recover_client(&mut self, cause: anyhow::Error) -> Result<()> {
        if is_transient(&cause)
            && self.source.primaries().await?[self.shard] == self.primary
            && let Ok(mut client) = self.source.dial(&self.primary).await
            && let Ok(info) = client.call("INFO replication").await
            && info
                .text()
                .contains(&format!("master_replid:{}", self.replication_id()))
        {
            self.client = client;
            return Ok(());
        }
        self.reconnect(cause).await
    }

    /// Continues the stream at the shard's current primary, if the cause is transient.
    pub async fn reconnect(&mut self, mut cause: anyhow::Error) -> Result<()> {
        let started = Instant::now();
        if is_transient(&cause) {
            self.source
                .reporter
                .warn(&format!("the source failed: {cause:#}; reconnecting"));
        }
        while is_transient(&cause) && started.elapsed() < RECONNECT_TIMEOUT {
            match self.resume().await {
                Ok(Some(stream)) => {
                    self.stream = stream;
                    self.stale.on_reconnect();
                    self.source
                        .reporter
                        .say(&format!("resumed at offset {}", self.offset()));
                    return Ok(());
                }
                Ok(None) => return Err(transient("the source's backlog lacks the missed writes")),
                Err(error) => cause = error,
            }
            tokio::time::sleep(RECONNECT_INTERVAL).await;
        }
        Err(cause.context("the source failed"))
    }

    async fn resume(&mut self) -> Result<Option<ReplicationStream>> {
        self.primary = self.source.primaries().await?.remove(self.shard);
        self.client = self.source.dial(&self.primary).await?;
        let info = self.client.call("INFO replication").await?;
        source_safety::check(&info, self.may_count_as_replica)?;
        let connection = self.source.dial(&self.primary).await?;
        ReplicationStream::resume(connection, self.stream.position.clone()).await
    }
}

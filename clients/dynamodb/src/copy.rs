//! The phases of a copy: check all tables, create them, copy their parts, follow, finish.
//!
//! The streams are read from before the scans, but their changes are applied only afterwards.
//! Otherwise a scan's older value could overwrite a change.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::Value as Json;

use crate::checkpoint::{Checkpoint, Part, TableProgress};
use crate::client::Client;
use crate::follower::{Activity, Follower, POLL_INTERVAL};
use crate::location::{Location, SourceTable};

const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// The settings of a [`copy`].
pub struct Options {
    /// Empty for all tables.
    pub tables: Vec<String>,
    /// The number of concurrent parts, and of a scan's segments.
    pub parallel: usize,
    /// Follows the source's streams until they have had no write for this long.
    pub follow: Option<Duration>,
    /// Whether a target table may already have items.
    pub overwrite: bool,
    /// The file from which an interrupted copy resumes. A finished copy deletes it.
    pub checkpoint: PathBuf,
    /// Receives lines of progress.
    pub report: fn(&str),
}

/// Copies tables, and returns the number of items that each had before any followed change.
pub async fn copy(
    source: &Location,
    target: &Location,
    mut options: Options,
) -> Result<BTreeMap<String, usize>> {
    options.tables.sort();
    options.tables.dedup();
    let following = match (options.follow, source, target) {
        (None, ..) => None,
        (Some(idle), Location::Endpoint(source), Location::Endpoint(target)) => Some(Following {
            source,
            target,
            idle,
        }),
        _ => bail!("--follow needs a DynamoDB endpoint, not a folder"),
    };
    ensure!(
        !(options.overwrite && matches!(target, Location::Folder(_))),
        "--overwrite does not apply to a folder"
    );
    let mut task = format!("from {source} to {target}");
    task.extend(options.tables.iter().flat_map(|name| [" --table ", name]));
    task.extend(options.follow.map(|_| " --follow"));
    let job = Job {
        source,
        target,
        following,
        checkpoint: RefCell::new(Checkpoint::load(&options.checkpoint, task)?),
        changes: Cell::new(0),
        options,
    };

    let tables = source.tables(&job.options.tables).await?;
    let mut followers = Vec::new();
    for table in &tables {
        followers.extend(job.check(table).await.with_context(|| cannot_copy(table))?);
    }
    job.save()?;
    let result = tokio::select! {
        result = job.run(&tables, &mut followers) => result,
        Err(error) = job.save_and_report() => Err(error),
    };
    let path = &job.options.checkpoint;
    result.and(job.save()).with_context(|| {
        format!(
            "the copy is unfinished, and the same command resumes it from {}",
            path.display()
        )
    })?;
    std::fs::remove_file(path)?;
    Ok(tables
        .iter()
        .map(|it| (it.name.clone(), job.progress(&it.name).items()))
        .collect())
}

fn cannot_copy(table: &SourceTable) -> String {
    format!("cannot copy the table {}", table.name)
}

struct Job<'a> {
    source: &'a Location,
    target: &'a Location,
    following: Option<Following<'a>>,
    options: Options,
    checkpoint: RefCell<Checkpoint>,
    /// How many changed items were copied again.
    changes: Cell<usize>,
}

#[derive(Clone, Copy)]
struct Following<'a> {
    source: &'a Client,
    target: &'a Client,
    idle: Duration,
}

impl Job<'_> {
    /// Adds a table to the checkpoint, and opens its stream. It changes nothing at the target.
    async fn check<'a>(&'a self, table: &'a SourceTable) -> Result<Option<Follower<'a>>> {
        let name = &table.name;
        let saved = self.checkpoint.borrow_mut().tables.remove(name);
        let mut progress = match saved {
            Some(saved) => {
                (self.options.report)(&format!("{name}: resuming after {} items", saved.items()));
                saved
            }
            None => TableProgress {
                is_new: self.target.check(table, self.options.overwrite).await?,
                created_at: Json::Null,
                parts: vec![
                    Part::default();
                    table.files.as_ref().map_or(self.options.parallel, Vec::len)
                ],
                stream: None,
            },
        };
        let mut follower = None;
        if let Some(Following { source, .. }) = self.following {
            let arn = table
                .definition()?
                .stream_arn()
                .context("--follow needs its stream: enable one with any view type")?;
            follower = Some(Follower::open(source, name, arn, progress.stream).await?);
            progress.stream = follower.as_ref().map(|it| it.progress.clone());
        }
        self.checkpoint
            .borrow_mut()
            .tables
            .insert(name.clone(), progress);
        Ok(follower)
    }

    async fn run(&self, tables: &[SourceTable], followers: &mut [Follower<'_>]) -> Result<()> {
        let is_copied = Cell::new(false);
        let copy_tables = async {
            for table in tables {
                self.create(table)
                    .await
                    .with_context(|| cannot_copy(table))?;
            }
            for table in tables {
                self.copy_table(table)
                    .await
                    .with_context(|| cannot_copy(table))?;
            }
            is_copied.set(true);
            anyhow::Ok(())
        };
        let collect_changes = async {
            while !is_copied.get() {
                self.poll(followers).await?;
            }
            Ok(())
        };
        tokio::try_join!(copy_tables, collect_changes)?;
        if let Some(following) = self.following {
            self.follow(following, followers).await?;
        }
        for table in tables {
            let progress = self.progress(&table.name).clone();
            if progress.is_new {
                self.target
                    .finish(table, &progress)
                    .await
                    .with_context(|| cannot_copy(table))?;
            }
        }
        Ok(())
    }

    async fn create(&self, table: &SourceTable) -> Result<()> {
        let created_at = self.target.create(table).await?;
        let mut progress = self.progress(&table.name);
        ensure!(
            progress.created_at.is_null() || progress.created_at == created_at,
            "it was deleted at {} during the copy: delete the checkpoint to start again",
            self.target
        );
        progress.created_at = created_at;
        if progress.is_new && matches!(self.target, Location::Endpoint(_)) {
            (self.options.report)(&format!(
                "{}: created without tags, encryption, backups and deletion protection",
                table.name
            ));
        }
        Ok(())
    }

    async fn copy_table(&self, table: &SourceTable) -> Result<()> {
        let parts = self.progress(&table.name).parts.clone();
        let total = parts.len();
        let copy_part = |(index, mut part): (usize, Part)| async move {
            let mut reader = self.source.reader(table, index, total)?;
            while !part.is_done {
                let page = reader.next_page(&mut part).await?;
                self.target
                    .write(&table.name, index, &mut part, page)
                    .await?;
                self.progress(&table.name).parts[index] = part.clone();
            }
            Ok(())
        };
        stream::iter(parts)
            .enumerate()
            .map(Ok)
            .try_for_each_concurrent(self.options.parallel, copy_part)
            .await
    }

    async fn follow(
        &self,
        Following { target, idle, .. }: Following<'_>,
        followers: &mut [Follower<'_>],
    ) -> Result<()> {
        (self.options.report)(&format!(
            "following {} until it has had no write for {idle:?}",
            self.source
        ));
        let mut last_write = Instant::now();
        loop {
            let is_idle = last_write.elapsed() >= idle;
            let activity = self.poll(followers).await?;
            for follower in &mut *followers {
                let changes = follower.apply(target, self.options.parallel).await?;
                self.changes.set(self.changes.get() + changes);
                self.progress(follower.table).stream = Some(follower.progress.clone());
            }
            match activity {
                Activity::Writes => last_write = Instant::now(),
                Activity::None if is_idle => return Ok(()),
                _ => {}
            }
        }
    }

    async fn poll(&self, followers: &mut [Follower<'_>]) -> Result<Activity> {
        tokio::time::sleep(POLL_INTERVAL).await;
        let mut activity = Activity::None;
        for follower in followers {
            activity = activity.max(follower.poll(self.options.parallel).await?);
        }
        Ok(activity)
    }

    async fn save_and_report(&self) -> Result<Infallible> {
        let mut reported = String::new();
        loop {
            tokio::time::sleep(SAVE_INTERVAL).await;
            self.save()?;
            let line = self.summary();
            if line != reported {
                (self.options.report)(&line);
                reported = line;
            }
        }
    }

    fn summary(&self) -> String {
        let tables = &self.checkpoint.borrow().tables;
        let items: usize = tables.values().map(TableProgress::items).sum();
        let done = tables
            .values()
            .filter(|it| it.parts.iter().all(|part| part.is_done))
            .count();
        let mut line = format!("copied {items} items, {done} of {} tables", tables.len());
        line.extend(
            self.following
                .map(|_| format!(", {} changes", self.changes.get())),
        );
        line
    }

    fn save(&self) -> Result<()> {
        self.checkpoint.borrow().save(&self.options.checkpoint)
    }

    fn progress(&self, table: &str) -> RefMut<'_, TableProgress> {
        RefMut::map(self.checkpoint.borrow_mut(), |it| {
            it.tables.get_mut(table).expect("the table was checked")
        })
    }
}

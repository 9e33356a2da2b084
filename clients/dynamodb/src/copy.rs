//! The phases of a copy: check all tables, create them, copy their parts, follow, finish, verify.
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
use crate::location::{Existing, Location, SourceTable};
use crate::verify::{Comparison, Side};

const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// The settings of a [`copy`].
pub struct Options {
    /// Empty for all tables.
    pub tables: Vec<String>,
    /// The number of concurrent parts, and of a scan's segments.
    pub parallel: usize,
    /// Follows the source's streams until they have had no write for this long.
    pub follow: Option<Duration>,
    /// Asks whether the user has pressed Ctrl-C. If it is set, a copy follows at least until then.
    pub have_writers_stopped: Option<fn() -> Result<bool>>,
    /// Whether a target table may already have items.
    pub overwrite: bool,
    /// The file from which an interrupted copy resumes. A finished copy deletes it. The
    /// comparison's temporary files are in the same folder.
    pub checkpoint: PathBuf,
    /// Receives lines of progress.
    pub report: fn(&str),
}

/// Copies tables, and returns the number of items that each had before any followed change.
///
/// It succeeds only if a comparison of all items finds no difference.
pub async fn copy(
    source: &Location,
    target: &Location,
    mut options: Options,
) -> Result<BTreeMap<String, usize>> {
    let started = Instant::now();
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
        compared: Cell::new(0),
        last_write: Cell::new(started),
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
    let saved = job.save();
    let verified = result.and_then(|it| saved.map(|()| it)).with_context(|| {
        format!(
            "the copy is unfinished, and the same command resumes it from {}",
            path.display()
        )
    })?;
    // A copy that follows can still catch up, so it keeps its checkpoint after a difference.
    if verified.different == 0 || following.is_none() {
        std::fs::remove_file(path)?;
    }
    ensure!(
        verified.different == 0,
        "the target differs from the source in {} {}, named above. {}",
        verified.different,
        if verified.different == 1 {
            "item"
        } else {
            "items"
        },
        job.advice()
    );
    let mut line = format!(
        "finished after {} s: verified {} items",
        started.elapsed().as_secs(),
        verified.equal
    );
    if let Location::Endpoint(_) = target {
        line += &format!("; clients can now use {target}");
    }
    (job.options.report)(&line);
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
    /// How many of the source's items the comparison has read.
    compared: Cell<usize>,
    /// When a poll of the streams last found a write.
    last_write: Cell<Instant>,
}

/// The numbers of items in all tables.
#[derive(Default)]
struct Verified {
    equal: usize,
    different: usize,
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
            None => {
                let existing = self.target.check(table, self.options.overwrite).await?;
                TableProgress {
                    is_new: existing == Existing::Nothing,
                    had_items: Some(existing == Existing::Items),
                    created_at: Json::Null,
                    parts: vec![
                        Part::default();
                        table.files.as_ref().map_or(self.options.parallel, Vec::len)
                    ],
                    stream: None,
                }
            }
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

    async fn run(
        &self,
        tables: &[SourceTable],
        followers: &mut [Follower<'_>],
    ) -> Result<Verified> {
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
            Ok(())
        };
        self.while_polling(followers, copy_tables).await?;
        if let Some(Following { idle, .. }) = self.following {
            let until = if self.have_writers_stopped()? {
                format!(" until it has had no write for {idle:?}")
            } else {
                "; stop its writers, and then press Ctrl-C to finish".into()
            };
            (self.options.report)(&format!("following {}{until}", self.source));
            self.last_write.set(Instant::now());
        }
        self.follow(followers).await?;
        for table in tables {
            let progress = self.progress(&table.name).clone();
            if progress.is_new {
                self.target
                    .finish(table, &progress)
                    .await
                    .with_context(|| cannot_copy(table))?;
            }
        }
        (self.options.report)(&format!("comparing {} with {}", self.source, self.target));
        let mut verified = Verified::default();
        for table in tables {
            self.verify(table, followers, &mut verified)
                .await
                .with_context(|| format!("cannot compare the table {}", table.name))?;
        }
        // A writer may have returned after the scans had passed its item.
        self.follow(followers).await?;
        Ok(verified)
    }

    async fn verify(
        &self,
        table: &SourceTable,
        followers: &mut [Follower<'_>],
        verified: &mut Verified,
    ) -> Result<()> {
        let Options {
            parallel,
            overwrite,
            report,
            ..
        } = self.options;
        let source = Side {
            location: self.source,
            table,
        };
        let target = Side {
            location: self.target,
            table: &self.target.written(&table.name).await?,
        };
        let keeps_items = self.progress(&table.name).had_items.unwrap_or(overwrite);
        let comparison = Comparison::new(source, target, keeps_items, report)?;
        // Not in `TMPDIR`, which is often in memory.
        let mut folder = std::path::absolute(&self.options.checkpoint)?;
        folder.pop();
        let scan = comparison.scan(parallel, &folder, &self.compared);
        let (equal, unequal) = self.while_polling(followers, scan).await?;
        if !unequal.is_empty() {
            self.follow(followers).await?;
        }
        let clients = self.following.map(|it| (it.source, it.target));
        let tally = comparison.conclude(equal, unequal, clients).await?;
        report(&format!("{}: {}", table.name, tally.summary()));
        verified.equal += tally.equal;
        verified.different += tally.different;
        Ok(())
    }

    /// What the user can do about differences. Their cause is unknown, unless a warning named it.
    fn advice(&self) -> String {
        let Self { source, target, .. } = self;
        match (self.following, source, target) {
            (Some(_), ..) => format!(
                "Write those items again in {source}, stop all writers, and run the same command: it continues from {}",
                self.options.checkpoint.display()
            ),
            (None, Location::Folder(_), _) => format!(
                "All other items are copied. Correct the skipped ones, and make sure that nothing else writes to {target}"
            ),
            (None, _, Location::Folder(_)) => format!(
                "The export can be imported, but a scan is not a snapshot: if {source} was written meanwhile, stop its writers and export again, or take a backup"
            ),
            (None, ..) => format!(
                "A warning gives the reason for each skipped item. If {source} was written meanwhile, delete the copied tables, and copy again with --follow or without writers"
            ),
        }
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

    /// Collects the streams' changes during `work`, without applying them.
    async fn while_polling<T>(
        &self,
        followers: &mut [Follower<'_>],
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let is_done = Cell::new(false);
        let work = async { work.await.inspect(|_| is_done.set(true)) };
        let collect_changes = async {
            while !is_done.get() && !followers.is_empty() {
                self.poll(followers, false).await?;
            }
            Ok(())
        };
        Ok(tokio::try_join!(work, collect_changes)?.0)
    }

    fn have_writers_stopped(&self) -> Result<bool> {
        let ask = self.options.have_writers_stopped;
        ask.map_or(Ok(true), |ask| ask())
    }

    /// Copies changes until the source is idle. Without `--follow`, it does nothing.
    async fn follow(&self, followers: &mut [Follower<'_>]) -> Result<()> {
        let Some(Following { target, idle, .. }) = self.following else {
            return Ok(());
        };
        let mut reported_gap = None;
        loop {
            let is_idle = self.have_writers_stopped()? && self.last_write.get().elapsed() >= idle;
            let activity = self.poll(followers, is_idle).await?;
            for follower in &mut *followers {
                let changes = follower.apply(target, self.options.parallel).await?;
                self.changes.set(self.changes.get() + changes);
                self.progress(follower.table).stream = Some(follower.progress.clone());
            }
            match activity {
                // The time that applying them took does not count as idle.
                Activity::Writes => self.last_write.set(Instant::now()),
                Activity::None if is_idle => return Ok(()),
                Activity::Background if is_idle => {
                    let gap = followers.iter().find_map(|it| {
                        let gap = it.gap()?;
                        Some(format!(
                            "{}: waiting until its stream lists {gap}",
                            it.table
                        ))
                    });
                    if let Some(line) = gap.as_ref().filter(|_| gap != reported_gap) {
                        (self.options.report)(line);
                    }
                    reported_gap = gap;
                }
                _ => {}
            }
        }
    }

    async fn poll(&self, followers: &mut [Follower<'_>], may_be_last: bool) -> Result<Activity> {
        tokio::time::sleep(POLL_INTERVAL).await;
        let mut activity = Activity::None;
        for follower in followers {
            activity = activity.max(follower.poll(self.options.parallel, may_be_last).await?);
        }
        if activity == Activity::Writes {
            self.last_write.set(Instant::now());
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
        let compared = self.compared.get();
        line.extend((compared > 0).then(|| format!("; compared {compared} items")));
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

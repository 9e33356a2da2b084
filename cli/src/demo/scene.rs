//! What a demonstration is, and what it runs on: a resource as `quorate up` runs it, in a folder that goes with it.

use std::fmt;
use std::pin::Pin;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use quorate_faults::signal;
use quorate_local::{
    Control, Images, Notice, Options, ResourceType, Run, StateDir, Up, resource_rows, sorts,
};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::chaos::process;
use crate::live::timed;
use crate::up::is_ready;

/// How often is looked.
const REFRESH: Duration = Duration::from_millis(50);
/// Whatever is waited for comes within this time, or the demonstration has failed.
const PATIENCE: Duration = Duration::from_secs(120);

/// After so long what does not come by itself is not waited for.
const HOPE: Duration = Duration::from_secs(5);

/// The demonstrations of a kind.
#[derive(Debug)]
pub(crate) struct Kind {
    /// Its name, as commands take it.
    pub name: &'static str,
    pub demonstrations: &'static [Demonstration],
}

#[derive(Debug)]
pub(crate) struct Demonstration {
    /// A word or two, with hyphens.
    pub name: &'static str,
    /// What one sees, in a line.
    pub about: &'static str,
    /// What it runs on.
    pub resource: fn() -> Value,
    /// Does it, tells it as it goes, and answers what is to be judged. The resource is Ready.
    pub show: fn(&Scene) -> Showing<'_>,
}

/// `|scene| Box::pin(show(scene))` makes one of an `async fn`.
pub(crate) type Showing<'s> = Pin<Box<dyn Future<Output = anyhow::Result<Vec<Claim>>> + 's>>;

/// Something that a demonstration is to show, and whether it did: computed of what was seen, and never of how fast it was.
#[derive(Debug)]
pub(crate) struct Claim {
    pub holds: bool,
    pub words: String,
}

impl Claim {
    pub fn new(holds: bool, words: impl Into<String>) -> Self {
        let words = words.into();
        Self { holds, words }
    }

    /// Holds but for these, which are told.
    pub fn but(words: impl Into<String>, exceptions: &[String]) -> Self {
        let mut words = words.into();
        if !exceptions.is_empty() {
            words = format!("{words}, but {}", exceptions.join(", "));
        }
        Self::new(exceptions.is_empty(), words)
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.holds { "holds" } else { "FAILS" };
        write!(f, "{verdict}: {}", self.words)
    }
}

/// A resource that runs for a demonstration.
pub(crate) struct Scene {
    /// Whether all of it is to take seconds.
    pub brief: bool,
    begun: Instant,
    sort: &'static ResourceType,
    name: String,
    control: Control,
    up: Up,
    _notices: mpsc::UnboundedReceiver<Notice>,
    folder: TempDir,
}

impl Scene {
    /// Begins to run this resource. Whatever comes then, [`Scene::end`] is to follow.
    pub fn open(resource: Value, images: Images, brief: bool) -> anyhow::Result<Self> {
        let sort = sorts().of_object(&resource).context("a known resource")?;
        let name = resource["metadata"]["name"].as_str().context("its name")?;
        let name = name.to_owned();
        let folder = tempfile::Builder::new().prefix("quorate-demo-").tempdir()?;
        let dir = StateDir::create(folder.path())?;
        let itself = std::env::current_exe().context("cannot find this program itself")?;
        let (up, notices) = Up::start(Options {
            sorts: sorts(),
            dir: dir.clone(),
            images,
            launcher: vec![itself, "__launch".into()],
            documents: vec![resource],
            allow_copy: false,
        })?;
        Ok(Self {
            brief,
            begun: Instant::now(),
            sort,
            name,
            control: Control::new(dir, |words| eprintln!("Warning: {words}")),
            up,
            _notices: notices,
            folder,
        })
    }

    /// Ends every process. The folder goes, unless something is to be found out from it.
    pub async fn end(mut self, is_kept: bool) -> anyhow::Result<()> {
        self.up.order(Run::Kill);
        self.up.ended().await?;
        if is_kept {
            let logs = self.folder.path().join("logs");
            self.say(format!("the members' logs are kept: {}", logs.display()));
            let _ = self.folder.keep();
        }
        Ok(())
    }

    /// Tells what happens, and when.
    pub fn say(&self, words: impl AsRef<str>) {
        println!("{}", timed(self.begun.elapsed(), words.as_ref()));
    }

    /// Lets it be for a while, so that one sees it at work: `seconds`, or a tenth of that in brief.
    pub async fn watch(&self, seconds: u64) {
        let time = Duration::from_secs(seconds);
        sleep(if self.brief { time / 10 } else { time }).await;
    }

    /// The resource as it is.
    pub async fn resource(&self) -> anyhow::Result<Value> {
        let resource = self.control.get(self.sort, None, Some(&self.name)).await;
        Ok(resource?)
    }

    /// Waits for what is asked for again and again; errors of asking are taken as "not yet".
    pub async fn wait<T>(
        &self,
        what: &str,
        mut look: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<T> {
        let begun = Instant::now();
        loop {
            let found = look().await;
            if let Ok(Some(found)) = found {
                return Ok(found);
            }
            if begun.elapsed() > PATIENCE {
                let why = found.err().map(|error| format!(": {error:#}"));
                let why = why.unwrap_or_default();
                bail!("not within {} s: {what}{why}", PATIENCE.as_secs());
            }
            sleep(REFRESH).await;
        }
    }

    /// Waits until the resource is as its spec says, unless nobody will ever serve.
    pub async fn wait_ready(&self) -> anyhow::Result<Value> {
        let ready = self.wait("the resource is Ready", async || {
            let resource = self.resource().await?;
            let rows = resource_rows(self.up.node());
            let why = rows.first().map_or("", |row| row.message.as_str());
            ensure!(is_ready(&resource), "{why}");
            Ok(Some(resource))
        });
        tokio::select! {
            ready = ready => ready,
            reason = self.hopeless() => bail!(reason),
        }
    }

    /// Why nothing will serve, if that stays so: a port may yet become free.
    async fn hopeless(&self) -> String {
        let mut since = Instant::now();
        loop {
            match self.up.hopeless() {
                Some(reason) if since.elapsed() > HOPE => return reason,
                Some(_) => {}
                None => since = Instant::now(),
            }
            sleep(REFRESH).await;
        }
    }

    /// Sets how many members there are to be, or whatever the kind scales.
    pub async fn scale(&self, replicas: i64) -> anyhow::Result<()> {
        let scaled = self
            .control
            .scale(self.sort, "default", &self.name, replicas);
        scaled.await?;
        Ok(())
    }

    /// Where clients go.
    pub async fn endpoints(&self) -> anyhow::Result<Vec<String>> {
        let resource = self.resource().await?;
        let urls = resource["status"]["endpoints"]["client"].as_array();
        let urls = urls.into_iter().flatten().filter_map(Value::as_str);
        Ok(urls.map(str::to_owned).collect())
    }

    /// The pods as they are.
    pub fn pods(&self) -> Vec<Value> {
        self.up.node().store.list("pods", None)
    }

    /// Sends a signal to a pod's process.
    pub fn signal(&self, pod: &str, what: Signal) -> anyhow::Result<()> {
        let pods = self.pods();
        let found = pods.iter().find(|found| found["metadata"]["name"] == pod);
        signal(
            process(found.with_context(|| format!("no pod {pod}"))?)?,
            what,
        )
    }
}

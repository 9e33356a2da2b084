//! `quorate up --observe`: a Prometheus that follows the members by the rules of their objectives, as one in a cluster does,
//! and serves a page of ours with the same plots as Grafana.

mod runbooks;

use std::fmt::{self, Display};
use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use quorate_faults::signal;
use quorate_local::{Node, StateDir, followed, heed, scraped};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

const PROGRAM: &str = "prometheus";
const PAGE: &str = include_str!("observe/page.html");
/// Members are asked so often, and rules worked through: on one machine neither is dear, and people watch.
const EVERY: &str = "5s";
/// Where it says at which address it is.
const ADDRESS: &str = "address";
/// What has changed is looked for so often.
const LOOKS: Duration = Duration::from_secs(2);

/// Whether it could be started, before anything is.
pub(crate) fn check(address: SocketAddr) -> anyhow::Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_there = std::env::split_paths(&path).any(|folder| folder.join(PROGRAM).is_file());
    ensure!(
        is_there,
        "--observe needs Prometheus, which is not installed: apt-get install prometheus"
    );
    TcpListener::bind(address).with_context(|| {
        format!("--observe cannot have {address}; name another with --observe=ADDRESS:PORT")
    })?;
    Ok(())
}

/// Where the Prometheus of this folder's `up` is, if there was one at last: whoever asks it bears that nobody answers.
pub(crate) fn address(dir: &StateDir) -> Option<SocketAddr> {
    let address = fs::read_to_string(dir.observe().join(ADDRESS)).ok()?;
    address.parse().ok()
}

/// A running Prometheus. It ends with this.
pub(crate) struct Observer {
    folder: PathBuf,
    address: SocketAddr,
    process: Child,
    /// What it says of objectives is heeded by who upgrades and scales.
    heeded: JoinHandle<()>,
    /// The specs that its rules and plots are made of.
    specs: Vec<[Value; 2]>,
    scraped: Value,
    next: Instant,
    has_ended: bool,
}

impl Observer {
    pub fn start(node: &Arc<Node>, address: SocketAddr) -> anyhow::Result<Self> {
        let folder = node.dir.observe();
        let page = folder.join("page");
        fs::create_dir_all(&page).with_context(|| format!("cannot make {}", page.display()))?;
        fs::write(page.join("index.html"), PAGE)?;
        runbooks::write(&page.join("runbooks")).context("cannot write the runbooks")?;
        fs::write(folder.join(ADDRESS), address.to_string())?;
        let (specs, scraped) = (specs(node), scraped(node));
        write_rules(&folder, node, address)?;
        write(&folder, "scraped.json", &scraped)?;
        let configuration = json!({
            "global": { "scrape_interval": EVERY, "scrape_timeout": "2s", "evaluation_interval": EVERY },
            "rule_files": ["rules.json"],
            "scrape_configs": [{
                "job_name": "members",
                "file_sd_configs": [{ "files": ["scraped.json"] }],
            }],
        });
        fs::write(folder.join("prometheus.json"), configuration.to_string())?;
        let log = File::create(folder.join("prometheus.log"))?;
        // It shall not outlive an `up` that is killed: the next one could not have its address.
        let process = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--", PROGRAM])
            .arg("--config.file=prometheus.json")
            .arg("--storage.tsdb.path=data")
            .arg("--storage.tsdb.retention.time=30d")
            .arg("--web.user-assets=page")
            .arg(format!("--web.listen-address={address}"))
            .current_dir(&folder)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .context("cannot start Prometheus by `setpriv`, of Debian's package util-linux")?;
        let heeding = Arc::clone(node);
        Ok(Self {
            folder,
            address,
            process,
            heeded: tokio::spawn(async move { heed(&heeding, address).await }),
            specs,
            scraped,
            next: Instant::now() + LOOKS,
            has_ended: false,
        })
    }

    /// Tells it of members and resources that came and went; answers what people should hear.
    pub fn follow(&mut self, node: &Node) -> Option<String> {
        if self.has_ended || Instant::now() < self.next {
            return None;
        }
        self.next = Instant::now() + LOOKS;
        if let Ok(Some(status)) = self.process.try_wait() {
            self.has_ended = true;
            let log = self.folder.join("prometheus.log");
            return Some(format!(
                "Prometheus ended ({status}): {} says why",
                log.display()
            ));
        }
        let told = self.tell(node).err();
        told.map(|error| format!("Prometheus is not told what runs: {error:#}"))
    }

    fn tell(&mut self, node: &Node) -> anyhow::Result<()> {
        let scraped = scraped(node);
        if self.scraped != scraped {
            write(&self.folder, "scraped.json", &scraped)?;
            self.scraped = scraped;
        }
        let specs = specs(node);
        if self.specs != specs {
            write_rules(&self.folder, node, self.address)?;
            // It watches the other file by itself.
            signal(self.process.id().cast_signed(), Signal::HUP)?;
            self.specs = specs;
        }
        Ok(())
    }
}

impl Display for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = self.address;
        write!(
            f,
            "plots and alerts: http://{address}/user/ (Prometheus: http://{address}/)"
        )
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.heeded.abort();
        let _ = fs::remove_file(self.folder.join(ADDRESS));
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Which specs there are, by UID and generation: to make rules of them is dear.
fn specs(node: &Node) -> Vec<[Value; 2]> {
    let resources = node.resources().into_iter();
    let specs = resources.map(|(_, resource)| {
        ["uid", "generation"].map(|field| resource["metadata"][field].clone())
    });
    specs.collect()
}

fn write_rules(folder: &Path, node: &Node, address: SocketAddr) -> anyhow::Result<()> {
    let followed = followed(node);
    let groups = followed.iter().flat_map(|resource| {
        let mut rules = resource.rules();
        let groups = rules["groups"].as_array_mut().map(std::mem::take);
        groups.unwrap_or_default()
    });
    let groups = groups.map(|mut group| {
        group["interval"] = EVERY.into();
        runbooks::link(&mut group, &format!("http://{address}/user/runbooks"));
        group
    });
    let groups: Vec<_> = groups.collect();
    let plots = followed.iter().map(|resource| {
        json!({
            "kind": resource.kind, "namespace": resource.namespace, "name": resource.name,
            "panels": resource.dashboard()["panels"],
        })
    });
    write(folder, "page/plots.json", &Value::Array(plots.collect()))?;
    write(folder, "rules.json", &json!({ "groups": groups }))
}

/// As a whole or not at all.
fn write(folder: &Path, name: &str, content: &Value) -> anyhow::Result<()> {
    let (file, draft) = (folder.join(name), folder.join("draft"));
    fs::write(&draft, content.to_string())
        .and_then(|()| fs::rename(&draft, &file))
        .with_context(|| format!("cannot write {}", file.display()))
}

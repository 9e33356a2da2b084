//! `quorate up --observe`: runs a Prometheus that scrapes the members and evaluates their SLO rules, as in a cluster.
//! That Prometheus also serves the console's dashboards and runbooks, which need no token.

use std::fmt::{self, Display};
use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use quorate_console::{link_runbooks, write_observe_pages};
use quorate_local::{
    MetricsServer, MonitoredResource, Node, monitored_resources, poll_error_budgets, scrape_targets,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

const PROGRAM: &str = "prometheus";
/// The scrape and evaluation interval. It is short because both are cheap on one machine, and a user is watching.
const SCRAPE_INTERVAL: &str = "5s";
/// How often targets and specs are checked for changes.
const SYNC_INTERVAL: Duration = Duration::from_secs(2);

/// Checks that Prometheus can be started, before anything else is.
pub(crate) fn check(address: SocketAddr) -> anyhow::Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&path).any(|folder| folder.join(PROGRAM).is_file());
    ensure!(
        is_installed,
        "--observe needs Prometheus, which is not installed: apt-get install prometheus"
    );
    TcpListener::bind(address).with_context(|| {
        format!("--observe cannot listen on {address}; choose another with --observe=ADDRESS:PORT")
    })?;
    Ok(())
}

/// A running Prometheus, killed on drop.
pub(crate) struct Observer {
    folder: PathBuf,
    address: SocketAddr,
    address_file: PathBuf,
    process: Child,
    operator_metrics: MetricsServer,
    /// The task that feeds SLO state to rollouts and autoscaling.
    slo_task: JoinHandle<()>,
    /// The specs from which the rules and dashboards were generated.
    specs: Vec<[Value; 2]>,
    scraped: Value,
    next: Instant,
    has_ended: bool,
}

impl Observer {
    pub fn start(node: &Arc<Node>, address: SocketAddr) -> anyhow::Result<Self> {
        let folder = node.dir.observe();
        let page = folder.join("page");
        write_observe_pages(&page).with_context(|| format!("cannot write {}", page.display()))?;
        let address_file = node.dir.prometheus_address_file();
        fs::write(&address_file, address.to_string())?;
        let operator_metrics =
            MetricsServer::start(node).context("cannot serve the operator's metrics")?;
        let (specs, scraped) = (specs(node), scrape_targets(node, &operator_metrics));
        write_rules(&folder, node, address)?;
        write(&folder, "scraped.json", &scraped)?;
        let configuration = json!({
            "global": { "scrape_interval": SCRAPE_INTERVAL, "scrape_timeout": "2s", "evaluation_interval": SCRAPE_INTERVAL },
            "rule_files": ["rules.json"],
            "scrape_configs": [{
                "job_name": "members",
                "file_sd_configs": [{ "files": ["scraped.json"] }],
            }],
        });
        fs::write(folder.join("prometheus.json"), configuration.to_string())?;
        let log = File::create(folder.join("prometheus.log"))?;
        // It must not outlive a killed `up`, or the next one could not bind its address.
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
            .context("cannot start Prometheus with `setpriv` (Debian package util-linux)")?;
        let watched_node = Arc::clone(node);
        Ok(Self {
            folder,
            address,
            address_file,
            process,
            operator_metrics,
            slo_task: tokio::spawn(async move { poll_error_budgets(&watched_node, address).await }),
            specs,
            scraped,
            next: Instant::now() + SYNC_INTERVAL,
            has_ended: false,
        })
    }

    /// Updates the scrape targets and rules. Returns a message for the user, if any.
    pub fn poll(&mut self, node: &Node) -> Option<String> {
        if self.has_ended || Instant::now() < self.next {
            return None;
        }
        self.next = Instant::now() + SYNC_INTERVAL;
        if let Ok(Some(status)) = self.process.try_wait() {
            self.has_ended = true;
            let log = self.folder.join("prometheus.log");
            return Some(format!(
                "Prometheus exited ({status}): see {}",
                log.display()
            ));
        }
        let failure = self.sync_config(node).err();
        failure.map(|error| format!("cannot update the Prometheus configuration: {error:#}"))
    }

    fn sync_config(&mut self, node: &Node) -> anyhow::Result<()> {
        let scraped = scrape_targets(node, &self.operator_metrics);
        if self.scraped != scraped {
            write(&self.folder, "scraped.json", &scraped)?;
            self.scraped = scraped;
        }
        let specs = specs(node);
        if self.specs != specs {
            write_rules(&self.folder, node, self.address)?;
            // Only rules need a reload: Prometheus watches the targets file.
            kill_process(Pid::from_child(&self.process), Signal::HUP)
                .context("cannot make Prometheus reload its configuration")?;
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
            "dashboards and alerts: http://{address}/user/ (Prometheus: http://{address}/)"
        )
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.slo_task.abort();
        let _ = fs::remove_file(&self.address_file);
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The UID and generation of each resource, to avoid regenerating rules, which is expensive.
fn specs(node: &Node) -> Vec<[Value; 2]> {
    node.select_resources(|_, resource| {
        Some(["uid", "generation"].map(|field| resource["metadata"][field].clone()))
    })
}

fn write_rules(folder: &Path, node: &Node, address: SocketAddr) -> anyhow::Result<()> {
    let followed = monitored_resources(node);
    let groups = followed.iter().flat_map(|resource| {
        let mut rules = resource.rules();
        let groups = rules["groups"].as_array_mut().map(std::mem::take);
        groups.unwrap_or_default()
    });
    let groups = groups.map(|mut group| {
        group["interval"] = SCRAPE_INTERVAL.into();
        link_runbooks(&mut group, &format!("http://{address}/user/runbooks"));
        group
    });
    let groups: Vec<_> = groups.collect();
    let plots = followed.iter().map(MonitoredResource::panels);
    write(folder, "page/plots.json", &Value::Array(plots.collect()))?;
    write(folder, "rules.json", &json!({ "groups": groups }))
}

/// Writes a file atomically.
fn write(folder: &Path, name: &str, content: &Value) -> anyhow::Result<()> {
    let (file, draft) = (folder.join(name), folder.join("draft"));
    fs::write(&draft, content.to_string())
        .and_then(|()| fs::rename(&draft, &file))
        .with_context(|| format!("cannot write {}", file.display()))
}

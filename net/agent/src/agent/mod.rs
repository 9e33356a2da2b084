//! The agent of one node: it watches the cluster, and applies what [`State`] computes.
//!
//! The kernel keeps the rules while no agent runs. The agent changes nothing unless all of its
//! watches are current.

mod health;
mod install;
mod publish;
mod uninstall;
mod watch;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, error, info};

use health::HealthServers;
pub use uninstall::{DeleteDaemonSet, uninstall};

use crate::attachments::{Attachments, DEFAULT_STATE_DIR};
use crate::control::{self, Request};
use crate::kernel::conntrack::Conntrack;
use crate::kernel::enable_forwarding;
use crate::kernel::nftables::Nftables;
use crate::kernel::routing::{AGENT_PROTOCOL, Routing};
use crate::rules::table::Change;
use crate::rules::{Event, Mode, Route, State};

/// How often the agent undoes what others have changed in its table, routes and configuration.
const REPAIR_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How many events or requests wait, and so how many share one transaction.
const QUEUE_LENGTH: usize = 1024;

#[derive(Debug, clap::Args)]
pub struct Options {
    /// The name of this node's Node object.
    #[arg(long, env = "QUORATE_NODE")]
    node: String,
    /// Only enforce NetworkPolicy, chained after the node's existing CNI plugin.
    #[arg(long)]
    policy_only: bool,
    /// The DaemonSet that runs this agent. If it is being deleted, SIGTERM uninstalls the node.
    #[arg(long, value_name = "NAME")]
    daemon_set: Option<String>,
    #[command(flatten)]
    api: watch::ApiServer,
    #[command(flatten)]
    folders: Folders,
}

#[derive(Debug, clap::Args)]
pub struct Folders {
    /// The folder that the agent shares with the plugin. Both must see it at this path.
    #[arg(long, value_name = "FOLDER", default_value = DEFAULT_STATE_DIR)]
    pub state_dir: PathBuf,
    /// The container runtime's folder of CNI plugins.
    #[arg(long, value_name = "FOLDER", default_value = "/opt/cni/bin")]
    cni_bin_dir: PathBuf,
    /// The container runtime's folder of CNI configurations.
    #[arg(long, value_name = "FOLDER", default_value = "/etc/cni/net.d")]
    cni_conf_dir: PathBuf,
}

/// Runs until SIGTERM or SIGINT.
pub async fn run(options: Options) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let client = options.api.connect().await?;
    let mode = if options.policy_only {
        install::require_other_network(&options.folders)?;
        Mode::PolicyOnly
    } else {
        enable_forwarding()?;
        Mode::Network
    };
    let (request_sender, mut requests) = mpsc::channel(QUEUE_LENGTH);
    let (event_sender, mut events) = mpsc::channel(QUEUE_LENGTH);
    watch::start_all(&client, mode, &event_sender);
    let mut agent = Agent::new(&options, mode, request_sender)?;
    let mut received = Vec::new();
    loop {
        tokio::select! {
            _ = events.recv_many(&mut received, QUEUE_LENGTH) => {
                received.drain(..).for_each(|event| agent.state.update(event));
            }
            _ = requests.recv_many(&mut agent.waiting, QUEUE_LENGTH) => agent.read_attachments()?,
            () = sleep_until(agent.next_repair) => {}
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
        }
        agent.step(&client)?;
    }
    if let Some(name) = &options.daemon_set
        && uninstall::is_being_deleted(client, name).await
    {
        return uninstall(&options.folders);
    }
    info!("stopping; the rules stay in place");
    Ok(())
}

struct Agent<'a> {
    folders: &'a Folders,
    state: State,
    nftables: Nftables,
    conntrack: Conntrack,
    routing: Routing,
    health_servers: HealthServers,
    /// Whether the kernel holds the table as it was before its pending changes.
    is_table_known: bool,
    applied_routes: Vec<Route>,
    next_repair: Instant,
    /// Taken when the agent opens its socket, after the first rules are in place.
    request_sender: Option<mpsc::Sender<Request>>,
    waiting: Vec<Request>,
}

impl<'a> Agent<'a> {
    fn new(options: &'a Options, mode: Mode, requests: mpsc::Sender<Request>) -> Result<Self> {
        let mut agent = Self {
            folders: &options.folders,
            state: State::new(&options.node, mode),
            nftables: Nftables::open()?,
            conntrack: Conntrack::open()?,
            routing: Routing::open()?,
            health_servers: HealthServers::default(),
            is_table_known: false,
            applied_routes: Vec::new(),
            next_repair: Instant::now() + REPAIR_INTERVAL,
            request_sender: Some(requests),
            waiting: Vec::new(),
        };
        agent.read_attachments()?;
        Ok(agent)
    }

    fn read_attachments(&mut self) -> Result<()> {
        let attachments = Attachments::read(&self.folders.state_dir)?;
        self.state
            .update(Event::Attachments(attachments.by_address));
        Ok(())
    }

    /// Applies what has changed, and answers the requests that this satisfies.
    fn step(&mut self, client: &kube::Client) -> Result<()> {
        self.waiting.retain(|request| !request.applied.is_closed());
        let is_repair_due = Instant::now() >= self.next_repair;
        if is_repair_due {
            self.next_repair = Instant::now() + REPAIR_INTERVAL;
        }
        if let Some(missing) = self.state.waiting_for() {
            if is_repair_due {
                info!("waiting for {missing}");
            }
            return Ok(());
        }
        let is_first = self.request_sender.is_some();
        if is_repair_due || is_first {
            self.read_attachments()?;
        }
        self.state.compute()?;
        match self.apply(is_repair_due || is_first) {
            Err(error) if is_first => return Err(error),
            Err(error) => {
                error!("{error:#}");
                self.next_repair = Instant::now() + RETRY_INTERVAL;
                return Ok(());
            }
            Ok(()) => {}
        }
        if let Some(requests) = self.request_sender.take() {
            control::listen(&self.folders.state_dir, requests)?;
            install::binary(self.folders)?;
            self.install_config()?;
            info!("the rules and the plugin are installed");
        } else if is_repair_due && let Err(error) = self.install_config() {
            error!("{error:#}");
        }
        for (address, pod) in self.state.unpublished_addresses() {
            if is_repair_due || self.waiting.iter().any(|it| it.address == Some(address)) {
                publish::address(client, pod, address);
            }
        }
        let is_served = |it: &mut Request| it.address.is_none_or(|it| self.state.knows_pod_at(it));
        for request in self.waiting.extract_if(.., is_served) {
            // After DEL the plugin does not wait for the response.
            let _ = request.applied.send(());
        }
        Ok(())
    }

    fn apply(&mut self, is_repair: bool) -> Result<()> {
        self.apply_table(is_repair)
            .context("cannot change the nftables table quorate")?;
        // After the table, or the next packet would create the same entry again.
        if !self.state.stale_flows.is_empty() {
            let deleted = (self.conntrack)
                .delete(|flow| self.state.stale_flows.contains(flow))
                .context("cannot delete conntrack entries")?;
            debug!(deleted, "deleted stale conntrack entries");
            self.state.stale_flows = Default::default();
        }
        if is_repair || !self.state.routes.iter().eq(&self.applied_routes) {
            self.apply_routes().context("cannot read the routes")?;
        }
        (self.health_servers).update(&self.state.health_checks, is_repair);
        Ok(())
    }

    fn apply_table(&mut self, is_repair: bool) -> std::io::Result<()> {
        let table = &self.state.table;
        let was_known = std::mem::replace(&mut self.is_table_known, false);
        let is_known = was_known && !(is_repair && self.nftables.has_foreign_changes()?);
        let [removed, added] = [Change::Removed, Change::Added].map(|it| table.changes(it));
        if !is_known {
            self.nftables.replace(&table.objects())?;
            debug!("replaced the table");
        } else if !removed.is_empty() || !added.is_empty() {
            debug!(
                removed = removed.len(),
                added = added.len(),
                "changing the table"
            );
            if let Err(error) = self.nftables.change(&removed, &added) {
                error!("replacing the table, because a change to it failed: {error}");
                self.nftables.replace(&table.objects())?;
            }
        }
        self.state.table.forget_changes();
        self.is_table_known = true;
        Ok(())
    }

    /// A route that fails is logged, so that one unreachable node does not hold up the others.
    fn apply_routes(&mut self) -> std::io::Result<()> {
        let (found, wanted) = (self.routing.routes(AGENT_PROTOCOL)?, &self.state.routes);
        for &route in wanted.iter().filter(|route| !found.contains(route)) {
            if let Err(error) = self.routing.add_route(route, AGENT_PROTOCOL) {
                error!("cannot add {route:?}: {error}; all nodes must be on one layer 2 network");
            }
        }
        for &route in found.iter().filter(|route| !wanted.contains(route)) {
            if let Err(error) = self.routing.delete_route(route, AGENT_PROTOCOL) {
                error!("cannot delete {route:?}: {error}");
            }
        }
        self.applied_routes = wanted.iter().copied().collect();
        Ok(())
    }

    fn install_config(&mut self) -> Result<()> {
        let Some(subnet) = self.state.pod_cidr() else {
            return install::chained_config(self.folders);
        };
        let address = (self.state.local_node()).and_then(|node| node.addresses.first());
        let index = address.map(|it| self.routing.link_with(*it)).transpose()?;
        let mut links = self.routing.links()?.into_iter();
        let uplink = links.find(|link| Some(link.index) == index.flatten());
        install::network_config(self.folders, subnet, uplink.map(|link| link.mtu))
    }
}

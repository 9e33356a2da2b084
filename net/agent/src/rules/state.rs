//! The cluster's objects as the agent last saw them, and what follows from them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use anyhow::{Result, bail};
use ipnet::{IpNet, Ipv4Net};
use quorate_net_policy::{Cluster, Endpoint, Labels, Name, Pod, Policy, Protocol, compile};

use super::frontends::{self, Frontends, LocalNode};
use super::objects::{Node, Service, Slice};
use super::stale::StaleFlows;
use super::table::{Objects, Table};
use super::{NextHop, Route, filter, nat};
use crate::attachments::{Attachment, PodRef, gateway};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Network,
    /// Another plugin connects the pods, and another proxy serves the Services.
    PolicyOnly,
}

/// News from one watch.
#[derive(Debug)]
pub enum Update<K, T> {
    /// All objects. The watch is current from now on.
    Listed(BTreeMap<K, T>),
    /// `None` deletes the object.
    Changed(K, Option<T>),
    /// The watch has failed, and will list again.
    Lost,
}

#[derive(Debug)]
pub enum Event {
    Node(Update<String, Node>),
    Namespace(Update<String, Labels>),
    Pod(Update<Name, Pod>),
    Policy(Update<Name, Policy>),
    Service(Update<Name, Service>),
    Slice(Update<Name, Slice>),
    Attachments(BTreeMap<Ipv4Addr, Attachment>),
}

/// The response of a Service's `healthCheckNodePort`.
#[derive(Clone, Debug, PartialEq)]
pub struct HealthCheck {
    pub port: u16,
    pub local_endpoints: usize,
}

/// Who needs an object of the table.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    FilterBase,
    NatBase,
    Policies,
    Frontend(Endpoint),
}

/// What must be computed again.
#[derive(Debug, Default)]
struct Outdated {
    nodes: bool,
    policies: bool,
    services: BTreeSet<Name>,
}

#[derive(Debug)]
pub struct State {
    node_name: String,
    mode: Mode,

    nodes: BTreeMap<String, Node>,
    cluster: Cluster,
    services: BTreeMap<Name, Service>,
    slices: BTreeMap<Name, Slice>,
    /// Pairs of a Service and one of its slices.
    slice_index: BTreeSet<(Name, String)>,
    attachments: BTreeMap<Ipv4Addr, Attachment>,
    /// The watches that are not current.
    unsynced: BTreeSet<&'static str>,
    outdated: Outdated,

    frontends: Frontends,
    is_first_result: bool,
    pub table: Table<Owner>,
    pub stale_flows: StaleFlows,
    pub routes: BTreeSet<Route>,
    pub health_checks: BTreeMap<Name, HealthCheck>,
}

impl State {
    pub fn new(node_name: &str, mode: Mode) -> Self {
        let mut unsynced = BTreeSet::from(["nodes", "namespaces", "pods", "networkpolicies"]);
        if mode == Mode::Network {
            unsynced.extend(["services", "endpointslices"]);
        }
        Self {
            node_name: node_name.into(),
            mode,
            nodes: BTreeMap::new(),
            cluster: Cluster::default(),
            services: BTreeMap::new(),
            slices: BTreeMap::new(),
            slice_index: BTreeSet::new(),
            attachments: BTreeMap::new(),
            unsynced,
            outdated: Outdated::default(),
            frontends: Frontends::default(),
            is_first_result: true,
            table: Table::new(),
            stale_flows: StaleFlows::default(),
            routes: BTreeSet::new(),
            health_checks: BTreeMap::new(),
        }
    }

    pub fn update(&mut self, event: Event) {
        let (unsynced, outdated) = (&mut self.unsynced, &mut self.outdated);
        match event {
            Event::Node(update) => {
                let changed = update.apply(&mut self.nodes, "nodes", unsynced);
                outdated.nodes |= !changed.is_empty();
                if changed.iter().any(|(name, _)| *name == self.node_name) {
                    outdated.services.extend(self.services.keys().cloned());
                }
            }
            Event::Namespace(update) => {
                let changed = update.apply(&mut self.cluster.namespaces, "namespaces", unsynced);
                outdated.policies |= !changed.is_empty();
            }
            Event::Pod(update) => {
                let changed = update.apply(&mut self.cluster.pods, "pods", unsynced);
                outdated.policies |= !changed.is_empty();
            }
            Event::Policy(update) => {
                let changed = update.apply(&mut self.cluster.policies, "networkpolicies", unsynced);
                outdated.policies |= !changed.is_empty();
            }
            Event::Service(update) => {
                let changed = update.apply(&mut self.services, "services", unsynced);
                (outdated.services).extend(changed.into_iter().map(|(name, _)| name));
            }
            Event::Slice(update) => {
                for (name, old) in update.apply(&mut self.slices, "endpointslices", unsynced) {
                    self.index_slice(&name, old.as_ref());
                }
            }
            Event::Attachments(attachments) => {
                let old = std::mem::replace(&mut self.attachments, attachments);
                outdated.policies |= old != self.attachments;
                for (address, attachment) in old {
                    if self.attachments.get(&address) != Some(&attachment) {
                        self.stale_flows.released.insert(address);
                    }
                }
            }
        }
    }

    /// Why the rules cannot be computed yet. Rules from a partial view would drop connections, or
    /// leave a new pod open although a policy selects it.
    pub fn waiting_for(&self) -> Option<String> {
        if !self.unsynced.is_empty() {
            let watches = Vec::from_iter(self.unsynced.iter().copied());
            return Some(format!("the list of {}", watches.join(", ")));
        }
        let name = &self.node_name;
        match self.local_node() {
            None => Some(format!("the Node {name}")),
            Some(node) if self.mode == Mode::Network && node.pod_cidrs.is_empty() => Some(format!(
                "spec.podCIDR of the Node {name}: run kube-controller-manager with --allocate-node-cidrs"
            )),
            Some(_) => None,
        }
    }

    /// Brings the results up to date. It must not be called while [`Self::waiting_for`] something.
    pub fn compute(&mut self) -> Result<()> {
        let outdated = std::mem::take(&mut self.outdated);
        self.refuse_ipv6(&outdated)?;
        if outdated.nodes {
            self.compute_nodes();
        }
        if outdated.policies || self.is_first_result {
            self.compute_policies();
        }
        for service in &outdated.services {
            self.compute_service(service);
        }
        Ok(())
    }

    pub fn local_node(&self) -> Option<&Node> {
        self.nodes.get(&self.node_name)
    }

    /// The range that the plugin allocates from, unless it only enforces policies.
    pub fn pod_cidr(&self) -> Option<Ipv4Net> {
        (self.local_node()?.pod_cidr()).filter(|_| self.mode == Mode::Network)
    }

    /// Whether the rules for this address come from its own pod.
    pub fn knows_pod_at(&self, address: Ipv4Addr) -> bool {
        let attachment = self.attachments.get(&address);
        attachment.is_some_and(|it| self.pod_of(it).is_some())
    }

    /// The addresses of local pods that other nodes cannot know yet.
    pub fn unpublished_addresses(&self) -> impl Iterator<Item = (Ipv4Addr, &PodRef)> {
        self.attachments
            .iter()
            .filter_map(|(&address, attachment)| {
                let pod = &self.cluster.pods[&self.pod_of(attachment)?];
                let is_unknown = !pod.finished && !pod.addresses.contains(&address.into());
                is_unknown.then_some((address, attachment.pod.as_ref()?))
            })
    }

    fn pod_of(&self, attachment: &Attachment) -> Option<Name> {
        let PodRef {
            namespace,
            name,
            uid,
        } = attachment.pod.as_ref()?;
        let name = Name::new(namespace, name);
        let pod = self.cluster.pods.get(&name)?;
        // A StatefulSet reuses names, and the watch may still show the previous pod.
        let is_same = uid.is_none() || *uid == pod.uid;
        (is_same && self.cluster.namespaces.contains_key(namespace)).then_some(name)
    }

    fn index_slice(&mut self, name: &Name, old: Option<&Slice>) {
        let service = |slice: &Slice| Name::new(&name.namespace, &slice.service);
        if let Some(service) = old.map(service) {
            (self.slice_index).remove(&(service.clone(), name.name.clone()));
            self.outdated.services.insert(service);
        }
        if let Some(service) = self.slices.get(name).map(service) {
            (self.slice_index).insert((service.clone(), name.name.clone()));
            self.outdated.services.insert(service);
        }
    }

    /// IPv6 traffic would bypass every policy.
    fn refuse_ipv6(&self, outdated: &Outdated) -> Result<()> {
        let is_ipv6 = |cidr: &IpNet| cidr.addr().is_ipv6();
        let nodes = self.nodes.iter().take_while(|_| outdated.nodes);
        let nodes = nodes.filter(|(_, node)| node.pod_cidrs.iter().any(is_ipv6));
        let pods = self.cluster.pods.iter().take_while(|_| outdated.policies);
        let pods =
            pods.filter(|(_, pod)| !pod.host_network && pod.addresses.iter().any(IpAddr::is_ipv6));
        let services = outdated.services.iter().filter(|name| {
            let service = self.services.get(*name);
            service.is_some_and(|it| it.cluster_ips.iter().any(IpAddr::is_ipv6))
        });
        let mut found = (nodes.map(|(name, _)| format!("the Node {name}")))
            .chain(pods.map(|(name, _)| format!("the Pod {name}")))
            .chain(services.map(|name| format!("the Service {name}")));
        match found.next() {
            Some(object) => {
                bail!("quorate-net supports only IPv4 clusters, but {object} uses IPv6")
            }
            None => Ok(()),
        }
    }

    fn compute_nodes(&mut self) {
        let local = self.pod_cidr();
        self.table.set(Owner::FilterBase, filter::base(local));
        let Some(local) = local else { return };
        let all: Vec<Ipv4Net> = self.nodes.values().filter_map(Node::pod_cidr).collect();
        self.table.set(Owner::NatBase, nat::base(local, &all));
        let route = |(name, node): (&String, &Node)| {
            // Each local pod has a more specific route. The rest must not take the default route.
            let next_hop = if *name == self.node_name {
                NextHop::Unreachable
            } else {
                NextHop::Gateway(*node.addresses.first()?)
            };
            let to = node.pod_cidr()?;
            Some(Route { to, next_hop })
        };
        self.routes = self.nodes.iter().filter_map(route).collect();
    }

    fn compute_policies(&mut self) {
        let attached = self.attachments.iter().map(|(address, attachment)| {
            // No pod has this name, so `compile` isolates the address.
            let unknown = || Name::new("", "");
            (*address, self.pod_of(attachment).unwrap_or_else(unknown))
        });
        let rules = compile(&self.cluster, &self.node_name, &attached.collect());
        self.table.set(Owner::Policies, filter::policies(&rules));
        // Pods may have been deleted while no agent ran.
        if let Some(cidr) = self.pod_cidr().filter(|_| self.is_first_result) {
            let is_free = |it: &Ipv4Addr| !rules.pods.contains_key(it) && *it != gateway(cidr);
            (self.stale_flows.released).extend(cidr.hosts().filter(is_free));
        }
        self.is_first_result = false;
    }

    fn compute_service(&mut self, name: &Name) {
        let local = LocalNode {
            name: &self.node_name,
            node: &self.nodes[&self.node_name],
        };
        let slices = (self.slice_index.range((name.clone(), String::new())..))
            .take_while(|(service, _)| service == name)
            .map(|(_, slice)| &self.slices[&Name::new(&name.namespace, slice)]);
        let slices: Vec<&Slice> = slices.collect();
        let service = self.services.get(name);

        self.health_checks.remove(name);
        if let Some(port) = service.and_then(|it| it.health_check_port) {
            let local_endpoints = frontends::local_endpoints(&slices, local);
            let check = HealthCheck {
                port,
                local_endpoints,
            };
            self.health_checks.insert(name.clone(), check);
        }

        let new = service.map(|it| frontends::of_service(name, it, &slices, local));
        for address in self.frontends.set(name, new.unwrap_or_default()) {
            let frontend = self.frontends.get(address);
            let objects = frontend.map_or_else(Objects::default, nat::frontend);
            self.table.set(Owner::Frontend(address), objects);
            if address.protocol == Protocol::Udp {
                let serving = frontend.map(|it| it.serving.clone()).unwrap_or_default();
                let address = SocketAddrV4::new(address.address, address.port);
                self.stale_flows.udp.insert(address, serving);
            }
        }
    }
}

impl<K: Ord + Clone, T: PartialEq> Update<K, T> {
    /// Returns the keys whose value changed, each with its previous value.
    fn apply(
        self,
        objects: &mut BTreeMap<K, T>,
        watch: &'static str,
        unsynced: &mut BTreeSet<&'static str>,
    ) -> Vec<(K, Option<T>)> {
        let updates = match self {
            Self::Lost => {
                unsynced.insert(watch);
                Vec::new()
            }
            Self::Changed(key, value) => vec![(key, value)],
            Self::Listed(listed) => {
                unsynced.remove(watch);
                let deleted = objects.keys().filter(|key| !listed.contains_key(key));
                let mut updates: Vec<_> = deleted.map(|key| (key.clone(), None)).collect();
                updates.extend(listed.into_iter().map(|(key, value)| (key, Some(value))));
                updates
            }
        };
        let apply = |(key, value): (K, Option<T>)| {
            if objects.get(&key) == value.as_ref() {
                return None;
            }
            let old = match value {
                Some(value) => objects.insert(key.clone(), value),
                None => objects.remove(&key),
            };
            Some((key, old))
        };
        updates.into_iter().filter_map(apply).collect()
    }
}

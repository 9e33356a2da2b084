//! A NetworkPolicy, parsed, with the API server's defaults applied.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use ipnet::IpNet;
use k8s_openapi::api::networking::v1 as api;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::core::{Selector, SelectorExt};

use crate::pod::{Labels, Name, Pod, Protocol};

/// The direction of a connection, seen from the pod that a policy selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Direction {
    Ingress,
    Egress,
}

/// A NetworkPolicy. An invalid part allows nothing, and is listed in [`Policy::problems`].
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    pods: Selector,
    /// `None` if the policy does not isolate in this direction.
    ingress: Option<Vec<Rule>>,
    egress: Option<Vec<Rule>>,
    problems: Vec<String>,
}

/// One entry of `ingress` or `egress`. `None` matches everything, and an empty list nothing.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rule {
    pub peers: Option<Vec<Peer>>,
    pub ports: Option<Vec<Port>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Peer {
    Pods(PodPeer),
    Block(Block),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PodPeer {
    /// `None` for the policy's own namespace.
    pub namespaces: Option<Selector>,
    pub pods: Selector,
}

/// An `ipBlock`. Every exception lies inside `cidr`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Block {
    pub cidr: IpNet,
    pub except: Vec<IpNet>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Port {
    Range(Protocol, RangeInclusive<u16>),
    Named(Protocol, String),
}

impl Policy {
    /// What the API server would refuse in this policy, each with the path of its field.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    pub(crate) fn isolates(&self, pod: &Pod, direction: Direction) -> bool {
        let rules = match direction {
            Direction::Ingress => &self.ingress,
            Direction::Egress => &self.egress,
        };
        rules.is_some() && !pod.host_network && self.pods.matches(&pod.labels)
    }

    pub(crate) fn rules(&self, direction: Direction) -> &[Rule] {
        let rules = match direction {
            Direction::Ingress => &self.ingress,
            Direction::Egress => &self.egress,
        };
        rules.as_deref().unwrap_or_default()
    }
}

impl PodPeer {
    /// Whether this peer of a policy in `namespace` selects the pod.
    pub fn selects(
        &self,
        namespaces: &BTreeMap<String, Labels>,
        namespace: &str,
        name: &Name,
        pod: &Pod,
    ) -> bool {
        let in_namespace = match (&self.namespaces, namespaces.get(&name.namespace)) {
            (None, _) => name.namespace == namespace,
            (Some(selector), Some(labels)) => selector.matches(labels),
            // A pod can be seen before its namespace. `NotIn` must not match the missing labels.
            (Some(selector), None) => selector.selects_all(),
        };
        in_namespace && !pod.host_network && self.pods.matches(&pod.labels)
    }
}

impl Block {
    pub fn contains(&self, address: IpAddr) -> bool {
        self.cidr.contains(&address) && !self.except.iter().any(|hole| hole.contains(&address))
    }
}

impl From<&api::NetworkPolicy> for Policy {
    fn from(policy: &api::NetworkPolicy) -> Self {
        let spec = policy.spec.clone().unwrap_or_default();
        let mut parser = Parser::default();
        let ingress = spec.ingress.into_iter().flatten().enumerate();
        let mut ingress: Vec<Rule> = ingress
            .map(|(i, rule)| parser.rule(&format!("ingress[{i}]"), "from", rule.from, rule.ports))
            .collect();
        let egress = spec.egress.into_iter().flatten().enumerate();
        let mut egress: Vec<Rule> = egress
            .map(|(i, rule)| parser.rule(&format!("egress[{i}]"), "to", rule.to, rule.ports))
            .collect();

        let types = parser.list("policyTypes", spec.policy_types, direction);
        let (isolates_ingress, isolates_egress) = match types {
            Some(types) => (
                types.contains(&Direction::Ingress),
                types.contains(&Direction::Egress),
            ),
            None => (true, !egress.is_empty()),
        };
        let pods = selector(spec.pod_selector.unwrap_or_default()).unwrap_or_else(|problem| {
            // The pods that were meant are unknown, so isolate all of them and allow nothing.
            parser.problems.push(format!("spec.podSelector: {problem}"));
            ingress.clear();
            egress.clear();
            Selector::default()
        });
        Self {
            pods,
            ingress: isolates_ingress.then_some(ingress),
            egress: isolates_egress.then_some(egress),
            problems: parser.problems,
        }
    }
}

#[derive(Default)]
struct Parser {
    problems: Vec<String>,
}

impl Parser {
    fn rule(
        &mut self,
        path: &str,
        peers_field: &str,
        peers: Option<Vec<api::NetworkPolicyPeer>>,
        ports: Option<Vec<api::NetworkPolicyPort>>,
    ) -> Rule {
        Rule {
            peers: self.list(&format!("{path}.{peers_field}"), peers, peer),
            ports: self.list(&format!("{path}.ports"), ports, port),
        }
    }

    /// The valid items of a list; `None` if the list is absent or empty.
    fn list<T, U>(
        &mut self,
        path: &str,
        items: Option<Vec<T>>,
        parse: fn(T) -> Result<U, String>,
    ) -> Option<Vec<U>> {
        let items = items.filter(|items| !items.is_empty())?;
        let mut valid = Vec::new();
        for (i, item) in items.into_iter().enumerate() {
            match parse(item) {
                Ok(item) => valid.push(item),
                Err(problem) => self.problems.push(format!("spec.{path}[{i}]: {problem}")),
            }
        }
        Some(valid)
    }
}

fn direction(name: String) -> Result<Direction, String> {
    match name.as_str() {
        "Ingress" => Ok(Direction::Ingress),
        "Egress" => Ok(Direction::Egress),
        _ => Err(format!("{name:?} is not Ingress or Egress")),
    }
}

fn selector(selector: LabelSelector) -> Result<Selector, String> {
    Selector::try_from(selector).map_err(|error| error.to_string())
}

fn peer(peer: api::NetworkPolicyPeer) -> Result<Peer, String> {
    match (peer.ip_block, peer.namespace_selector, peer.pod_selector) {
        (None, None, None) => Err("needs a podSelector, a namespaceSelector or an ipBlock".into()),
        (None, namespaces, pods) => Ok(Peer::Pods(PodPeer {
            namespaces: namespaces.map(selector).transpose()?,
            pods: selector(pods.unwrap_or_default())?,
        })),
        (Some(ip_block), None, None) => block(&ip_block).map(Peer::Block),
        (Some(_), _, _) => Err("an ipBlock cannot be combined with a selector".into()),
    }
}

fn block(block: &api::IPBlock) -> Result<Block, String> {
    let parse = |text: &String| match text.parse::<IpNet>() {
        Ok(network) => Ok(network.trunc()),
        Err(_) => Err(format!("{text:?} is not a CIDR such as 10.0.0.0/8")),
    };
    let cidr = parse(&block.cidr)?;
    let except = block.except.iter().flatten().map(parse);
    let except: Vec<IpNet> = except.collect::<Result<_, _>>()?;
    match except.iter().find(|hole| !cidr.contains(*hole)) {
        Some(hole) => Err(format!("the exception {hole} is not inside {cidr}")),
        None => Ok(Block { cidr, except }),
    }
}

fn port(port: api::NetworkPolicyPort) -> Result<Port, String> {
    let protocol = Protocol::of(port.protocol.as_deref());
    let protocol = protocol.ok_or("the protocol must be TCP, UDP or SCTP")?;
    let number = |number: i32| match u16::try_from(number) {
        Ok(valid @ 1..) => Ok(valid),
        _ => Err(format!("port {number} is not between 1 and 65535")),
    };
    match (port.port, port.end_port) {
        (None, None) => Ok(Port::Range(protocol, 0..=u16::MAX)),
        (Some(IntOrString::Int(first)), last) => {
            let range = number(first)?..=number(last.unwrap_or(first))?;
            if range.is_empty() {
                return Err("endPort is less than port".into());
            }
            Ok(Port::Range(protocol, range))
        }
        (Some(IntOrString::String(name)), None) => {
            if !name.contains(|c: char| c.is_ascii_lowercase()) {
                return Err(format!(
                    "{name:?} is not a port name; write a number without quotes"
                ));
            }
            Ok(Port::Named(protocol, name))
        }
        (_, Some(_)) => Err("endPort needs a numeric port".into()),
    }
}

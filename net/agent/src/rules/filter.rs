//! The filter rules: NetworkPolicy, after DNAT and before masquerading.
//!
//! Egress and ingress have a base chain each, because `accept` ends only its own base chain. A map
//! sends an isolated pod's packets to its chain, which tries each of its policies and then drops.

use ipnet::Ipv4Net;
use quorate_net_policy::{AllowRule, Direction, Name, NodeRules, Ports};

use super::table::Field::{Destination, Source};
use super::table::Statement::{Established, FromLink, In, Spoofed, ToLink, VerdictMap, Within};
use super::table::Verdict::{Accept, Drop, Goto, Jump};
use super::table::{Data, Hook, Id, Objects, Rule, SetKind, Statement, Type, Value, digest};
use super::{DESTINATION, DESTINATION_TYPE, HAIRPIN, LINK_PREFIX, destination_key};

const EGRESS: &str = "egress";
const INGRESS: &str = "ingress";
/// The kernel allows 255 bytes, and a policy's namespace and name may have more.
const MAX_NAME_BYTES: usize = 200;

/// The base chains. `pod_cidr` is `None` if another plugin connects the pods.
pub fn base(pod_cidr: Option<Ipv4Net>) -> Objects {
    let mut objects = Objects::default();
    objects.set(HAIRPIN, &[Type::Address, Type::Address], SetKind::Plain);
    let (accept, drop) = (Statement::Verdict(Accept), Statement::Verdict(Drop));
    // Traffic from the node to its pods, such as probes, passes neither hook.
    for (name, hook, map, pod, on_pod_link) in [
        (
            "forward-egress",
            Hook::Forward,
            EGRESS,
            Source,
            FromLink(LINK_PREFIX),
        ),
        (
            "input-egress",
            Hook::Input,
            EGRESS,
            Source,
            FromLink(LINK_PREFIX),
        ),
        (
            "forward-ingress",
            Hook::Forward,
            INGRESS,
            Destination,
            ToLink(LINK_PREFIX),
        ),
    ] {
        objects.set(map, &[Type::Address], SetKind::Verdicts);
        let is_hairpin = In(vec![Source, Destination], HAIRPIN.into());
        let rules = vec![
            vec![Established, accept.clone()],
            vec![is_hairpin, accept.clone()],
            vec![VerdictMap(vec![pod], map.into())],
            // The agent does not know this pod, so it cannot tell which policies apply.
            vec![on_pod_link, drop.clone()],
        ];
        objects.chain(name, Some(hook), rules);
    }
    if let Some(pod_cidr) = pod_cidr {
        // Policies identify a pod by its address, so it may use no other, and no one may use its.
        let rules = vec![
            vec![FromLink(LINK_PREFIX), Spoofed, drop.clone()],
            vec![Within(Source, pod_cidr), Spoofed, drop],
        ];
        objects.chain("check-source", Some(Hook::Raw), rules);
    }
    objects
}

pub fn policies(rules: &NodeRules) -> Objects {
    let mut objects = Objects::default();
    let peers: Vec<Id> = (rules.address_sets.iter())
        .map(|ranges| objects.address_ranges("peers", ranges))
        .collect();
    for ((direction, name), allowed) in &rules.policies {
        let allow = |rule| allow(&mut objects, *direction, rule, &peers);
        let chain = allowed.iter().flat_map(allow).collect();
        objects.chain(policy_chain(*direction, name), None, chain);
    }
    for (&address, pod) in &rules.pods {
        let key = Data::default().address(address);
        objects.element(HAIRPIN, key.clone().address(address), Value::None);
        for (direction, map, policies) in [
            (Direction::Ingress, INGRESS, &pod.ingress),
            (Direction::Egress, EGRESS, &pod.egress),
        ] {
            let mut verdict = Accept;
            if let Some(policies) = policies {
                let name = Id::from(format!("{direction}-pod/{address}"));
                let jumps = policies.iter().map(|it| Jump(policy_chain(direction, it)));
                let chain = jumps.chain([Drop]).map(|it| vec![Statement::Verdict(it)]);
                objects.chain(name.clone(), None, chain.collect());
                verdict = Goto(name);
            }
            objects.element(map, key.clone(), Value::Verdict(verdict));
        }
    }
    objects
}

fn allow(objects: &mut Objects, direction: Direction, rule: &AllowRule, peers: &[Id]) -> Vec<Rule> {
    let port_matches = match &rule.ports {
        Ports::Any => vec![Vec::new()],
        Ports::Numbered(ranges) => (ranges.iter())
            .map(|it| {
                let ports = Statement::Ports(it.first, it.last);
                vec![Statement::Protocol(it.protocol), ports]
            })
            .collect(),
        Ports::Named(endpoints) => {
            let keys: Vec<_> = endpoints.iter().map(|it| destination_key(*it).0).collect();
            let name = Id::from(format!("named-ports-{}", digest(&keys)));
            objects.set(name.clone(), DESTINATION_TYPE, SetKind::Plain);
            for key in keys {
                objects.element(name.clone(), Data(key), Value::None);
            }
            vec![vec![In(DESTINATION.into(), name)]]
        }
    };
    let peer = match direction {
        Direction::Ingress => Source,
        Direction::Egress => Destination,
    };
    let is_peer = rule.peers.map(|set| In(vec![peer], peers[set].clone()));
    let complete = |ports: Rule| {
        let matches = is_peer.clone().into_iter().chain(ports);
        matches.chain([Statement::Verdict(Accept)]).collect()
    };
    port_matches.into_iter().map(complete).collect()
}

fn policy_chain(direction: Direction, policy: &Name) -> Id {
    let mut name = format!("{direction}-policy/{policy}");
    if name.len() > MAX_NAME_BYTES {
        name.truncate(name.floor_char_boundary(MAX_NAME_BYTES));
        name += &digest(policy);
    }
    name.into()
}

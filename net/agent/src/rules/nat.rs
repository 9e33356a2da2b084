//! The NAT rules: Services and masquerading.
//!
//! An ordinary Service owns no chain, rule or set, only elements of shared maps. The map `services`
//! sends a connection to the chain for its number of endpoints. That chain draws a random index,
//! and finds the endpoint in the map `endpoints`. An endpoint change is thus a few elements,
//! however many Services there are.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;

use ipnet::Ipv4Net;
use quorate_net_policy::{Endpoint, Protocol};

use super::frontends::{Affinity, Exposure, Frontend, Target};
use super::table::Field::{Destination, OriginalDestination, OriginalPort, Source};
use super::table::Statement::{
    Dnat, DnatMap, In, Masquerade, NotIn, OneIn, Outside, PortUnreachable, RememberSource,
    ResetTcp, VerdictMap, Within,
};
use super::table::{Data, Field, Hook, Id, Objects, SetKind, Statement, Type, Value, Verdict};
use super::{DESTINATION, DESTINATION_TYPE, HAIRPIN, destination_key};

/// Every address and port of a Service.
const FRONTENDS: &str = "frontends";
const CLUSTER_IPS: &str = "cluster-ips";
const SOURCE_RANGES: &str = "source-ranges";
const REFUSE: &str = "refuse";

/// The names of the maps for one class of clients.
struct Maps {
    services: &'static str,
    endpoints: &'static str,
}

const ALL_CLIENTS: Maps = Maps {
    services: "services",
    endpoints: "endpoints",
};
/// Overrides [`ALL_CLIENTS`] for connections from outside the node.
const EXTERNAL_CLIENTS: Maps = Maps {
    services: "external-services",
    endpoints: "external-endpoints",
};

/// The base chains and the shared maps. `local` is this node's pod CIDR, and `all` every node's.
pub fn base(local: Ipv4Net, all: &[Ipv4Net]) -> Objects {
    let mut objects = Objects::default();
    for maps in [ALL_CLIENTS, EXTERNAL_CLIENTS] {
        objects.set(maps.services, DESTINATION_TYPE, SetKind::Verdicts);
        let key = &[Type::Address, Type::Protocol, Type::Port, Type::Index];
        objects.set(maps.endpoints, key, SetKind::Endpoints);
    }
    objects.set(SOURCE_RANGES, DESTINATION_TYPE, SetKind::Verdicts);
    objects.set(FRONTENDS, DESTINATION_TYPE, SetKind::Plain);
    objects.set(CLUSTER_IPS, &[Type::Address], SetKind::Plain);

    let dispatch = |map: &'static str| VerdictMap(DESTINATION.into(), map.into());
    let mut rules = vec![
        vec![dispatch(SOURCE_RANGES)],
        vec![dispatch(ALL_CLIENTS.services)],
        // An undefined port of a ClusterIP would otherwise follow the default route.
        vec![
            In(vec![Destination], CLUSTER_IPS.into()),
            Statement::Verdict(Verdict::Goto(REFUSE.into())),
        ],
    ];
    objects.chain("nat-output", Some(Hook::Output), rules.clone());
    let external = vec![Outside(Source, local), dispatch(EXTERNAL_CLIENTS.services)];
    rules.insert(1, external);
    objects.chain("nat-prerouting", Some(Hook::Prerouting), rules);

    // The kernel limits the rate of ICMP errors, but not of resets.
    let reset = vec![Statement::Protocol(Protocol::Tcp), ResetTcp];
    objects.chain(REFUSE, None, vec![reset, vec![PortUnreachable]]);

    let pod_cidrs = objects.address_ranges("pod-cidrs", &merged(all));
    let original = vec![OriginalDestination, Field::Protocol, OriginalPort];
    let masquerade = vec![
        // A pod would drop a packet that has its own address as the source.
        vec![In(vec![Source, Destination], HAIRPIN.into()), Masquerade],
        // Other networks have no route to the pods.
        vec![
            Within(Source, local),
            NotIn(vec![Destination], pod_cidrs),
            Masquerade,
        ],
        // With neither end on this node, replies would bypass it and keep the endpoint's address.
        vec![
            Outside(Source, local),
            Outside(Destination, local),
            In(original, FRONTENDS.into()),
            Masquerade,
        ],
    ];
    objects.chain("nat-postrouting", Some(Hook::Postrouting), masquerade);
    objects
}

pub fn frontend(frontend: &Frontend) -> Objects {
    let (mut objects, key) = (Objects::default(), destination_key(frontend.address));
    objects.element(FRONTENDS, key.clone(), Value::None);
    if frontend.exposure == Exposure::ClusterIp {
        let address = Data::default().address(frontend.address.address);
        objects.element(CLUSTER_IPS, address, Value::None);
    }
    if let Some(ranges) = &frontend.source_ranges {
        let name = chain_name(SOURCE_RANGES, frontend.address);
        let allow =
            |range: &Ipv4Net| vec![Within(Source, *range), Statement::Verdict(Verdict::Return)];
        let deny = vec![Statement::Verdict(Verdict::Drop)];
        let rules = ranges.iter().map(allow).chain([deny]);
        objects.chain(name.clone(), None, rules.collect());
        let jump = Value::Verdict(Verdict::Jump(name));
        objects.element(SOURCE_RANGES, key.clone(), jump);
    }
    let targets = [
        (ALL_CLIENTS, Some(&frontend.target)),
        (EXTERNAL_CLIENTS, frontend.external_target.as_ref()),
    ];
    for (maps, target) in targets {
        let verdict = match (target, &frontend.affinity) {
            (None, _) => continue,
            (Some(Target::Drop), _) => Verdict::Drop,
            (Some(Target::Reject), _) => Verdict::Goto(REFUSE.into()),
            (Some(Target::Endpoints(endpoints)), None) => {
                at_random(&mut objects, &maps, &key, endpoints)
            }
            (Some(Target::Endpoints(endpoints)), Some(affinity)) => {
                let name = chain_name(maps.services, frontend.address);
                with_affinity(&mut objects, name, affinity, endpoints)
            }
        };
        objects.element(maps.services, key.clone(), Value::Verdict(verdict));
    }
    objects
}

fn at_random(
    objects: &mut Objects,
    maps: &Maps,
    key: &Data,
    endpoints: &[SocketAddrV4],
) -> Verdict {
    for (index, endpoint) in (0..).zip(endpoints) {
        let value = Data::default().address(*endpoint.ip());
        let value = Value::Endpoint(value.port(endpoint.port()));
        objects.element(maps.endpoints, key.clone().index(index), value);
    }
    let count = endpoints.len() as u32;
    let name = Id::from(format!("{}-{count}", maps.endpoints));
    let fields = [DESTINATION, &[Field::Random(count)]].concat();
    let rules = vec![
        vec![DnatMap(fields, maps.endpoints.into())],
        // A transaction came between the two lookups. The client's retransmission will succeed.
        vec![Statement::Verdict(Verdict::Drop)],
    ];
    objects.chain(name.clone(), None, rules);
    Verdict::Goto(name)
}

/// Each endpoint has a set of its clients, so removing the endpoint frees them at once.
fn with_affinity(
    objects: &mut Objects,
    name: Id,
    affinity: &Affinity,
    endpoints: &[SocketAddrV4],
) -> Verdict {
    let (mut known_clients, mut new_clients) = (Vec::new(), Vec::new());
    for (index, &endpoint) in endpoints.iter().enumerate() {
        let (ip, port) = (endpoint.ip(), endpoint.port());
        let set = Id::from(format!("affinity/{}/{ip}/{port}", affinity.scope));
        objects.set(set.clone(), &[Type::Address], SetKind::Dynamic);
        let remember = RememberSource {
            set: set.clone(),
            seconds: affinity.seconds,
        };
        let remaining = (endpoints.len() - index) as u32;
        known_clients.push(vec![
            In(vec![Source], set),
            remember.clone(),
            Dnat(endpoint),
        ]);
        new_clients.push(vec![OneIn(remaining), remember, Dnat(endpoint)]);
    }
    // A rule stops if its set is full. The client is then served without affinity.
    let overflow = vec![vec![Dnat(endpoints[0])]];
    let rules = [known_clients, new_clients, overflow].concat();
    objects.chain(name.clone(), None, rules);
    Verdict::Goto(name)
}

fn chain_name(prefix: &str, of: Endpoint) -> Id {
    format!("{prefix}/{}/{}-{}", of.address, of.protocol, of.port).into()
}

/// Sorted ranges that neither overlap nor touch.
fn merged(networks: &[Ipv4Net]) -> Vec<RangeInclusive<Ipv4Addr>> {
    let networks = Ipv4Net::aggregate(&networks.to_vec());
    let touches = |a: &Ipv4Net, b: &Ipv4Net| a.broadcast().to_bits() + 1 == b.network().to_bits();
    let runs = networks.chunk_by(touches);
    runs.map(|run| run[0].network()..=run[run.len() - 1].broadcast())
        .collect()
}

//! The names and ports of the StatefulSets and Services that the operator creates.

use super::short_name::ShortName;

/// The suffix of the headless Service, which is the domain of the members' names.
pub(crate) const PEERS: &str = "-peers";
/// The suffix of the client Service.
pub(crate) const CLIENT: &str = "-client";

/// A kind's label, name tag and ports. A test checks that the tags keep the objects of any two resources distinct.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KindNames {
    /// The label `app.kubernetes.io/name`, such as `raft-cluster`.
    pub app: &'static str,
    /// At most 3 letters in object names, so that resources of different kinds can share a name.
    pub tag: &'static str,
    /// Where its members listen, whatever their pool.
    pub ports: &'static [Port],
}

/// The names of a pool within its resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolName {
    /// As the label `app.kubernetes.io/component`, and in stages.
    pub name: ShortName,
    /// In the names of objects; empty for the only pool of a kind.
    pub tag: ShortName,
}

impl PoolName {
    /// For a constant.
    ///
    /// # Panics
    /// If a name does not fit a [`ShortName`].
    #[must_use]
    pub const fn new(name: &str, tag: &str) -> Self {
        Self {
            name: ShortName::new(name).expect("the name is short"),
            tag: ShortName::new(tag).expect("the tag is short"),
        }
    }
}

/// Who may connect to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// Any client. The client Service exposes it.
    Clients,
    /// Clients outside Kubernetes, through a Service per member. Pods with such a port are told their node's IP address.
    External,
    /// The members of the resource.
    Members,
    /// The resource's pods that run users' commands. A pool with such a port closes its peer and admin ports to them.
    Workers,
    /// The operator, and the members.
    Operator,
    /// The kubelet and any other caller. The client Service does not expose it.
    Kubelet,
}

/// What a port speaks, apart from TLS, as far as a proxy needs to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortProtocol {
    Http,
    /// gRPC, and possibly HTTP on the same port. A proxy must use HTTP/2.
    Grpc,
    /// Any protocol that a proxy must pass on unchanged.
    Tcp,
}

/// A port that members listen on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// Its name, by which Services and probes find it.
    pub name: &'static str,
    pub number: i32,
    /// Who may connect.
    pub audience: Audience,
    pub protocol: PortProtocol,
}

impl Port {
    /// Raft traffic between members.
    pub const PEER: Port = Port::new("peer", 7071, Audience::Members);
    /// The admin API.
    pub const ADMIN: Port = Port::new("admin", 7072, Audience::Operator);
    /// Probes, metrics and status.
    pub const HEALTH: Port = Port::new("health", 7073, Audience::Kubelet).http();
    /// Data traffic between members.
    pub const BUS: Port = Port::new("bus", 7074, Audience::Members);

    #[must_use]
    pub const fn new(name: &'static str, number: i32, audience: Audience) -> Self {
        Self {
            name,
            number,
            audience,
            protocol: PortProtocol::Tcp,
        }
    }

    #[must_use]
    pub const fn http(mut self) -> Self {
        self.protocol = PortProtocol::Http;
        self
    }

    #[must_use]
    pub const fn grpc(mut self) -> Self {
        self.protocol = PortProtocol::Grpc;
        self
    }
}

/// The name of a pool's StatefulSet.
pub(crate) fn set_name(resource: &str, kind: KindNames, pool: PoolName) -> String {
    let tags = [kind.tag, &pool.tag].into_iter();
    tags.filter(|tag| !tag.is_empty())
        .fold(resource.to_owned(), |name, tag| format!("{name}-{tag}"))
}

/// The ordinal in a pod's name, or a claim's.
pub(crate) fn ordinal(prefix: &str, name: &str) -> Option<i32> {
    let digits = name.strip_prefix(prefix)?.strip_prefix('-')?;
    let ordinal: i32 = digits.parse().ok()?;
    (ordinal >= 0 && ordinal.to_string() == digits).then_some(ordinal)
}

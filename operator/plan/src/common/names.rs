//! What the objects of a kind, and of each of its pools, are called.

/// The suffix of the headless Service, which is the domain of the members' names.
pub(crate) const PEERS: &str = "-peers";
/// What the name of the Service for clients adds to the StatefulSet's.
pub(crate) const CLIENT: &str = "-client";

/// How a kind is known by its objects. No name that people may choose makes two resources share one: `cargo test` holds the
/// tags of all kinds against each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KindNames {
    /// As the label `app.kubernetes.io/name`, `raft-cluster`.
    pub app: &'static str,
    /// In the names of objects, at most 3 letters: two resources of one name and different kinds live side by side.
    pub tag: &'static str,
    /// Where its members listen, whatever their pool.
    pub ports: &'static [Port],
}

/// How a pool is called inside its resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolName {
    /// As the label `app.kubernetes.io/component`, and in stages.
    pub name: &'static str,
    /// In the names of objects, at most 3 letters; empty for the only pool of a kind.
    pub tag: &'static str,
}

/// Who may connect to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// Everybody; the clients' Service leads there.
    Clients,
    /// The members of the resource.
    Members,
    /// The operator, and the members.
    Operator,
    /// Everybody, the kubelet before all; no Service for clients leads there.
    Kubelet,
}

/// Where members listen: on their pod's own address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// Its name, by which Services and probes find it.
    pub name: &'static str,
    /// Its number.
    pub number: i32,
    /// Who may connect.
    pub audience: Audience,
}

impl Port {
    /// A port.
    #[must_use]
    pub const fn new(name: &'static str, number: i32, audience: Audience) -> Self {
        Self {
            name,
            number,
            audience,
        }
    }
}

/// What the StatefulSet of a pool is called.
pub(crate) fn set_name(resource: &str, kind: KindNames, pool: PoolName) -> String {
    let tags = [kind.tag, pool.tag].into_iter();
    tags.filter(|tag| !tag.is_empty())
        .fold(resource.to_owned(), |name, tag| format!("{name}-{tag}"))
}

/// The ordinal in a pod's name, or a claim's.
pub(crate) fn ordinal(prefix: &str, name: &str) -> Option<i32> {
    let digits = name.strip_prefix(prefix)?.strip_prefix('-')?;
    let ordinal: i32 = digits.parse().ok()?;
    (ordinal >= 0 && ordinal.to_string() == digits).then_some(ordinal)
}

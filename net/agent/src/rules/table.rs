//! The contents of an nftables table as values, and the difference since they were last applied.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;
use std::rc::Rc;

use ipnet::Ipv4Net;
use quorate_net_policy::Protocol;

/// The name of a set or chain.
pub type Id = Cow<'static, str>;

/// The order groups the elements of each set.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    Set(Set),
    Chain(Chain),
    Element(Element),
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Set {
    pub name: Id,
    pub key: &'static [Type],
    pub kind: SetKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SetKind {
    Plain,
    Intervals,
    /// Rules add its elements, which expire.
    Dynamic,
    /// A map to verdicts.
    Verdicts,
    /// A map to addresses with ports.
    Endpoints,
}

/// The type of one field of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Type {
    Address,
    Protocol,
    Port,
    Index,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Element {
    pub set: Id,
    pub key: Data,
    pub value: Value,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    None,
    /// The key is the first address after an interval.
    IntervalEnd,
    Verdict(Verdict),
    Endpoint(Data),
}

/// Concatenated fields as the kernel stores them, each padded to four bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Data(pub Vec<u8>);

impl Data {
    pub fn address(self, address: Ipv4Addr) -> Self {
        self.with(address.octets())
    }

    pub fn protocol(self, protocol: Protocol) -> Self {
        self.with([protocol_number(protocol), 0, 0, 0])
    }

    pub fn port(self, port: u16) -> Self {
        let [high, low] = port.to_be_bytes();
        self.with([high, low, 0, 0])
    }

    pub fn index(self, index: u32) -> Self {
        self.with(index.to_ne_bytes())
    }

    fn with(mut self, field: [u8; 4]) -> Self {
        self.0.extend(field);
        self
    }
}

pub fn protocol_number(protocol: Protocol) -> u8 {
    match protocol {
        Protocol::Tcp => 6,
        Protocol::Udp => 17,
        Protocol::Sctp => 132,
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Chain {
    pub name: Id,
    pub hook: Option<Hook>,
    pub rules: Vec<Rule>,
}

/// Where a base chain runs. The last three are NAT hooks, which see a connection's first packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hook {
    /// Prerouting, before connection tracking.
    Raw,
    Forward,
    Input,
    Prerouting,
    Output,
    Postrouting,
}

/// Statements run in order, and a rule ends at the first one that does not match.
pub type Rule = Vec<Statement>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Statement {
    /// `ct state established,related`
    Established,
    /// `fib saddr . iif oif missing`
    Spoofed,
    /// `iifname "PREFIX*"`
    FromLink(&'static str),
    /// `oifname "PREFIX*"`
    ToLink(&'static str),
    Protocol(Protocol),
    /// An inclusive range of destination ports.
    Ports(u16, u16),
    Within(Field, Ipv4Net),
    Outside(Field, Ipv4Net),
    /// Matches at random, once in so many times.
    OneIn(u32),
    In(Vec<Field>, Id),
    NotIn(Vec<Field>, Id),
    /// Takes the verdict from a map, if the key is in it.
    VerdictMap(Vec<Field>, Id),
    /// Takes the new destination from a map, if the key is in it.
    DnatMap(Vec<Field>, Id),
    Dnat(SocketAddrV4),
    /// `update @SET { ip saddr timeout SECONDS }`
    RememberSource {
        set: Id,
        seconds: u32,
    },
    Masquerade,
    ResetTcp,
    PortUnreachable,
    Verdict(Verdict),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    Source,
    Destination,
    Protocol,
    /// The destination port.
    Port,
    /// The destination address before DNAT.
    OriginalDestination,
    OriginalPort,
    /// A random number below this one.
    Random(u32),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    Accept,
    Drop,
    Return,
    Jump(Id),
    Goto(Id),
}

/// The objects that one owner needs. Several owners may need the same object.
#[derive(Debug, Default)]
pub struct Objects(Vec<Object>);

impl Objects {
    pub fn set(&mut self, name: impl Into<Id>, key: &'static [Type], kind: SetKind) {
        let name = name.into();
        self.0.push(Object::Set(Set { name, key, kind }));
    }

    pub fn element(&mut self, set: impl Into<Id>, key: Data, value: Value) {
        let set = set.into();
        self.0.push(Object::Element(Element { set, key, value }));
    }

    pub fn chain(&mut self, name: impl Into<Id>, hook: Option<Hook>, rules: Vec<Rule>) {
        let name = name.into();
        self.0.push(Object::Chain(Chain { name, hook, rules }));
    }

    /// Adds a set of sorted ranges that neither overlap nor touch. It is named after its contents,
    /// so a change replaces it as a whole, and the kernel never has to split an interval.
    pub fn address_ranges(&mut self, prefix: &str, ranges: &[RangeInclusive<Ipv4Addr>]) -> Id {
        let name = Id::from(format!("{prefix}-{}", digest(&ranges)));
        self.set(name.clone(), &[Type::Address], SetKind::Intervals);
        let key = |address| Data::default().address(address);
        for range in ranges {
            self.element(name.clone(), key(*range.start()), Value::None);
            if let Some(end) = range.end().to_bits().checked_add(1) {
                self.element(name.clone(), key(end.into()), Value::IntervalEnd);
            }
        }
        name
    }
}

/// A short name for a value.
pub fn digest(value: &impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// The union of all owners' objects. Updating an owner costs time in proportion to its own objects.
#[derive(Debug)]
pub struct Table<Owner> {
    owners: BTreeMap<Owner, Vec<Rc<Object>>>,
    references: BTreeMap<Rc<Object>, u32>,
    changes: BTreeMap<Rc<Object>, Change>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Added,
    Removed,
}

impl<Owner: Ord> Table<Owner> {
    pub fn new() -> Self {
        Self {
            owners: BTreeMap::new(),
            references: BTreeMap::new(),
            changes: BTreeMap::new(),
        }
    }

    /// Replaces an owner's objects.
    pub fn set(&mut self, owner: Owner, objects: Objects) {
        // New objects come first, so that an unchanged one never loses its last reference.
        let new: Vec<_> = objects.0.into_iter().map(|it| self.acquire(it)).collect();
        for old in self.owners.remove(&owner).into_iter().flatten() {
            self.release(old);
        }
        if !new.is_empty() {
            self.owners.insert(owner, new);
        }
    }

    pub fn objects(&self) -> Vec<&Object> {
        self.references.keys().map(|object| &**object).collect()
    }

    /// The objects that were added, or removed, since [`Self::forget_changes`].
    pub fn changes(&self, wanted: Change) -> Vec<&Object> {
        let changes = self.changes.iter().filter(|(_, it)| **it == wanted);
        changes.map(|(object, _)| &**object).collect()
    }

    pub fn forget_changes(&mut self) {
        self.changes.clear();
    }

    fn acquire(&mut self, object: Object) -> Rc<Object> {
        let entry = self.references.entry(Rc::new(object));
        let shared = entry.key().clone();
        let count = entry.or_insert(0);
        *count += 1;
        if *count == 1 {
            self.record(shared.clone(), Change::Added);
        }
        shared
    }

    fn release(&mut self, object: Rc<Object>) {
        let count = self.references.get_mut(&object).expect("it was acquired");
        *count -= 1;
        if *count == 0 {
            self.references.remove(&object);
            self.record(object, Change::Removed);
        }
    }

    /// Additions and removals of one object alternate, so a second change cancels the first.
    fn record(&mut self, object: Rc<Object>, change: Change) {
        match self.changes.entry(object) {
            Entry::Occupied(opposite) => drop(opposite.remove()),
            Entry::Vacant(entry) => drop(entry.insert(change)),
        }
    }
}

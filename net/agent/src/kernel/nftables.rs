//! Applies changes to the table `ip quorate`, each in one transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use netlink_bindings::nftables::{Nfgenmsg, PushSetelemListAttrs, Request, SetFlags};
use netlink_bindings::traits::Pusher;

use super::expressions;
use super::netlink::{Batch, Socket, if_exists};
use crate::rules::table::{Chain, Element, Hook, Object, Set, SetKind, Type, Value};

const TABLE: &[u8] = b"quorate";
/// Keeps a list of elements below the 64 KiB of one attribute, even with the longest chain names.
const ELEMENTS_PER_MESSAGE: usize = 128;

/// A netfilter netlink socket.
pub struct Nftables {
    socket: Socket,
    /// The ruleset's generation if nothing else has changed it since the last `replace`.
    generation: u32,
}

impl Nftables {
    pub fn open() -> io::Result<Self> {
        Ok(Self {
            socket: Socket::netfilter()?,
            generation: 0,
        })
    }

    /// Makes the table hold exactly `objects`, whatever it holds now.
    ///
    /// Sets and chains are refilled instead of recreated. Affinity thus outlives a restart, and a
    /// packet that is passing the old rules during the commit still finds its elements. A release
    /// that changes a set's type or a chain's hook must therefore rename it.
    pub fn replace(&mut self, objects: &[&Object]) -> io::Result<()> {
        self.generation = self.read_generation()?;
        let wanted = Sorted::new(objects);
        let mut transaction = Transaction::new();
        transaction.add_table();
        transaction.flush_rules(None);
        let kinds: BTreeMap<&str, SetKind> =
            (wanted.sets.iter().map(|set| (&*set.name, set.kind))).collect();
        for name in self.sets()? {
            let kind = kinds.get(&*name);
            if kind != Some(&SetKind::Dynamic) {
                transaction.flush_elements(&name);
            }
            if kind.is_none() {
                transaction.delete_set(&name);
            }
        }
        transaction.add(&wanted);
        transaction.delete_chains(self.chains()?.iter().map(String::as_str), &wanted);
        self.commit(transaction)
    }

    /// Removes and adds objects. A chain that is in both lists gets new rules.
    pub fn change(&mut self, removed: &[&Object], added: &[&Object]) -> io::Result<()> {
        let (removed, added) = (Sorted::new(removed), Sorted::new(added));
        let mut transaction = Transaction::new();
        for chain in &removed.chains {
            transaction.flush_rules(Some(&chain.name));
        }
        let deleted: BTreeSet<&str> = removed.sets.iter().map(|set| &*set.name).collect();
        for elements in removed.elements_by_set() {
            if !deleted.contains(&*elements[0].set) {
                transaction.delete_elements(elements);
            }
        }
        for name in deleted {
            transaction.delete_set(name);
        }
        transaction.add(&added);
        transaction.delete_chains(removed.chains.iter().map(|chain| &*chain.name), &added);
        self.commit(transaction)
    }

    /// Whether another program has changed any table, and so perhaps ours, since `replace`.
    pub fn has_foreign_changes(&mut self) -> io::Result<bool> {
        Ok(self.read_generation()? != self.generation)
    }

    /// Deletes the table if it exists.
    pub fn delete_table(&mut self) -> io::Result<()> {
        let mut transaction = Transaction::new();
        transaction.add_table();
        let mut request = Request::new().op_deltable_do(&header());
        request.encode().push_name_bytes(TABLE);
        transaction.0.push(&request);
        self.commit(transaction)
    }

    fn commit(&mut self, Transaction(mut batch): Transaction) -> io::Result<()> {
        batch.push(&Request::new().op_batch_end_do(&batch_header()));
        self.socket.commit(&batch)?;
        self.generation = self.generation.wrapping_add(1);
        Ok(())
    }

    fn read_generation(&mut self) -> io::Result<u32> {
        let request = Request::new().op_getgen_do(&Nfgenmsg::new());
        let mut ids = self.socket.query(&request, |(_, it)| it.get_id().ok())?;
        ids.pop().ok_or(io::ErrorKind::InvalidData.into())
    }

    fn chains(&mut self) -> io::Result<Vec<String>> {
        let request = Request::new().op_getchain_dump(&header());
        self.socket.query(&request, |(_, chain)| {
            let name = chain.get_name().ok()?.to_string_lossy();
            (chain.get_table().ok()?.to_bytes() == TABLE).then(|| name.into())
        })
    }

    /// The named sets. An anonymous one disappears with its rule.
    fn sets(&mut self) -> io::Result<Vec<String>> {
        let mut request = Request::new().op_getset_dump(&header());
        request.encode().push_table_bytes(TABLE);
        let names = self.socket.query(&request, |(_, set)| {
            let is_named = set.get_flags().unwrap_or(0) & SetFlags::Anonymous as u32 == 0;
            let name = set.get_name().ok()?.to_string_lossy();
            is_named.then(|| name.into())
        });
        Ok(if_exists(names)?.unwrap_or_default())
    }
}

/// Objects by their type, in their given order.
#[derive(Default)]
struct Sorted<'a> {
    sets: Vec<&'a Set>,
    chains: Vec<&'a Chain>,
    elements: Vec<&'a Element>,
}

impl<'a> Sorted<'a> {
    fn new(objects: &[&'a Object]) -> Self {
        let mut sorted = Self::default();
        for object in objects {
            match object {
                Object::Set(set) => sorted.sets.push(set),
                Object::Chain(chain) => sorted.chains.push(chain),
                Object::Element(element) => sorted.elements.push(element),
            }
        }
        sorted
    }

    fn elements_by_set(&self) -> impl Iterator<Item = &[&'a Element]> {
        (self.elements.chunk_by(|a, b| a.set == b.set))
            .flat_map(|elements| elements.chunks(ELEMENTS_PER_MESSAGE))
    }
}

struct Transaction(Batch);

impl Transaction {
    fn new() -> Self {
        let mut batch = Batch::default();
        batch.push(&Request::new().op_batch_begin_do(&batch_header()));
        Self(batch)
    }

    fn add_table(&mut self) {
        let mut request = Request::new().set_create().op_newtable_do(&header());
        request.encode().push_name_bytes(TABLE);
        self.0.push(&request);
    }

    /// Adds each object after those that it refers to. An existing set or chain is kept.
    fn add(&mut self, objects: &Sorted<'_>) {
        for (id, set) in (1..).zip(&objects.sets) {
            self.add_set(set, id);
        }
        for chain in &objects.chains {
            self.add_chain(chain);
        }
        // Rules come before elements, because binding a rule to a map checks each of its elements.
        for chain in &objects.chains {
            self.add_rules(chain);
        }
        for elements in objects.elements_by_set() {
            let mut request = Request::new().set_create().op_newsetelem_do(&header());
            encode_elements(request.encode(), elements, true);
            self.0.push(&request);
        }
    }

    fn add_set(&mut self, set: &Set, id: u32) {
        let mut request = Request::new().set_create().op_newset_do(&header());
        let attributes = (request.encode())
            .push_table_bytes(TABLE)
            .push_name_bytes(set.name.as_bytes())
            .push_id(id)
            .push_key_type(type_id(set.key))
            .push_key_len(4 * set.key.len() as u32);
        match set.kind {
            SetKind::Plain => attributes,
            SetKind::Intervals => attributes.push_flags(SetFlags::Interval as u32),
            SetKind::Dynamic => {
                attributes.push_flags(SetFlags::Timeout as u32 | SetFlags::Eval as u32)
            }
            SetKind::Verdicts => attributes
                .push_flags(SetFlags::Map as u32)
                .push_data_type(libc::NFT_DATA_VERDICT),
            SetKind::Endpoints => attributes
                .push_flags(SetFlags::Map as u32)
                .push_data_type(type_id(&[Type::Address, Type::Port]))
                .push_data_len(8),
        };
        self.0.push(&request);
    }

    fn add_chain(&mut self, chain: &Chain) {
        let mut request = Request::new().set_create().op_newchain_do(&header());
        let attributes = request.encode().push_table_bytes(TABLE);
        let attributes = attributes.push_name_bytes(chain.name.as_bytes());
        if let Some(hook) = chain.hook {
            let (kind, number, priority) = match hook {
                Hook::Raw => (c"filter", libc::NF_INET_PRE_ROUTING, libc::NF_IP_PRI_RAW),
                Hook::Forward => (c"filter", libc::NF_INET_FORWARD, libc::NF_IP_PRI_FILTER),
                Hook::Input => (c"filter", libc::NF_INET_LOCAL_IN, libc::NF_IP_PRI_FILTER),
                Hook::Prerouting => (c"nat", libc::NF_INET_PRE_ROUTING, libc::NF_IP_PRI_NAT_DST),
                Hook::Output => (c"nat", libc::NF_INET_LOCAL_OUT, libc::NF_IP_PRI_NAT_DST),
                Hook::Postrouting => (c"nat", libc::NF_INET_POST_ROUTING, libc::NF_IP_PRI_NAT_SRC),
            };
            (attributes.push_type(kind).nested_hook())
                .push_num(number as u32)
                .push_priority(priority);
        } else {
            drop(attributes);
        }
        self.0.push(&request);
    }

    fn add_rules(&mut self, chain: &Chain) {
        for rule in &chain.rules {
            let request = Request::new().set_create().set_append();
            let mut request = request.op_newrule_do(&header());
            let list = (request.encode())
                .push_table_bytes(TABLE)
                .push_chain_bytes(chain.name.as_bytes())
                .nested_expressions();
            expressions::encode(list, rule);
            self.0.push(&request);
        }
    }

    /// Deletes the rules of one chain, or of all.
    fn flush_rules(&mut self, chain: Option<&str>) {
        let mut request = Request::new().op_delrule_do(&header());
        request.encode().push_table_bytes(TABLE);
        if let Some(chain) = chain {
            request.encode().push_chain_bytes(chain.as_bytes());
        }
        self.0.push(&request);
    }

    fn flush_elements(&mut self, set: &str) {
        let mut request = Request::new().op_delsetelem_do(&header());
        (request.encode().push_table_bytes(TABLE)).push_set_bytes(set.as_bytes());
        self.0.push(&request);
    }

    fn delete_elements(&mut self, elements: &[&Element]) {
        let mut request = Request::new().op_delsetelem_do(&header());
        encode_elements(request.encode(), elements, false);
        self.0.push(&request);
    }

    fn delete_set(&mut self, name: &str) {
        let mut request = Request::new().op_delset_do(&header());
        (request.encode().push_table_bytes(TABLE)).push_name_bytes(name.as_bytes());
        self.0.push(&request);
    }

    /// Deletes those of these flushed chains that were not added again.
    fn delete_chains<'a>(&mut self, names: impl Iterator<Item = &'a str>, added: &Sorted<'_>) {
        let kept: BTreeSet<&str> = added.chains.iter().map(|chain| &*chain.name).collect();
        for name in names.filter(|name| !kept.contains(name)) {
            let mut request = Request::new().op_delchain_do(&header());
            (request.encode().push_table_bytes(TABLE)).push_name_bytes(name.as_bytes());
            self.0.push(&request);
        }
    }
}

/// Encodes elements of one set. A deletion names only their keys.
fn encode_elements(
    attributes: PushSetelemListAttrs<impl Pusher>,
    elements: &[&Element],
    with_values: bool,
) {
    let attributes = attributes.push_table_bytes(TABLE);
    let mut list = (attributes.push_set_bytes(elements[0].set.as_bytes())).nested_elements();
    for element in elements {
        let item = list.nested_elem().nested_key();
        let item = item.push_value(&element.key.0).end_nested();
        let item = match &element.value {
            Value::IntervalEnd => item.push_flags(&libc::NFT_SET_ELEM_INTERVAL_END.to_be_bytes()),
            Value::Verdict(verdict) if with_values => {
                expressions::verdict(item.nested_data(), verdict)
            }
            Value::Endpoint(endpoint) if with_values => {
                item.nested_data().push_value(&endpoint.0).end_nested()
            }
            _ => item,
        };
        list = item.end_nested();
    }
}

/// The `nft` command's number for a concatenation of types. The kernel only stores it.
fn type_id(types: &[Type]) -> u32 {
    types.iter().fold(0, |id, kind| {
        id << 6
            | match kind {
                Type::Address => 7,
                Type::Protocol => 12,
                Type::Port => 13,
                // `mark`, since a concatenation cannot hold a plain integer.
                Type::Index => 19,
            }
    })
}

fn header() -> Nfgenmsg {
    Nfgenmsg {
        nfgen_family: libc::NFPROTO_IPV4 as u8,
        ..Nfgenmsg::new()
    }
}

fn batch_header() -> Nfgenmsg {
    let mut header = Nfgenmsg::new();
    header.set_res_id(libc::NFNL_SUBSYS_NFTABLES as u16);
    header
}

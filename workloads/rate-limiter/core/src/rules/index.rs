//! An inverted index from a request's descriptor entries to the RateLimiter rules that may match. Each rule is indexed once,
//! under its most selective term.

use std::hash::Hash;

use foldhash::fast::FixedState;
use hashbrown::{Equivalent, HashMap};
use ipnet::IpNet;

use super::rule::{Matcher, Rule, subnet};

/// Keys come from the rules, not from clients, so a fixed hash seed is safe.
pub(super) type Map<K, V> = HashMap<K, V, FixedState>;

/// The rules of one domain, by descriptor key.
#[derive(Debug, Default)]
pub struct Index {
    keys: Map<String, KeyIndex>,
    /// Rules without conditions or keys, which always match.
    always: Vec<usize>,
}

#[derive(Debug, Default)]
struct KeyIndex {
    /// Rules that need the key, with any value.
    any: Vec<usize>,
    exact: Map<String, Vec<usize>>,
    /// Grouped by prefix length: a search takes one lookup per distinct length.
    prefixes: Vec<(usize, Map<String, Vec<usize>>)>,
    networks: Vec<(u8, Map<IpNet, Vec<usize>>)>,
}

/// An index term: a key and a condition on its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Term<'r> {
    Any(&'r str),
    Exact(&'r str, &'r str),
    Prefix(&'r str, &'r str),
    Network(&'r str, IpNet),
}

fn terms(rule: &Rule) -> impl Iterator<Item = Term<'_>> {
    let conditions = rule.when.iter().map(|condition| {
        let key = condition.key.as_str();
        match &condition.matcher {
            Matcher::Exact(text) => Term::Exact(key, text),
            Matcher::Prefix(text) => Term::Prefix(key, text),
            Matcher::Network(network) => Term::Network(key, network.trunc()),
        }
    });
    conditions.chain(rule.by.iter().map(|key| Term::Any(key)))
}

impl Index {
    pub fn new(rules: &[(usize, &Rule)]) -> Self {
        let mut shared = Map::<Term<'_>, usize>::default();
        for term in rules.iter().flat_map(|(_, rule)| terms(rule)) {
            *shared.entry(term).or_default() += 1;
        }
        let mut index = Self::default();
        for (at, rule) in rules {
            match terms(rule).min_by_key(|term| shared[term]) {
                Some(term) => index.put(term, *at),
                None => index.always.push(*at),
            }
        }
        index
    }

    fn put(&mut self, term: Term<'_>, at: usize) {
        let (Term::Any(name)
        | Term::Exact(name, _)
        | Term::Prefix(name, _)
        | Term::Network(name, _)) = term;
        let key = self.keys.entry(name.to_owned()).or_default();
        let rules = match term {
            Term::Any(_) => &mut key.any,
            Term::Exact(_, text) => key.exact.entry(text.to_owned()).or_default(),
            Term::Prefix(_, text) => of_length(&mut key.prefixes, text.len(), text.to_owned()),
            Term::Network(_, network) => {
                of_length(&mut key.networks, network.prefix_len(), network)
            }
        };
        rules.push(at);
    }

    /// Appends every rule that may match, possibly more than once.
    pub fn find(&self, entries: &[(&str, &str)], found: &mut Vec<usize>) {
        found.extend(&self.always);
        for (name, value) in entries {
            if let Some(key) = self.keys.get(*name) {
                key.find(value, found);
            }
        }
    }
}

impl KeyIndex {
    fn find(&self, value: &str, found: &mut Vec<usize>) {
        found.extend(&self.any);
        add(&self.exact, value, found);
        for (length, rules) in &self.prefixes {
            if let Some(begin) = value.get(..*length) {
                add(rules, begin, found);
            }
        }
        if self.networks.is_empty() {
            return;
        }
        let Some(subnet) = subnet(value) else {
            return;
        };
        for (length, rules) in &self.networks {
            if let Ok(network) = IpNet::new(subnet.addr(), *length) {
                add(rules, &network.trunc(), found);
            }
        }
    }
}

fn add<K: Hash + Eq, Q: Hash + Equivalent<K> + ?Sized>(
    rules: &Map<K, Vec<usize>>,
    key: &Q,
    found: &mut Vec<usize>,
) {
    found.extend(rules.get(key).into_iter().flatten());
}

fn of_length<L: PartialEq, K: Hash + Eq>(
    lengths: &mut Vec<(L, Map<K, Vec<usize>>)>,
    length: L,
    key: K,
) -> &mut Vec<usize> {
    let known = lengths.iter().position(|(other, _)| *other == length);
    let at = known.unwrap_or_else(|| {
        lengths.push((length, Map::default()));
        lengths.len() - 1
    });
    lengths[at].1.entry(key).or_default()
}

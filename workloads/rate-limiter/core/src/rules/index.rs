//! An inverted index from descriptor entries to candidate rules. Each rule is indexed once, under its most selective term.

use std::hash::Hash;

use hashbrown::Equivalent;
use ipnet::IpNet;

use super::{Map, Rule, Test, subnet};

/// The rules of one domain, by descriptor key.
#[derive(Debug, Default)]
pub struct Index {
    keys: Map<String, Key>,
    /// Rules without conditions or keys, which always match.
    always: Vec<usize>,
}

#[derive(Debug, Default)]
struct Key {
    /// Rules that need the key, with any value.
    any: Vec<usize>,
    is: Map<String, Vec<usize>>,
    /// Grouped by prefix length: a search takes one lookup per distinct length.
    begins: Vec<(usize, Map<String, Vec<usize>>)>,
    within: Vec<(u8, Map<IpNet, Vec<usize>>)>,
}

/// An index term: a key and a condition on its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Place<'r> {
    Any(&'r str),
    Is(&'r str, &'r str),
    Begins(&'r str, &'r str),
    Within(&'r str, IpNet),
}

fn places(rule: &Rule) -> impl Iterator<Item = Place<'_>> {
    let conditions = rule.when.iter().map(|condition| {
        let key = condition.key.as_str();
        match &condition.test {
            Test::Is(text) => Place::Is(key, text),
            Test::Begins(text) => Place::Begins(key, text),
            Test::Within(network) => Place::Within(key, network.trunc()),
        }
    });
    conditions.chain(rule.by.iter().map(|key| Place::Any(key)))
}

impl Index {
    pub fn new(rules: &[(usize, &Rule)]) -> Self {
        let mut shared = Map::<Place<'_>, usize>::default();
        for place in rules.iter().flat_map(|(_, rule)| places(rule)) {
            *shared.entry(place).or_default() += 1;
        }
        let mut index = Self::default();
        for (at, rule) in rules {
            match places(rule).min_by_key(|place| shared[place]) {
                Some(place) => index.put(place, *at),
                None => index.always.push(*at),
            }
        }
        index
    }

    fn put(&mut self, place: Place<'_>, at: usize) {
        let (Place::Any(name)
        | Place::Is(name, _)
        | Place::Begins(name, _)
        | Place::Within(name, _)) = place;
        let key = self.keys.entry(name.to_owned()).or_default();
        let rules = match place {
            Place::Any(_) => &mut key.any,
            Place::Is(_, text) => key.is.entry(text.to_owned()).or_default(),
            Place::Begins(_, text) => of_length(&mut key.begins, text.len(), text.to_owned()),
            Place::Within(_, network) => of_length(&mut key.within, network.prefix_len(), network),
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

impl Key {
    fn find(&self, value: &str, found: &mut Vec<usize>) {
        found.extend(&self.any);
        add(&self.is, value, found);
        for (length, rules) in &self.begins {
            if let Some(begin) = value.get(..*length) {
                add(rules, begin, found);
            }
        }
        if self.within.is_empty() {
            return;
        }
        let Some(subnet) = subnet(value) else {
            return;
        };
        for (length, rules) in &self.within {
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

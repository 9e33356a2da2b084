//! The server-side assignors of the consumer protocol.

use std::collections::{BTreeMap, BTreeSet};

/// Spreads all partitions evenly, and moves as few as it can.
pub const UNIFORM: &str = "uniform";
/// Gives each member the same range of every topic, for joins.
pub const RANGE: &str = "range";
/// Limit on the passes over all topics. Equal subscriptions need few.
const MAX_PASSES: usize = 10;

quorate_kafka::message! {
    /// A partition.
    #[derive(Copy, PartialOrd, Ord)]
    struct Partition {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
    }
}

pub type Partitions = BTreeSet<Partition>;

/// A topic's partition count, and the positions of its subscribers in ascending order.
pub type Topics = BTreeMap<u128, (i32, Vec<usize>)>;

pub fn range(topics: &Topics, targets: &mut [Partitions]) {
    targets.fill(Partitions::new());
    for (&topic, (count, members)) in topics {
        for index in 0..*count {
            targets[members[index as usize * members.len() / *count as usize]]
                .insert(Partition { topic, index });
        }
    }
}

pub fn uniform(topics: &Topics, targets: &mut [Partitions]) {
    let mut taken = Partitions::new();
    for (member, target) in targets.iter_mut().enumerate() {
        target.retain(|one| {
            topics
                .get(&one.topic)
                .is_some_and(|(_, members)| members.binary_search(&member).is_ok())
                && taken.insert(*one)
        });
    }
    for (&topic, (count, members)) in topics {
        let mut loads = loads(members, targets);
        for free in (0..*count)
            .map(|index| Partition { topic, index })
            .filter(|one| !taken.contains(one))
        {
            give(free, &mut loads, targets);
        }
    }
    for _ in 0..MAX_PASSES {
        if topics
            .iter()
            .map(|(topic, (_, members))| even_out(*topic, members, targets))
            .sum::<usize>()
            == 0
        {
            break;
        }
    }
}

/// Members by their number of partitions.
type Loads = BTreeSet<(usize, usize)>;

fn loads(members: &[usize], targets: &[Partitions]) -> Loads {
    members
        .iter()
        .map(|member| (targets[*member].len(), *member))
        .collect()
}

fn give(partition: Partition, loads: &mut Loads, targets: &mut [Partitions]) {
    if let Some((load, member)) = loads.pop_first() {
        targets[member].insert(partition);
        loads.insert((load + 1, member));
    }
}

/// Moves a topic's partitions from its busiest subscribers to the idlest. Returns how many.
fn even_out(topic: u128, members: &[usize], targets: &mut [Partitions]) -> usize {
    let (mut loads, mut moved) = (loads(members, targets), 0);
    while let Some((load, busiest)) = loads.pop_last()
        && loads.first().is_some_and(|idlest| idlest.0 + 1 < load)
    {
        let own = targets[busiest]
            .range(Partition { topic, index: 0 }..)
            .next()
            .copied();
        if let Some(partition) = own.filter(|one| one.topic == topic) {
            targets[busiest].remove(&partition);
            give(partition, &mut loads, targets);
            loads.insert((load - 1, busiest));
            moved += 1;
        }
    }
    moved
}

//! Checks the failover decision for every shard of up to five nodes, each in every state that the
//! controller can observe. [`expected`] states the rule without the controller's types.

use super::*;
use crate::cluster::map::{Endpoint, Shard};
use crate::slot::Slots;

const EPOCH: u64 = 3;
const POLLED_AT: Duration = Duration::from_secs(60);
/// The candidates' time to answer has passed.
const NOW: Duration = Duration::from_millis(60_500);

/// Epoch and offset of a copy.
type Data = (u64, u64);
/// Keys from a backup or a standalone member.
const SEED: Data = (0, 0);
/// A disk whose keys did not all fit.
const EVICTED: Data = (0, 20);
/// Its offset is the highest, but of a former primary.
const OLD: Data = (2, 90);
const BEHIND: Data = (3, 10);
const LATEST: Data = (3, 20);

/// How the in-sync set names a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Listed {
    /// Its registered process.
    Running,
    /// An earlier process.
    Replaced,
    No,
}

/// What the controller hears from a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Heard {
    /// Nothing recent. Its last heartbeat said that it was empty.
    Silent,
    /// A new, empty process that is not registered yet.
    Restarting,
    /// It is not ready to say: it loads its disk, or has an old map.
    Unready,
    Empty,
    Has(Data),
}

type Node = (Listed, Heard);

const NODES: [Node; 20] = [
    (Listed::Running, Heard::Silent),
    (Listed::Running, Heard::Restarting),
    (Listed::Running, Heard::Empty),
    (Listed::Running, Heard::Has(BEHIND)),
    (Listed::Running, Heard::Has(LATEST)),
    (Listed::Replaced, Heard::Silent),
    (Listed::Replaced, Heard::Unready),
    (Listed::Replaced, Heard::Empty),
    (Listed::Replaced, Heard::Has(SEED)),
    (Listed::Replaced, Heard::Has(EVICTED)),
    (Listed::Replaced, Heard::Has(BEHIND)),
    (Listed::Replaced, Heard::Has(LATEST)),
    (Listed::No, Heard::Silent),
    (Listed::No, Heard::Restarting),
    (Listed::No, Heard::Unready),
    (Listed::No, Heard::Empty),
    (Listed::No, Heard::Has(SEED)),
    (Listed::No, Heard::Has(OLD)),
    (Listed::No, Heard::Has(BEHIND)),
    (Listed::No, Heard::Has(LATEST)),
];

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Waits,
    /// The new primary's data, and whether the map records a loss.
    Serves {
        data: Option<Data>,
        is_loss: bool,
    },
}

/// The rule.
fn expected(nodes: &[Node]) -> Outcome {
    let copies = |listed: &[Listed]| -> Vec<Data> {
        let of = |node: &Node| match node.1 {
            Heard::Has(data) if listed.contains(&node.0) => Some(data),
            _ => None,
        };
        nodes.iter().filter_map(of).collect()
    };
    let is_unknown = |listed: Listed| {
        let unknown = [Heard::Silent, Heard::Restarting, Heard::Unready];
        nodes
            .iter()
            .any(|it| it.0 == listed && unknown.contains(&it.1))
    };
    let serves = |data: Option<Data>, is_loss| Outcome::Serves { data, is_loss };

    // A running in-sync process has every acknowledged write, so the others do not matter.
    if let Some(best) = copies(&[Listed::Running]).into_iter().max() {
        return serves(Some(best), false);
    }
    // Nothing is given up while a node that was in sync may have its keys.
    if is_unknown(Listed::Running) || is_unknown(Listed::Replaced) {
        return Outcome::Waits;
    }
    let best = copies(&[Listed::Replaced, Listed::No]).into_iter().max();
    match copies(&[Listed::Replaced]).into_iter().max() {
        Some(EVICTED) => serves(Some(EVICTED), false),
        Some(BEHIND | LATEST) => serves(best, false),
        // Data is given up only once every node has shown what it has.
        _ if is_unknown(Listed::No) => Outcome::Waits,
        _ => serves(best, true),
    }
}

/// Runs the controller on a shard whose lease has expired, until it promotes a node or stops.
fn actual(names: &[Name], nodes: &[Node], primary: usize, is_persistent: bool) -> Outcome {
    let mut map = map(names, nodes, primary);
    let settings = Settings {
        is_persistent,
        ..Settings::default()
    };
    let id = map.process(&names[0]).unwrap();
    let mut controller = Controller::new(id, settings, Duration::ZERO);
    let active_epoch = ActiveEpoch {
        epoch: 0,
        since: Duration::ZERO,
    };
    loop {
        let (mut commands, out) = (Vec::new(), &mut Vec::new());
        controller.update_map(Arc::new(map.clone()), Duration::ZERO, out);
        controller.fail_over(active_epoch, POLLED_AT, &mut commands, out);
        for (name, node) in names.iter().zip(nodes) {
            let heartbeat = heartbeat(node.1, map.version);
            controller.heartbeats.insert(name.clone(), heartbeat);
        }
        controller.fail_over(active_epoch, NOW, &mut commands, out);
        if commands.is_empty() {
            return Outcome::Waits;
        }
        for command in commands {
            assert!(map.apply(command), "{nodes:?}");
        }
        let state = &map.shards[0];
        if state.epoch == EPOCH {
            controller.heartbeats.clear();
            continue;
        }
        let chosen = &state.primary.as_ref().unwrap().name;
        let data = match nodes[names.iter().position(|it| it == chosen).unwrap()].1 {
            Heard::Has(data) => Some(data),
            Heard::Empty => None,
            other => panic!("{nodes:?}: promotes a node that is {other:?}"),
        };
        let loss = map.losses.get(&0);
        assert!(loss.is_none_or(|it| it.source.as_ref() == data.map(|_| chosen)));
        let is_loss = loss.is_some();
        return Outcome::Serves { data, is_loss };
    }
}

/// All registered processes have incarnation 2.
fn map(names: &[Name], nodes: &[Node], primary: usize) -> ClusterMap {
    let mut map = ClusterMap {
        version: 10,
        ..ClusterMap::default()
    };
    let mut shard = Shard {
        slots: Slots::all(),
        epoch: EPOCH,
        ..Shard::default()
    };
    for (name, (listed, _)) in names.iter().zip(nodes) {
        let member = Member {
            incarnation: 2,
            endpoint: Endpoint::default(),
        };
        map.nodes.insert(name.clone(), member);
        shard.members.insert(name.clone());
        shard.in_sync.extend(match listed {
            Listed::Running => Some((name.clone(), 2)),
            Listed::Replaced => Some((name.clone(), 1)),
            Listed::No => None,
        });
    }
    shard.primary = shard
        .in_sync
        .get_key_value(&names[primary])
        .map(ProcessId::of);
    map.shards.push(shard);
    map
}

fn heartbeat(heard: Heard, map_version: u64) -> LastHeartbeat {
    let mut heartbeat = LastHeartbeat {
        incarnation: 2,
        at: NOW,
        map_version,
        position: None,
    };
    match heard {
        Heard::Silent => heartbeat.at = POLLED_AT / 2,
        Heard::Restarting => heartbeat.incarnation = 3,
        Heard::Unready => heartbeat.map_version = 9,
        Heard::Empty => {}
        Heard::Has((epoch, offset)) => heartbeat.position = Some(Position { epoch, offset }),
    }
    heartbeat
}

/// Visits `group` extended by every multiset of `states`, up to five nodes in all.
fn for_each_group(group: &mut Vec<Node>, states: &[Node], visit: &mut impl FnMut(&[Node])) {
    visit(group);
    if group.len() == 5 {
        return;
    }
    for at in 0..states.len() {
        group.push(states[at]);
        for_each_group(group, &states[at..], visit);
        group.pop();
    }
}

#[test]
fn every_shard_of_up_to_five_nodes_follows_the_rule() {
    let names = ["n-0", "n-1", "n-2", "n-3", "n-4"].map(Name::from);
    // A primary is always listed, and keeps its lease while it answers.
    let is_former_primary = |node: &Node| match node.0 {
        Listed::Running => matches!(node.1, Heard::Silent | Heard::Restarting),
        Listed::Replaced => true,
        Listed::No => false,
    };
    let mut count = 0;
    for primary in NODES.into_iter().filter(is_former_primary) {
        for_each_group(&mut vec![primary], &NODES, &mut |group| {
            // Names only break ties. The rotation gives each state every place in their order.
            let shift = count % group.len();
            let mut nodes = group.to_vec();
            nodes.rotate_right(shift);
            for is_persistent in [false, true] {
                let outcome = actual(&names, &nodes, shift, is_persistent);
                assert_eq!(outcome, expected(&nodes), "{nodes:?}, primary {shift}");
            }
            count += 1;
        });
    }
    assert_eq!(count, 9 * 10_626);
}

//! Checks elections and the removal of replicas for every partition of up to five replicas, each in
//! every state. The rules are stated in terms of what the brokers have, not of the ISR and the ELR.

use super::tests::register;
use super::*;
use crate::topic_configs::UNFLUSHED;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Replica {
    /// It has all acknowledged records, and its process never stopped.
    InSync,
    /// It has them too, and has a new process.
    Restarted,
    /// It has them, but does not answer.
    Silent,
    /// It has them, but cannot know that: it lost power.
    Doubtful,
    /// Its disk has lost some of them, and it reports the end of its log.
    Stale,
    /// It fell behind, and the leader went on without it.
    Lagging,
    /// It has a new disk.
    Empty,
}
use Replica::*;

const TOPIC: u128 = 7;

/// Every sequence of `size` states.
fn groups<T: Copy>(states: &[T], size: u32) -> impl Iterator<Item = Vec<T>> {
    let state = |number: usize, at| states[number / states.len().pow(at) % states.len()];
    (0..states.len().pow(size)).map(move |number| (0..size).map(|at| state(number, at)).collect())
}

fn brokers(group: &[Replica], is_selected: impl Fn(Replica) -> bool) -> Vec<i32> {
    let selected = (0..).zip(group).filter(|(_, it)| is_selected(**it));
    selected.map(|(broker, _)| broker).collect()
}

fn partition(metadata: &ClusterMetadata) -> &PartitionState {
    &metadata.topics["t"].partitions[0]
}

/// The metadata after an outage in which all brokers were fenced.
fn after_outage(group: &[Replica]) -> ClusterMetadata {
    let replicas = brokers(group, |_| true);
    let fenced = BrokerRegistration {
        session: 1,
        incarnation: 1,
        is_fenced: true,
        ..BrokerRegistration::default()
    };
    let registrations = replicas.iter().map(|it| (*it, fenced.clone())).collect();
    let topic = Topic {
        id: TOPIC,
        replicas: group.len() as i32,
        partitions: vec![PartitionState {
            replicas,
            elr: brokers(group, |it| it != Lagging).into_iter().collect(),
            ..PartitionState::default()
        }],
        ..Topic::default()
    };
    ClusterMetadata {
        version: 1,
        brokers: registrations,
        topics: [("t".into(), topic)].into(),
        ..ClusterMetadata::default()
    }
}

/// What a broker tells the controller after the outage.
fn return_of(broker: i32, replica: Replica) -> Option<Command> {
    let with_log_end = |end| {
        let Command::Register(mut register) = register(broker, 1, 2, 1) else {
            unreachable!()
        };
        register.ends = Some(vec![PartitionLogEnd {
            topic: TOPIC,
            index: 0,
            log_end: LogEnd { last_epoch: 0, end },
        }]);
        Command::Register(register)
    };
    Some(match replica {
        Silent => return None,
        InSync | Lagging => Command::Unfence(BrokerSession { broker, session: 1 }),
        Restarted => register(broker, 1, 2, 1),
        Empty => register(broker, 1, 2, 2),
        Doubtful => with_log_end(10),
        Stale => with_log_end(5),
    })
}

/// The states that the leader may be in, once the first `returned` brokers have had their turn.
/// `compared` is the number of uncertain logs among which one is taken to be complete.
fn allowed_leaders(group: &[Replica], returned: usize, compared: usize) -> &'static [Replica] {
    let (back, awaited) = group.split_at(returned);
    let count =
        |some: &[Replica], states: &[Replica]| some.iter().filter(|it| states.contains(it)).count();
    let unheard = count(back, &[Silent]) + awaited.len() - count(awaited, &[Lagging]);
    let uncertain = count(back, &[Doubtful, Stale]);
    if count(back, &[InSync, Restarted]) > 0 {
        &[InSync, Restarted]
    } else if uncertain == 0 || uncertain < compared && unheard > 0 {
        &[]
    } else if back.contains(&Doubtful) {
        &[Doubtful]
    } else {
        &[Stale]
    }
}

fn check_elections(settings: &[ConfigEntry], compared: usize) {
    let states = [InSync, Restarted, Silent, Doubtful, Stale, Lagging, Empty];
    for group in (1..=5).flat_map(|size| groups(&states, size)) {
        let mut metadata = after_outage(&group);
        metadata.topics.get_mut("t").unwrap().settings = settings.to_vec();
        for (at, replica) in group.iter().enumerate() {
            if let Some(command) = return_of(at as i32, *replica) {
                metadata.apply(command);
            }
            let allowed = allowed_leaders(&group, at + 1, compared);
            match group.get(partition(&metadata).leader as usize) {
                None => assert!(allowed.is_empty(), "{group:?} has no leader after {at}"),
                Some(leader) => {
                    assert!(allowed.contains(leader), "{leader:?} leads {group:?}");
                    break;
                }
            }
        }
    }
}

#[test]
fn an_election_takes_a_complete_log_or_the_longest_of_two() {
    check_elections(&[], 2);
}

#[test]
fn an_election_without_fsync_takes_a_complete_log_or_the_longest_of_all() {
    let setting = ConfigEntry {
        name: "flush.messages".into(),
        value: Some(i64::MAX.to_string()),
    };
    assert!(UNFLUSHED.is_on(std::slice::from_ref(&setting)));
    check_elections(&[setting], usize::MAX);
}

/// Every partition in operation, with its metadata. Only `InSync` replicas have caught up.
fn running_partitions() -> impl Iterator<Item = (Vec<Replica>, ClusterMetadata)> {
    let all = (1..=5).flat_map(|size| groups(&[InSync, Silent, Stale, Lagging], size));
    all.map(|group| {
        let mut metadata = after_outage(&group);
        for (registration, replica) in metadata.brokers.values_mut().zip(&group) {
            registration.is_fenced = *replica == Silent;
        }
        let state = &mut metadata.topics.get_mut("t").unwrap().partitions[0];
        let of = |wanted| brokers(&group, |it| it == wanted).into_iter();
        state.isr = of(InSync).collect();
        state.elr = of(Silent).collect();
        state.unverified = of(Stale).map(|it| (it, LogEnd::default())).collect();
        state.leader = of(InSync).next().unwrap_or(PartitionState::NO_LEADER);
        (group, metadata)
    })
}

fn applied(metadata: &ClusterMetadata, command: Command) -> PartitionState {
    let mut metadata = metadata.clone();
    metadata.apply(command);
    partition(&metadata).clone()
}

/// Every non-empty set of brokers.
fn subsets(size: usize) -> impl Iterator<Item = Vec<i32>> {
    let subset = move |bits: u32| (0..size as i32).filter(|at| bits >> at & 1 == 1).collect();
    (1..1 << size).map(subset)
}

fn reassign(target: Option<Vec<i32>>) -> Command {
    Command::Reassign(Reassign {
        topic: TOPIC,
        index: 0,
        target,
    })
}

/// Checks that the partition has shrunk to `staying` exactly if all of those are in sync.
#[track_caller]
fn assert_shrinks_if_in_sync(group: &[Replica], staying: &[i32], after: &PartitionState) {
    if staying.iter().all(|it| group[*it as usize] == InSync) {
        assert_eq!(after.replicas, staying, "{group:?}");
        assert!(staying.contains(&after.leader), "{group:?} to {staying:?}");
    } else {
        assert_eq!(
            after.replicas.len(),
            group.len(),
            "{group:?} to {staying:?}"
        );
    }
}

#[test]
fn a_move_drops_replicas_only_once_its_whole_target_is_in_sync() {
    for (group, metadata) in running_partitions() {
        for target in subsets(group.len()) {
            let after = applied(&metadata, reassign(Some(target.clone())));
            assert_shrinks_if_in_sync(&group, &target, &after);
        }
    }
}

#[test]
fn a_scale_in_drops_replicas_only_once_all_that_stay_are_in_sync() {
    for (group, metadata) in running_partitions() {
        for brokers in 1..group.len() as i32 {
            let size = TargetSize {
                generation: 1,
                brokers,
            };
            let after = applied(&metadata, Command::Resize(size));
            assert_shrinks_if_in_sync(&group, &Vec::from_iter(0..brokers), &after);
        }
    }
}

#[test]
fn a_cancelled_move_drops_its_new_replicas_only_if_an_original_one_is_in_sync() {
    for (group, mut metadata) in running_partitions() {
        for originals in 1..group.len() {
            let state = &mut metadata.topics.get_mut("t").unwrap().partitions[0];
            state.target = state.replicas[originals..].to_vec();
            state.adding = state.target.iter().copied().collect();
            // With a higher replication factor, the partition would grow again at once.
            metadata.topics.get_mut("t").unwrap().replicas = originals as i32;
            let is_safe = group[..originals].contains(&InSync);
            assert_eq!(
                applied(&metadata, reassign(None)).replicas.len(),
                if is_safe { originals } else { group.len() },
                "{group:?} with {originals} original replicas"
            );
        }
    }
}

#[test]
fn a_corrupt_replica_is_given_up_only_if_another_may_have_all_records() {
    for (group, metadata) in running_partitions() {
        for broker in brokers(&group, |it| it != Silent) {
            let outcome = metadata
                .clone()
                .apply(Command::ReplicaFailed(ReplicaFailed {
                    topic: TOPIC,
                    index: 0,
                    broker,
                    session: 1,
                }));
            let others = brokers(&group, |it| it != Lagging);
            assert_eq!(
                outcome.has_changed_partition(),
                others.iter().any(|it| *it != broker),
                "broker {broker} of {group:?}"
            );
        }
    }
}

#[test]
fn an_unclean_election_deposes_no_leader_and_elects_no_silent_replica() {
    for (group, metadata) in running_partitions() {
        let elect = Elect {
            topic: TOPIC,
            index: 0,
        };
        let after = applied(&metadata, Command::ElectUnclean(elect));
        let best = [InSync, Stale, Lagging]
            .iter()
            .find(|it| group.contains(it));
        assert_eq!(group.get(after.leader as usize), best, "{group:?}");
        if matches!(best, None | Some(InSync)) {
            assert_eq!(after, *partition(&metadata), "{group:?}");
        }
    }
}

//! Tests that work which grows with the data or the partitions runs in steps and within its
//! memory, and of the truncation of a corrupt log.

use std::sync::mpsc;

use super::*;
use crate::cluster::{
    AllocateProducerIds, Command, ControllerResponse, Envelope, Message, PartitionData,
    ReplicaAction, ReplicaFetch, ReplicaFetchResponse, ReplicaPosition,
};
use crate::internal_apis::SalvageRequest;

const MINUTE: Millis = 60_000;

fn first_batch(producer: i64) -> ProduceRequest {
    let stamp = ProducerStamp {
        producer,
        epoch: 0,
        sequence: 0,
    };
    produce("a", stamp)
}

impl Harness {
    /// Restarts the broker with other batch sizes.
    fn restart_with(&self, tuning: Tuning) -> Self {
        let disk: Disk = Arc::new(self.disk.clone());
        let settings = edited(Self::settings(), |it| it.seed = 2);
        let broker = Broker::open_with(Arc::clone(&disk), settings, tuning, &Sequential, self.now);
        let mut lab = Self {
            disk: self.disk.clone(),
            controller: StandaloneController::open(disk, 7).unwrap(),
            broker: broker.unwrap(),
            now: self.now,
            responses: BTreeMap::new(),
        };
        lab.advance(0);
        lab
    }

    fn request_salvage(&mut self) -> Result<(), ErrorCode> {
        let topic = self.broker.cluster_metadata().topics["t"].id;
        let request = SalvageRequest { topic, index: 0 };
        self.broker.replicas.request_salvage(&request)
    }

    /// Truncates the first partition at its damage, and returns the new end offset.
    pub(super) fn salvage(&mut self) -> Offset {
        self.request_salvage().unwrap();
        assert!(
            self.broker.begin_salvage(self.now).is_none(),
            "the epoch is old"
        );
        (0..3).for_each(|_| self.advance(100));
        let mut job = self.broker.begin_salvage(self.now).unwrap();
        job.run();
        self.broker.end_salvage(job, self.now).unwrap()
    }

    /// A topic with 50 empty partitions on this broker and on broker 8.
    fn with_many_partitions() -> Self {
        let mut lab = Self::with_peers(&[&[7, 8][..]; 50]);
        (0..4).for_each(|_| lab.advance(1));
        assert_eq!(lab.broker.partitions().len(), 50);
        lab
    }
}

#[test]
fn at_the_memory_limit_idle_producers_are_forgotten_and_active_ones_are_not() {
    let (mut lab, _) = Harness::with_topic();
    lab.broker
        .set_tuning(edited(Tuning::default(), |it| it.max_producers = 8));
    for producer in 0..8 {
        lab.succeed(&first_batch(producer));
    }
    lab.advance(14 * MINUTE);
    let refused = lab.call(9, &first_batch(8));
    assert_eq!(outcome(&refused).0, ErrorCode::KAFKA_STORAGE_ERROR);
    let retried = lab.call(9, &first_batch(3));
    assert_eq!(outcome(&retried), (ErrorCode::NONE, 3));
    lab.succeed(&produce("not idempotent", ProducerStamp::NONE));

    lab.advance(2 * MINUTE);
    lab.succeed(&first_batch(8));
    let expected = ProducerStats {
        states: 1,
        forgotten: 8,
        refused_batches: 1,
    };
    assert_eq!(lab.broker.producer_stats(), expected);
}

#[test]
fn a_coordinator_loads_its_partition_over_several_ticks() {
    let (mut lab, _) = Harness::with_groups();
    for offset in 0..40 {
        lab.succeed(&edited(offset_commit("", -1), |it| {
            it.topics[0].partitions[0].offset = offset
        }));
    }
    let mut lab = lab.restart_with(edited(Tuning::default(), |it| it.replay_chunk_bytes = 1));
    let mut ticks = 0;
    while lab.broker.is_replaying() {
        assert_eq!(lab.broker.committed_offsets().count(), 0);
        assert_eq!(lab.broker.deadline(), Some(lab.now + 1));
        lab.advance(1);
        ticks += 1;
    }
    assert!((30..40).contains(&ticks), "{ticks}");
    assert!(lab.broker.committed_offsets().eq([("g", "t", 0, 39)]));
}

#[test]
fn a_fetch_response_truncates_only_a_few_logs() {
    let mut lab = Harness::with_many_partitions();
    let topic = lab.broker.cluster_metadata().topics["t"].clone();
    let diverged = (0..)
        .zip(&topic.partitions)
        .map(|(index, state)| ReplicaPosition {
            topic: topic.id,
            index,
            epoch: state.epoch,
            end: 5,
            last_epoch: -1,
            ..Default::default()
        });
    let mut positions = Vec::from_iter(diverged);
    let mut truncations = Vec::new();
    for request in 1..=4 {
        let positions = std::mem::take(&mut positions);
        let fetch = ReplicaFetch { request, positions };
        lab.broker
            .replicas
            .handle_replica_fetch(8, 1, fetch, lab.now);
        for (_, envelope) in lab.broker.take_messages() {
            if let Message::ReplicaFetchResponse(response) = envelope.message {
                let mut actions = response.partitions.iter().map(|it| &it.action);
                assert!(actions.all(|it| *it == ReplicaAction::TruncateFully(0)));
                truncations.push(response.partitions.len());
            }
        }
    }
    assert_eq!(truncations, [16, 16, 16, 2]);
}

#[test]
fn a_replica_outside_the_isr_fetches_only_once_all_logs_exist() {
    let mut lab = Harness::with_peers(&[&[7, 8]]);
    lab.publish(|metadata| {
        let topic = metadata.topics.get_mut("t").unwrap();
        let state = edited(topic.partitions[0].clone(), |it| {
            it.leader = 8;
            it.isr = [8].into();
        });
        topic.partitions = vec![state; 50];
    });
    let is_fetch = |it: &Message| matches!(it, Message::ReplicaFetch(_));
    assert!(lab.recipients(is_fetch).is_empty());
    for _ in 0..3 {
        lab.broker.tick(lab.now);
    }
    assert_eq!(lab.recipients(is_fetch), [8]);
}

#[test]
fn a_full_copy_counts_once_its_first_batch_is_appended() {
    let mut lab = Harness::with_peers(&[&[7, 8]]);
    lab.publish(|metadata| {
        let state = &mut metadata.topics.get_mut("t").unwrap().partitions[0];
        state.leader = 8;
        state.isr = [8].into();
    });
    let topic = lab.broker.cluster_metadata().topics["t"].clone();
    let copies = [5_i64, 0, 1].map(|offset| {
        let mut batch = build_batch(&[NewRecord::default()], ProducerStamp::NONE);
        let prefix = Batch::parse(&batch)
            .unwrap()
            .header
            .at(offset, 1)
            .encoded_prefix();
        batch[..prefix.len()].copy_from_slice(&prefix);
        let partitions = vec![PartitionData {
            topic: topic.id,
            epoch: topic.partitions[0].epoch,
            action: ReplicaAction::Append(batch.into()),
            ..Default::default()
        }];
        let response = ReplicaFetchResponse {
            request: 0,
            partitions,
        };
        lab.broker
            .replicas
            .handle_replica_fetch_response(8, response, lab.now);
        lab.broker.recovery_counters().full_copies
    });
    assert_eq!(copies, [0, 1, 1]);
}

#[test]
fn a_restarted_broker_ignores_the_response_to_a_request_of_its_last_process() {
    let submit = |lab: &mut Harness| {
        let (sender, outcomes) = mpsc::channel();
        let commands = vec![Command::AllocateProducerIds(AllocateProducerIds {})];
        lab.broker
            .submit(commands, lab.now, move |it| sender.send(it).unwrap());
        let Message::Request(request) = lab.broker.take_messages().remove(0).1.message else {
            panic!("it sends the request");
        };
        (request.number, outcomes)
    };
    let mut lab = Harness::new();
    let (old, _) = submit(&mut lab);
    let mut lab = lab.restart();
    let (new, outcomes) = submit(&mut lab);
    for (sequence, number, is_accepted) in [(1, old, false), (2, new, true)] {
        let envelope = Envelope {
            number: sequence,
            message: Message::Response(ControllerResponse {
                number,
                outcomes: vec![Outcome::default()],
            }),
            ..Default::default()
        };
        lab.broker.handle_message(envelope, lab.now);
        assert_eq!(outcomes.try_recv().is_ok(), is_accepted);
    }
}

#[test]
fn the_logs_of_a_large_topic_are_deleted_over_several_ticks() {
    let mut lab = Harness::with_many_partitions();
    let folder = crate::log_dirs::topic_dir(lab.broker.cluster_metadata().topics["t"].id);
    lab.publish(|metadata| metadata.topics.clear());
    assert_eq!(lab.disk.list(&folder).unwrap().len(), 18);
    assert_eq!(lab.broker.tick(lab.now), lab.broker.lifecycle().deadline());
    assert_eq!(lab.disk.list(Path::new("topics")).unwrap(), [""; 0]);
}

#[test]
fn retention_changes_only_a_few_logs_per_tick() {
    let mut lab = Harness::with_policy(edited(Harness::settings().topic, |it| {
        it.retention.age = Some(1000)
    }));
    lab.succeed(&create_partitions("t", 40));
    (0..3).for_each(|_| lab.advance(1));
    for index in 0..40 {
        lab.succeed(&edited(produce("a", ProducerStamp::NONE), |it| {
            it.topics[0].partitions[0].index = index
        }));
    }
    let emptied = [crate::RETENTION_CHECK_INTERVAL, 0, 0].map(|time| {
        lab.advance(time);
        let logs = lab.broker.partitions().values().flat_map(|it| it.log());
        logs.filter(|log| log.bytes() == 0).count()
    });
    assert_eq!(emptied, [16, 32, 40]);
}

#[test]
fn a_sole_corrupt_log_is_truncated_on_request_and_continues_in_a_new_epoch() {
    let (mut lab, client, _) = scrub::with_segments();
    assert_eq!(lab.request_salvage(), Err(ErrorCode::INVALID_REQUEST));
    let damaged = lab.segments()[3].clone();
    let base = damaged.file_stem().unwrap().to_str().unwrap();
    let end = base.parse::<Offset>().unwrap() + 1;
    assert!(lab.disk.flip(&damaged, 700, 5));
    assert_eq!(lab.fetch(client, end).error, ErrorCode::KAFKA_STORAGE_ERROR);
    let epoch = |lab: &Harness| lab.broker.cluster_metadata().topics["t"].partitions[0].epoch;
    let old_epoch = epoch(&lab);

    assert_eq!(lab.salvage(), end);
    assert!(epoch(&lab) > old_epoch);
    let appended = lab.succeed(&produce("new", ProducerStamp::NONE));
    assert_eq!(outcome(&appended).1, end);
    let mut lab = lab.restart();
    lab.broker.audit();
    let client = lab.broker.connect();
    let records = lab.fetch(client, end - 1).records.unwrap();
    assert_eq!(values(&records), [format!("{:500}", end - 1), "new".into()]);
}

#[test]
fn a_transaction_that_loses_its_marker_to_the_truncation_is_aborted() {
    let mut lab = Harness::with_policy(Harness::settings().topic);
    let mut producer = lab.init("p");
    for text in ["kept", "aborted"] {
        lab.write(&mut producer, text);
        assert_eq!(lab.end(&mut producer, true), ErrorCode::NONE);
    }
    let topic = lab.broker.cluster_metadata().topics["t"].id;
    let dir = crate::log_dirs::log_dir(PartitionId { topic, index: 0 });
    let segment = dir.join(format!("{:020}.log", 0));
    assert!(
        lab.disk
            .flip(&segment, lab.disk.size(&segment).unwrap() - 2, 1)
    );
    let mut lab = lab.restart();
    assert_eq!(lab.salvage(), 4);
    lab.succeed(&produce("new", ProducerStamp::NONE));
    assert_eq!(lab.committed(), ["kept", "new"]);
}

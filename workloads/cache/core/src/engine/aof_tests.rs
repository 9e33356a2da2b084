//! Tests that a snapshot and the log after it restore an engine.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quorate_store::{LogError, MemFs};

use super::large_collection_tests::{GENERIC, WRITES, contents, draw};
use super::tests::Client;
use crate::aof::{AppendFsync, Checkpoint, DiskState, LogFile, LogFileOptions};
use crate::{Settings, SlotFilter, SlotFilterError, slot};

#[derive(Default)]
struct Volume {
    disk: Arc<MemFs>,
    snapshot: Vec<u8>,
    checkpoint: Checkpoint,
}

struct Member {
    client: Client,
    file: LogFile,
}

impl Volume {
    fn start(&self, fsync: AppendFsync) -> Result<Member, LogError> {
        let mut client = Client::new(Settings {
            piece_bytes: 2,
            node_sizes: crate::NodeSizes::SMALL,
            ..Settings::default()
        });
        let options = LogFileOptions {
            disk: self.disk.clone(),
            dir: "log".into(),
            fsync,
            segment_bytes: 1024,
        };
        // Whatever has a TTL has expired by then.
        let now = client.now + (1 << 32);
        client.engine.load(&self.snapshot, now).unwrap();
        let file = LogFile::open(options, self.checkpoint, |frames| {
            assert_eq!(client.engine.load(frames, now), Ok(frames.len()));
            Ok(())
        })?;
        client.engine.start_log(file.end());
        Ok(Member { client, file })
    }

    fn save(&mut self, member: &mut Member, mut write: impl FnMut(&mut Member)) {
        let mut snapshot = member.client.engine.begin_save();
        self.snapshot.clear();
        loop {
            write(member);
            let (frames, has_more) = member.client.engine.save_next(&mut snapshot, 1);
            self.snapshot.extend(frames);
            if !has_more {
                break;
            }
        }
        member.client.engine.end_save();
        self.checkpoint = member.client.engine.log_mut().unwrap().checkpoint();
        member.file.compact(self.checkpoint).unwrap();
    }
}

impl Member {
    fn execute(&mut self, request: &str) {
        self.client.request(request);
        self.client.engine.journal().clear();
    }

    fn commit(&mut self, millis: u64) {
        let batches = self.client.engine.log_mut().unwrap().take();
        self.file
            .append(&batches, Duration::from_millis(millis))
            .unwrap();
    }
}

#[test]
fn committed_writes_of_every_type_survive_compactions_and_power_losses() {
    for seed in 0..30 {
        let mut random = Rng::with_seed(seed);
        let writes = WRITES[seed as usize % WRITES.len()];
        let mut write = |member: &mut Member| {
            member.client.session.database = 7 * random.u8(..2);
            let templates = [writes, writes, writes, GENERIC, "move K 0,move K 7"];
            member.execute(&draw(random.choice(templates).unwrap(), &mut random));
            if random.bool() {
                member.commit(0);
            }
        };
        let mut volume = Volume::default();
        let mut member = volume.start(AppendFsync::Always).unwrap();
        for round in 0..3 {
            (0..60).for_each(|_| write(&mut member));
            volume.save(&mut member, &mut write);
            // Otherwise the snapshot may be ahead of the log.
            if round != 1 {
                (0..30).for_each(|_| write(&mut member));
                member.commit(0);
            }
            volume.disk.crash(&mut Rng::with_seed(seed));
            let mut old =
                std::mem::replace(&mut member, volume.start(AppendFsync::Always).unwrap());
            for database in [0, 7] {
                old.client.session.database = database;
                member.client.session.database = database;
                assert_eq!(
                    contents(&mut member.client),
                    contents(&mut old.client),
                    "seed {seed}"
                );
            }
        }
    }
}

#[test]
fn with_every_second_a_power_loss_takes_only_the_last_second() {
    let mut losses = 0;
    for seed in 0..20 {
        let volume = Volume::default();
        let mut member = volume.start(AppendFsync::EverySecond).unwrap();
        member.execute("set old 1 px 5");
        member.execute("persist old");
        member.commit(0);
        member.commit(1000);
        member.execute("set new 1");
        member.commit(1001);
        volume.disk.crash(&mut Rng::with_seed(seed));
        let mut client = volume.start(AppendFsync::EverySecond).unwrap().client;
        client.check(&[("ttl old", ":-1")]);
        losses += 2 - client.engine.len(0);
    }
    assert!(losses > 0);
}

#[test]
fn a_log_is_replayed_only_onto_its_own_snapshot() {
    let mut volume = Volume::default();
    let mut member = volume.start(AppendFsync::Always).unwrap();
    for _ in 0..100 {
        member.execute("incr count");
        member.commit(0);
    }
    volume.save(&mut member, |_| {});
    member.execute("incr count");
    member.commit(0);

    volume.checkpoint = Checkpoint::default();
    let error = volume.start(AppendFsync::Always).err().unwrap();
    assert!(error.to_string().contains("are missing"), "{error}");
    volume.checkpoint.generation += 1;
    let mut client = volume.start(AppendFsync::Always).unwrap().client;
    client.check(&[("incrby count 0", ":100")]);
}

#[test]
fn a_full_disk_takes_deletes_and_a_failed_one_only_reads() {
    let mut client = Volume::default().start(AppendFsync::Always).unwrap().client;
    client.request("rpush jobs a b c");
    client.engine.log_mut().unwrap().disk = DiskState::Full;
    assert!(client.request("rpush jobs d").starts_with("-MISCONF"));
    client.check(&[("lrem jobs 1 a", ":1")]);
    client.engine.log_mut().unwrap().disk = DiskState::Failed;
    assert!(client.request("del jobs").starts_with("-MISCONF"));
    client.check(&[("llen jobs", ":2")]);
}

#[test]
fn a_shard_restores_its_own_slots_and_refuses_other_databases() {
    let mut volume = Volume::default();
    let mut member = volume.start(AppendFsync::Always).unwrap();
    member.execute("mset a 1 b 2");
    member.execute("select 3");
    volume.save(&mut member, |member| member.execute("flushdb"));
    let mut filter = SlotFilter::new([slot::of(b"b")].into_iter().collect());
    let mut target = Client::new(Settings::default());
    for bytes in volume.snapshot.chunks(3) {
        target.engine.load(&filter.push(bytes).unwrap(), 0).unwrap();
    }
    target.check(&[("exists a", ":0"), ("exists b", ":1")]);
    volume.save(&mut member, |member| member.execute("set a 1"));
    assert_eq!(
        filter.push(&volume.snapshot),
        Err(SlotFilterError::Database(3))
    );
}

#[test]
fn a_part_of_a_backup_replaces_only_its_own_slots_on_a_standalone_member() {
    let mut target = Client::new(Settings::default());
    target.request("mset a 1 b 2");
    let others = (0..slot::SLOTS).filter(|it| *it != slot::of(b"a"));
    let part = SlotFilter::new(others.collect()).push(&[]).unwrap();
    target.engine.load(&part, 0).unwrap();
    target.check(&[("exists a", ":1"), ("exists b", ":0")]);
}

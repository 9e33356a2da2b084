//! Corrupts one store after the replicas have converged. The member restarts without its latest
//! writes or with an empty store, and is at first cut off. It must serve no outdated value, and
//! must have all its updates again when it reports the end of the repair.

use quorate_geo_store_core::api::{
    Command, Error, Outcome, ReadLevel, Request, Response, WriteLevel,
};
use quorate_geo_store_core::node::Input;

use super::keys;
use super::machine::Disk;
use super::oracle::read;
use super::state::{Repair, World};
use crate::queue::ms;

impl World {
    /// In one seed in eight, picks a member whose WAL will be truncated to its current end.
    pub(super) fn plan_corruption(&mut self) {
        let at = self.rng.usize(..self.nodes.len());
        self.kind.corruption =
            (self.rng.u8(..8) == 0).then(|| (at, self.kind.machines[at].disk.backup()));
    }

    /// Returns whether a repair has begun. `replicas` lists the nodes of each partition.
    pub(super) fn corrupt_store(&mut self, replicas: &[Vec<usize>]) -> bool {
        let Some((at, mut disk)) = self.kind.corruption.take() else {
            return false;
        };
        // The server does not repair an only copy, and an earlier store could revive lost updates.
        if !replicas.iter().any(|nodes| nodes.contains(&at))
            || replicas.iter().any(|nodes| nodes.len() == 1)
            || self.kind.updates.iter().any(|it| it.has_losses)
        {
            return false;
        }
        let values = Vec::from_iter((0..self.kind.keys.len()).map(|key| {
            let partition = self.kind.final_partition(&self.read_command(key));
            let name = self.kind.keys[key].name.clone();
            let source = replicas[partition].first();
            let item = source.and_then(|at| read(self.replica(*at), name, 0));
            self.kind.keys[key].tags(item.as_ref())
        }));
        if self.rng.u8(..3) == 0 {
            disk = Disk::new(replicas.len());
            self.counters.add("quarantined stores repaired");
        } else {
            self.counters.add("truncated stores repaired");
        }
        self.kill(at);
        self.log(&[20, at as u64], || {
            format!(
                "the store of n-{at} is corrupt, and keeps {:?}",
                disk.versions
            )
        });
        self.kind.repair = Some(Repair {
            at,
            isolated_until: self.now() + self.rng.u64(..ms(4000)),
            versions: std::mem::replace(&mut self.kind.machines[at].disk, disk).versions,
            values,
            reads: Default::default(),
            is_done: false,
        });
        self.network.split(&[at].into(), true);
        self.start_after(0, at);
        self.phase_since = self.now();
        true
    }

    /// Reads from the damaged member, and sometimes crashes it. Describes an unfinished repair.
    pub(super) fn step_repair(&mut self) -> Option<String> {
        let at = self.kind.repair.as_ref().filter(|it| !it.is_done)?.at;
        self.commit(at);
        let (now, status, id) = (self.now(), self.status(at), self.kind.next_number());
        let repair = self.kind.repair.as_mut()?;
        repair.is_done = status.is_some_and(|it| it.loading_partitions == 0);
        if repair.is_done {
            assert!(
                now > repair.isolated_until,
                "repair: n-{at} finishes without another replica"
            );
            for (new, old) in self.kind.machines[at]
                .disk
                .versions
                .iter()
                .zip(&repair.versions)
            {
                assert!(
                    new.dominates(old),
                    "repair: n-{at} finishes with {new:?}, but had {old:?}"
                );
            }
        } else if now >= repair.isolated_until {
            self.network.restore_links();
        }
        if !repair.is_done && self.rng.u8(..100) == 0 {
            self.counters.add("crashes during a repair");
            self.kill(at);
            self.start_after(0, at);
        } else {
            let key = self.rng.usize(..repair.values.len());
            repair.reads.insert(id, key);
            let request = Request {
                command: self.read_command(key),
                write: WriteLevel::One,
                read: ReadLevel::One,
                session: None,
                reply_room: None,
            };
            self.step(at, Input::Request(id, request));
        }
        Some(format!("n-{at} does not repair its store"))
    }

    pub(super) fn check_repair_read(&mut self, id: u64, result: Result<Response, Error>) {
        let repair = self.kind.repair.as_mut().expect("a repair has begun");
        let key = repair.reads.remove(&id).expect("the read is pending");
        match result.map(|mut it| it.outcomes.pop()) {
            Ok(Some(Outcome::Value(item))) => assert_eq!(
                self.kind.keys[key].tags(item.as_ref()),
                repair.values[key],
                "repair: request {id} reads an outdated value of key {key}"
            ),
            Err(Error::Loading) => self.counters.add("reads refused during a repair"),
            Err(Error::Timeout(_) | Error::Unavailable(_)) => {}
            other => panic!("repair: request {id} returns {other:?}"),
        }
    }

    fn read_command(&self, key: usize) -> Command {
        Command::Key {
            key: self.kind.keys[key].name.clone(),
            steps: vec![keys::get()],
        }
    }
}

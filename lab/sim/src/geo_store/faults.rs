//! The faults that the GeoStore adds to those of the harness: of regions, disks, clocks and the spec.

use quorate_geo_store_core::node::Input;

use super::machine::{CrashPoint, Disk};
use super::parameters::Parameters;
use super::state::{Event, GeoStore, World};
use crate::harness::{Nemesis, Phase};
use crate::queue::ms;

const HOUR_MS: i64 = 3_600_000;

/// The faults of a seed.
pub fn nemesis(parameters: &Parameters) -> Nemesis<GeoStore> {
    Nemesis {
        faults: vec![
            (2, parameters.crashes, World::crash),
            (3, parameters.crashes, World::crash_in_commit),
            (1, parameters.crashes, World::drain),
            (1, parameters.crashes && parameters.pauses, World::outage),
            (2, parameters.partitions, World::partition),
            (2, parameters.partitions, World::cut_off_region),
            (2, parameters.one_way, World::cut_one_way),
            (2, parameters.one_way, World::delay_one_way),
            (2, parameters.pauses, World::pause),
            (8, parameters.long_pauses, World::pause_under_light_load),
            (2, parameters.skew, World::step_clock),
            (1, parameters.full_disks, World::fill_disk),
            (1, parameters.lost_disks, World::lose_disk),
            (3, parameters.old_disks, World::back_up_or_restore),
            (5, parameters.scaling, World::scale),
            (2, parameters.removals, World::remove_or_add_region),
        ],
        duration: parameters.fault_duration,
        interval: parameters.fault_interval,
        max_downtime: parameters.max_outage,
        max_partition: parameters.max_outage,
        max_pause: parameters.max_outage,
        longest_timeout: parameters.longest_timeout(),
        start: parameters.warm_up + ms(400),
    }
}

impl World {
    fn crash_in_commit(&mut self, at: usize) {
        let points = [
            CrashPoint::BeforeFsync,
            CrashPoint::AfterFsync,
            CrashPoint::AfterWriteBack,
        ];
        self.kind.machines[at].crash_point = self.rng.choice(points);
    }

    /// A planned restart: the member yields to other replicas for a while, and then exits.
    fn drain(&mut self, at: usize) {
        let input = Input::Drain;
        self.after_on(0, at, Event::Input { at, input });
        let delay = self.rng.u64(ms(200)..ms(600));
        self.after_on(delay, at, Event::Exit { at });
    }

    pub(super) fn exit(&mut self, at: usize) {
        self.counters.add("planned restarts");
        self.kill(at);
        if self.phase == Phase::Faults {
            self.restart_later(at);
        } else {
            self.start_after(0, at);
        }
    }

    /// A pause beyond every timeout. Requests and faults become rare, which keeps the run cheap.
    fn pause_under_light_load(&mut self, at: usize) {
        if self.nodes[at].process.is_some() {
            self.long_pause(at);
            self.nemesis.interval = ms(4000);
            self.kind.parameters.think_time = ms(600);
        }
    }

    pub(super) fn cut_off_region(&mut self, at: usize) {
        let region = self.kind.parameters.region_of(at);
        let both_ways = !self.kind.parameters.one_way || self.rng.bool();
        let duration = self.rng.u64(ms(20)..self.nemesis.max_partition);
        self.counters.add("regions cut off");
        self.log(&[5, region as u64], || {
            format!("region {region} is cut off (both ways: {both_ways})")
        });
        self.network
            .split(&self.kind.parameters.nodes_of(region).collect(), both_ways);
        self.restore_links_after(duration);
    }

    /// Sets a wall clock to within a second, or within an hour, of the true time.
    pub(super) fn step_clock(&mut self, at: usize) {
        let max = if self.rng.bool() { 1000 } else { HOUR_MS };
        let offset = self.rng.i64(-max..=max);
        let old = self.kind.machines[at].clock_offset_ms;
        self.set_clock_offset(at, offset);
        self.counters.add_if("clocks stepped back", offset < old);
        self.log(&[6, at as u64], || {
            format!("the clock of n-{at} is off by {offset} ms")
        });
    }

    fn fill_disk(&mut self, at: usize) {
        self.counters.add("full disks");
        self.set_disk_full(at, true);
        let duration = self.rng.u64(..self.nemesis.max_pause);
        self.after(duration, Event::FreeSpace { at });
    }

    pub(super) fn set_disk_full(&mut self, at: usize, is_full: bool) {
        if std::mem::replace(&mut self.kind.machines[at].is_disk_full, is_full) != is_full {
            self.log(&[7, at as u64], || {
                format!("the disk of n-{at} is full: {is_full}")
            });
            let input = Input::DiskFull(is_full);
            self.after_on(0, at, Event::Input { at, input });
        }
    }

    fn lose_disk(&mut self, at: usize) {
        self.counters.add("disks lost");
        self.replace_disk(at, Disk::new(self.kind.updates.len()));
        // Random partitions rarely keep an empty replica from its first copy for long.
        if self.rng.u8(..3) == 0 {
            self.network.split(&[at].into(), true);
            self.restore_links_after(self.nemesis.max_partition);
        }
    }

    fn back_up_or_restore(&mut self, at: usize) {
        let machine = &mut self.kind.machines[at];
        match self
            .rng
            .choice(&machine.backups)
            .filter(|_| self.rng.u8(..3) > 0)
        {
            Some(backup) => {
                self.counters.add("old disks restored");
                machine.may_be_outdated = true;
                let disk = backup.backup();
                self.kind.exempt_expiries();
                self.replace_disk(at, disk);
            }
            None => {
                machine.backups.push(machine.disk.backup());
                self.log(&[8, at as u64], || {
                    format!("the disk of n-{at} is backed up")
                });
            }
        }
    }

    fn replace_disk(&mut self, at: usize, disk: Disk) {
        self.kill(at);
        self.log(&[9, at as u64], || {
            format!("n-{at} gets a disk with {:?}", disk.versions)
        });
        let old = std::mem::replace(&mut self.kind.machines[at].disk, disk);
        for (partition, updates) in self.kind.updates.iter_mut().enumerate() {
            updates.on_lost_disks.join(&old.versions[partition]);
            if !old.has_moved(partition) {
                updates.on_lost_unmoved_disks.join(&old.versions[partition]);
            }
            updates.mark_unconfirmed(at..at + 1);
        }
        let region = self.kind.parameters.region_of(at);
        self.kind.regions[region].quorum_id = self.kind.next_number();
        self.kind.has_replaced_disk = true;
        self.record_losses();
        self.kind.exempt_retries(true);
        self.restart_later(at);
    }

    fn scale(&mut self, at: usize) {
        let (region, max) = (
            self.kind.parameters.region_of(at),
            self.kind.parameters.max_members,
        );
        let desired = &mut self.kind.regions[region].desired;
        if self.rng.u8(..4) == 0 {
            desired.replication_factor = self.rng.u32(1..=max);
        } else if desired.members > 0 {
            desired.members = self.rng.u32(1..=max);
        }
    }

    fn remove_or_add_region(&mut self, at: usize) {
        let region = self.kind.parameters.region_of(at);
        if self.kind.regions[region].desired.members == 0 {
            self.kind.regions[region].desired.members =
                self.rng.u32(1..=self.kind.parameters.max_members);
            return;
        }
        let remains = |other: usize| {
            self.kind.regions[other].desired.members > 0 && self.is_reconciled(other)
        };
        if !(0..self.kind.regions.len()).any(|other| other != region && remains(other)) {
            return;
        }
        self.kind.regions[region].desired.members = 0;
        if self.kind.parameters.lost_disks && self.rng.bool() {
            self.lose_region(region);
        }
    }

    /// Removes a region without a drain. If it returns, its members have empty disks or their old ones.
    fn lose_region(&mut self, region: usize) {
        self.counters.add("regions lost and removed");
        for at in self.kind.parameters.nodes_of(region) {
            self.nodes[at].is_wanted = false;
            let disk = match self.rng.bool() {
                true => self.kind.machines[at].disk.backup(),
                false => Disk::new(self.kind.updates.len()),
            };
            self.replace_disk(at, disk);
        }
        self.publish(region, None);
    }
}

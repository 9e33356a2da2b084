//! Checks after every event that what the cluster has granted still holds. The replicas of running
//! brokers are checked after each of their steps instead: see `replicas`.

use super::state::World;

impl World {
    pub(super) fn check_grants(&mut self) {
        let next_producer = self.kind.metadata.next_producer;
        assert!(
            self.kind.oracle.highest_producer() < Some(next_producer),
            "producers: a granted id is not below {next_producer}, so it could be granted again"
        );
        // A broker that is down can still be elected, for the records on its disk.
        while let Some(at) = self.kind.exited.pop() {
            self.counters.add("disks checked after an exit");
            for id in self.kind.logs.keys() {
                self.check_durability(*id, Some(at));
            }
        }
        for (at, version) in std::mem::take(&mut self.kind.heartbeats) {
            self.check_logins(at, version);
        }
    }
}

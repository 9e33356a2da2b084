//! The consistency levels that span regions. A region counts once a majority of its replicas do.

use quorate_replication::majority;
use quorate_store::Read;

use super::barrier::Scope;
use super::peer::Peer;
use super::pending::{Accepted, Origin, RegionWrite};
use super::state::Node;
use crate::api::{Error, ReadLevel, Request, Response, WriteLevel};
use crate::causal::{Partition, VersionVector};
use crate::partition_set::PartitionSet;
use crate::planted::planted;

impl<S: Read> Node<S> {
    fn regions(&self) -> impl Iterator<Item = &str> {
        self.topology
            .regions
            .iter()
            .filter(|it| it.members > 0)
            .map(|it| it.name.as_str())
    }

    /// How many regions must store a request, if its level spans regions.
    pub(super) fn write_regions(&self, request: &Request) -> Option<usize> {
        match request.write {
            WriteLevel::MajorityRegions if request.is_write() => {
                Some(majority(self.regions().count()))
            }
            WriteLevel::AllRegions if request.is_write() => Some(self.regions().count()),
            _ => None,
        }
    }

    fn read_regions(&self, request: &Request) -> Option<usize> {
        match request.read {
            ReadLevel::MajorityRegions => Some(majority(self.regions().count())),
            ReadLevel::AllRegions => Some(self.regions().count()),
            _ => None,
        }
    }

    /// Whether enough regions count, including this member's. This member's replica always counts.
    fn has_regions(
        &self,
        required: usize,
        partition: Partition,
        counts: &dyn Fn(&Peer) -> bool,
    ) -> bool {
        let has_quorum = |region: &str| {
            let own =
                usize::from(*self.config.me.region == *region && self.owned.contains(partition));
            let replicas = || {
                self.peers.iter().filter(|peer| {
                    peer.is_on_ring && *peer.id.region == *region && peer.replicates(partition)
                })
            };
            own + replicas().filter(|peer| counts(peer)).count()
                >= majority(own + replicas().count())
        };
        has_quorum(&self.config.me.region)
            && self.regions().filter(|it| has_quorum(it)).count() >= required
    }

    /// Returns the request once it may run: its regions are reachable, and those that it reads from
    /// have sent their updates.
    pub(super) fn await_regions(&mut self, accepted: Accepted) -> Option<Accepted> {
        let reads = self.read_regions(&accepted.request);
        let Some(required) = reads.max(self.write_regions(&accepted.request)) else {
            return Some(accepted);
        };
        let (partitions, now) = (self.scope_of(&accepted), self.now.monotonic);
        let is_reachable = partitions
            .iter()
            .all(|it| self.has_regions(required, it, &|peer| peer.is_reachable(now)));
        let is_current = |regions| {
            partitions.iter().all(|partition| {
                // A former replica no longer receives the partition's updates.
                self.owned.contains(partition)
                    && self.has_regions(regions, partition, &|peer| {
                        peer.serves(partition) && peer.has_passed(Scope::Global, accepted.last_id)
                    })
            })
        };
        if is_reachable && reads.is_none_or(is_current) {
            return Some(accepted);
        }
        if (is_reachable || self.is_contacting_peers())
            && now < accepted.at + self.config.request_timeout
        {
            self.want_barriers(Scope::Global, accepted.last_id);
            self.pending.parked.push(accepted);
        } else {
            let error = format!(
                "the request needs {required} regions, and too few respond; retry, or use a lower consistency level"
            );
            self.respond(accepted.origin, Err(Error::Unavailable(error)));
        }
        None
    }

    pub(super) fn start_region_write(
        &mut self,
        origin: Origin,
        response: Response,
        partitions: PartitionSet,
        regions: usize,
        level: WriteLevel,
    ) {
        let write = RegionWrite {
            origin,
            response,
            regions,
            level,
            versions: self.unstable_versions(partitions),
            at: self.now.monotonic,
        };
        self.want_barriers(Scope::Global, self.last_id);
        self.advance_region_write(write);
    }

    fn unstable_versions(&self, partitions: PartitionSet) -> Vec<(Partition, VersionVector)> {
        let unstable = |partition| {
            let dots = self.replica.version(partition).dots();
            (
                partition,
                dots.filter(|dot| !self.state(partition).stable.covers(*dot))
                    .collect(),
            )
        };
        partitions.iter().map(unstable).collect()
    }

    /// Makes the pending writes of sources that have just moved wait for the destinations too. A
    /// replica that has moved a source acknowledges the deltas of its tagged keys without storing them.
    pub(super) fn extend_writes(&mut self, sources: PartitionSet, destinations: PartitionSet) {
        if destinations.is_empty() {
            return;
        }
        let writes = &mut self.pending.writes;
        let writes = writes.extract_if(.., |write| write.partitions.intersects(sources));
        for write in writes.collect::<Vec<_>>() {
            let versions = self.unstable_versions(write.partitions);
            self.pending.region_writes.push(RegionWrite {
                origin: write.origin,
                response: write.response,
                regions: 1,
                level: write.level,
                versions,
                at: write.at,
            });
        }
        let moved = self.unstable_versions(destinations);
        for write in &mut self.pending.region_writes {
            if write.versions.iter().any(|(it, _)| sources.contains(*it)) {
                write.versions.extend_from_slice(&moved);
            }
        }
    }

    /// Answers the writes that are confirmed or have timed out.
    pub(super) fn finish_region_writes(&mut self) {
        for write in std::mem::take(&mut self.pending.region_writes) {
            self.advance_region_write(write);
        }
    }

    pub(super) fn poll_region_writes(&mut self) {
        self.finish_region_writes();
        if !self.pending.region_writes.is_empty() {
            self.want_barriers(Scope::Global, self.last_id);
        }
    }

    fn advance_region_write(&mut self, write: RegionWrite) {
        let regions = if planted!(SkipsOtherRegions) {
            1
        } else {
            write.regions
        };
        let is_confirmed = write.versions.iter().all(|(partition, version)| {
            let confirms = |peer: &Peer| {
                version
                    .dots()
                    .all(|dot| peer.has_confirmed(*partition, dot))
            };
            self.has_regions(regions, *partition, &confirms)
                && (write.level != WriteLevel::All || self.other_replicas(*partition).all(confirms))
        });
        if is_confirmed {
            self.respond(write.origin, Ok(write.response));
        } else if self.now.monotonic >= write.at + self.config.request_timeout {
            let error = format!(
                "fewer than {regions} regions acknowledged in time; the write may still take effect"
            );
            self.respond(write.origin, Err(Error::Timeout(error)));
        } else {
            self.pending.region_writes.push(write);
        }
    }
}

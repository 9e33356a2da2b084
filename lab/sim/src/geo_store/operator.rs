//! A model of the operator: it changes the topology, starts pods, and removes a pod once it has handed off its data.

use quorate_geo_store_core::node::Input;
use quorate_wire::geo_store::{self as wire, Topology};

use super::machine::Disk;
use super::parameters::REGIONS;
use super::state::{Event, GeoStore, Ring, World};
use crate::queue::ms;

impl GeoStore {
    /// A revision of a node's topology file.
    pub(super) fn topology(&self, at: usize, revision: usize) -> Topology {
        let region = |(region, ring): (usize, &Option<Ring>)| {
            let (
                name,
                Ring {
                    members,
                    replication_factor,
                    endpoints,
                },
            ) = (REGIONS[region].to_owned(), (*ring)?);
            let mut listed = wire::Region {
                name,
                members,
                ..Default::default()
            };
            if self.is_remote(at, region) {
                listed.members = endpoints;
                listed.endpoints = (0..endpoints)
                    .map(|ordinal| format!("{ordinal}:1"))
                    .collect();
            } else {
                listed.leaving = endpoints.saturating_sub(members);
                listed.replication_factor = replication_factor;
                listed.address_pattern = Some(format!("{}:1", wire::ORDINAL));
            }
            Some(listed)
        };
        let regions = self.revisions[revision].iter().enumerate();
        Topology {
            regions: regions.filter_map(region).collect(),
            ..Topology::default()
        }
    }

    /// Whether a revision of one node's topology file has the address of another node.
    pub(super) fn has_address(&self, from: usize, revision: usize, to: usize) -> bool {
        let region = self.parameters.region_of(to);
        let ordinal = (to - self.parameters.nodes_of(region).start) as u32;
        self.revisions[revision][region]
            .is_some_and(|ring| ordinal < ring.endpoints || !self.is_remote(from, region))
    }

    pub(super) fn is_remote(&self, at: usize, region: usize) -> bool {
        self.parameters.separate_resources && self.parameters.region_of(at) != region
    }
}

impl World {
    pub(super) fn reconcile(&mut self) {
        for region in 0..self.kind.regions.len() {
            self.reconcile_region(region);
            let has_handed_off = |at: usize| {
                !self.nodes[at].is_wanted
                    || self.status(at).is_some_and(|it| it.handoff_partitions == 0)
            };
            if !self.kind.regions[region].is_settled
                && self.agrees_on_ring(region)
                && self.kind.parameters.nodes_of(region).all(has_handed_off)
            {
                self.kind.regions[region].is_settled = true;
                for updates in &mut self.kind.updates {
                    updates.mark_unconfirmed(self.kind.parameters.nodes_of(region));
                }
            }
        }
        let delay = self.rng.u64(..ms(200));
        self.after(delay, Event::Reconcile);
    }

    /// Whether the ring and the pods of a region are as desired.
    pub(super) fn is_reconciled(&self, region: usize) -> bool {
        let desired = self.desired_ring(region);
        self.pods(region) == desired.members
            && self.kind.ring(region) == (desired.members > 0).then_some(desired)
    }

    fn pods(&self, region: usize) -> u32 {
        let nodes = self.kind.parameters.nodes_of(region);
        nodes.filter(|at| self.nodes[*at].is_wanted).count() as u32
    }

    fn desired_ring(&self, region: usize) -> Ring {
        let desired = self.kind.regions[region].desired;
        let endpoints = desired.members.max(self.pods(region));
        Ring {
            endpoints,
            ..desired
        }
    }

    fn reconcile_region(&mut self, region: usize) {
        if self.is_reconciled(region) {
            return;
        }
        let desired = self.desired_ring(region);
        let Some(ring) = self.kind.ring(region) else {
            self.counters.add("regions added");
            return self.publish(
                region,
                Some(Ring {
                    members: 0,
                    endpoints: 0,
                    ..desired
                }),
            );
        };
        let nodes = self.kind.parameters.nodes_of(region);
        let staying = nodes.start..nodes.start + desired.members as usize;
        // A new pod starts off the ring. The ring grows once it runs.
        for at in staying.clone() {
            if !std::mem::replace(&mut self.nodes[at].is_wanted, true) {
                self.counters.add("members added");
                self.kind.machines[at].revision = self.kind.revisions.len() - 1;
                self.start_after(ms(20), at);
            }
        }
        if ring != desired {
            if staying
                .skip(ring.members as usize)
                .all(|at| self.status(at).is_some())
            {
                self.publish(region, Some(desired));
            }
            return;
        }
        match nodes.rev().find(|at| self.nodes[*at].is_wanted) {
            Some(at) if !staying.contains(&at) => self.remove_if_drained(at, ring),
            Some(_) => {}
            None => {
                self.counters.add("regions drained and removed");
                self.publish(region, None);
            }
        }
    }

    fn remove_if_drained(&mut self, at: usize, ring: Ring) {
        let region = self.kind.parameters.region_of(at);
        // The server publishes its status after a commit.
        let Some(process) = self.nodes[at]
            .process
            .as_ref()
            .filter(|it| !it.is_commit_scheduled)
        else {
            return;
        };
        let has_ring = self.kind.revisions[process.revision][region]
            .is_some_and(|it| it.members == ring.members);
        if !has_ring
            || self
                .status(at)
                .is_none_or(|status| status.handoff_partitions > 0)
        {
            return;
        }
        let versions = &self.kind.machines[at].disk.versions;
        assert!(
            versions.iter().all(|it| it.is_empty()),
            "handoff: n-{at} reports that it is drained, but has {versions:?}"
        );
        self.counters.add("members drained and removed");
        self.nodes[at].is_wanted = false;
        self.kill(at);
        if self.rng.bool() {
            self.kind.machines[at].disk = Disk::new(self.kind.updates.len());
        }
        self.record_losses();
    }

    /// Changes a region in the topology. Each node's file is updated at a different time.
    pub(super) fn publish(&mut self, region: usize, ring: Option<Ring>) {
        let revision = self.kind.revisions.len();
        self.log(&[3, region as u64], || {
            format!("revision {revision}: region {region} is {ring:?}")
        });
        let mut rings = self.kind.revisions[revision - 1].clone();
        rings[region] = ring;
        if ring.is_none_or(|it| it.members == 0) {
            for at in self.kind.parameters.nodes_of(region) {
                self.kind.machines[at].may_be_outdated = true;
            }
            self.kind.exempt_expiries();
        }
        self.kind.exempt_retries(false);
        self.kind.revisions.push(rings);
        self.kind.regions[region].changed_in = revision;
        self.kind.regions[region].is_settled = false;
        self.kind.regions[region].quorum_id = self.kind.next_number();
        for at in 0..self.nodes.len() {
            let delay = self.rng.u64(..self.kind.parameters.max_topology_delay);
            self.after(delay, Event::WriteTopology { at, revision });
        }
    }

    pub(super) fn write_topology(&mut self, at: usize, revision: usize) {
        let file = &mut self.kind.machines[at].revision;
        *file = revision.max(*file);
        self.after_on(0, at, Event::LoadTopology { at });
    }

    pub(super) fn load_topology(&mut self, at: usize) {
        let revision = self.kind.machines[at].revision;
        if let Some(process) = &mut self.nodes[at].process
            && process.revision < revision
        {
            process.revision = revision;
            self.log(&[4, at as u64], || {
                format!("n-{at} loads revision {revision}")
            });
            self.step(at, Input::Topology(self.kind.topology(at, revision)));
        }
    }
}

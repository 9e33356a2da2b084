//! Allocated resources by node and by account. A round keeps several ledgers: for the present, and for points in the future.

use std::collections::BTreeMap;

use quorate_wire::job_queue::MAX_GPUS;

use super::class::{Class, Slot};
use super::node::{Backend, Node, Requirements};
use crate::resources::{Resources, WHOLE_GPU};

/// The number of running ranks by group and node.
type Groups = BTreeMap<String, BTreeMap<usize, u64>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Ledger {
    pub nodes: Vec<NodeUsage>,
    pub accounts: Vec<Resources>,
    affinity: Groups,
    anti_affinity: Groups,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct NodeUsage {
    pub resources: Resources,
    /// Thousandths of each device.
    gpus: [u16; MAX_GPUS],
}

impl Ledger {
    /// A ledger of the same nodes and accounts without any job.
    pub fn emptied(&self) -> Self {
        Self {
            nodes: vec![NodeUsage::default(); self.nodes.len()],
            accounts: vec![Resources::default(); self.accounts.len()],
            ..Self::default()
        }
    }

    pub fn allocate(&mut self, class: &Class, slots: &[Slot]) {
        self.change(class, slots, u64::saturating_add);
    }

    pub fn release(&mut self, class: &Class, slots: &[Slot]) {
        self.change(class, slots, u64::saturating_sub);
    }

    fn change(&mut self, class: &Class, slots: &[Slot], combine: impl Fn(u64, u64) -> u64 + Copy) {
        for account in class.accounts {
            self.accounts[account].merge(&class.total, combine);
        }
        for (rank, slot) in class.each_rank().zip(slots) {
            let node = &mut self.nodes[slot.node];
            node.resources.merge(&rank.resources, combine);
            for device in devices(slot.gpus) {
                node.gpus[device] =
                    combine(node.gpus[device].into(), per_device(&rank.resources).into()) as u16;
            }
            for (groups, group) in [
                (&mut self.affinity, &rank.affinity),
                (&mut self.anti_affinity, &rank.anti_affinity),
            ] {
                let Some(group) = group else { continue };
                let nodes = groups.entry(group.clone()).or_default();
                match combine(nodes.get(&slot.node).copied().unwrap_or(0), 1) {
                    0 => nodes.remove(&slot.node),
                    count => nodes.insert(slot.node, count),
                };
                if nodes.is_empty() {
                    groups.remove(group);
                }
            }
        }
    }

    /// Whether the rank's affinity and anti-affinity allow the node.
    pub fn affinity_allows(&self, rank: &Requirements, node: usize) -> bool {
        let is_on_node = |groups: &Groups, group: &Option<String>| {
            Some(groups.get(group.as_ref()?)?.contains_key(&node))
        };
        is_on_node(&self.affinity, &rank.affinity) != Some(false)
            && is_on_node(&self.anti_affinity, &rank.anti_affinity) != Some(true)
    }
}

fn devices(mask: u16) -> impl Iterator<Item = usize> {
    (0..(u16::BITS - mask.leading_zeros()) as usize).filter(move |device| mask >> device & 1 == 1)
}

/// A request is a fraction of one GPU, or whole GPUs.
fn per_device(request: &Resources) -> u16 {
    request.gpu().min(WHOLE_GPU) as u16
}

/// What is free on one node.
#[derive(Clone, Debug)]
pub(super) struct Free {
    pub resources: Resources,
    /// Thousandths of each device. `None` on Kubernetes, where the kubelet chooses devices.
    gpus: Option<[u16; MAX_GPUS]>,
}

impl Free {
    /// All of a node, as if nothing ran on it.
    pub fn whole(node: &Node) -> Self {
        let device = |at: usize| {
            if (at as u64) < node.capacity.gpu() / WHOLE_GPU {
                WHOLE_GPU as u16
            } else {
                0
            }
        };
        Self {
            resources: node.capacity.clone(),
            gpus: (node.backend == Backend::Worker).then(|| std::array::from_fn(device)),
        }
    }

    /// What is free in all of the ledgers.
    pub fn of(node: &Node, index: usize, ledgers: &[&Ledger]) -> Self {
        let mut used = NodeUsage::default();
        for usage in ledgers.iter().map(|ledger| &ledger.nodes[index]) {
            used.resources.merge(&usage.resources, u64::max);
            used.gpus = std::array::from_fn(|device| used.gpus[device].max(usage.gpus[device]));
        }
        let mut resources = node.available.clone();
        resources.subtract(&used.resources);
        let gpus = Self::whole(node).gpus.map(|gpus| {
            std::array::from_fn(|device| gpus[device].saturating_sub(used.gpus[device]))
        });
        Self { resources, gpus }
    }

    /// How many times the request fits.
    pub fn count(&self, request: &Resources) -> u64 {
        let count = request.count_in(&self.resources);
        let Some(gpus) = self.gpus.filter(|_| request.gpu() > 0) else {
            return count;
        };
        let parts: u64 = gpus
            .iter()
            .map(|free| u64::from(free / per_device(request)))
            .sum();
        count.min(parts / request.gpu().div_ceil(WHOLE_GPU))
    }

    /// How many ranks of one job fit.
    pub fn count_ranks(&self, rank: &Requirements) -> u64 {
        self.count(&rank.resources)
            .min(if rank.anti_affinity.is_some() {
                1
            } else {
                u64::MAX
            })
    }

    /// Takes a request that fits, on the fullest GPUs that hold it, and returns those.
    pub fn take(&mut self, request: &Resources) -> u16 {
        self.resources.subtract(request);
        let Some(gpus) = &mut self.gpus else { return 0 };
        let mut mask = 0;
        for _ in 0..request.gpu().div_ceil(WHOLE_GPU) {
            let fitting = (0..MAX_GPUS).filter(|device| gpus[*device] >= per_device(request));
            if let Some(device) = fitting.min_by_key(|device| gpus[*device]) {
                gpus[device] -= per_device(request);
                mask |= 1 << device;
            }
        }
        mask
    }

    /// Takes a request on the given GPUs. Returns false if it does not fit.
    pub fn take_exactly(&mut self, request: &Resources, mask: u16) -> bool {
        let mut fits = request.count_in(&self.resources) > 0;
        self.resources.subtract(request);
        if let Some(gpus) = &mut self.gpus {
            for device in devices(mask) {
                fits &= gpus[device] >= per_device(request);
                gpus[device] = gpus[device].saturating_sub(per_device(request));
            }
        }
        fits
    }

    /// The free GPU capacity that a job with this request could not use.
    pub fn stranded_gpu(&self, request: &Resources) -> u64 {
        if request.gpu() == 0 || self.count(request) == 0 {
            return self.resources.gpu();
        }
        let too_small = self
            .gpus
            .iter()
            .flatten()
            .filter(|free| **free < per_device(request));
        too_small.map(|free| u64::from(*free)).sum()
    }
}

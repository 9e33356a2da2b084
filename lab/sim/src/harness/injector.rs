//! Applies the chaos lab's [`Fault`] to the simulated processes, links and disks, and measures
//! its effect.

use quorate_lab_plan::{Fault, FaultAction};

use super::world::{Kind, World};
use crate::queue::{Time, micros};

/// A fault with the indexes of its nodes and links.
pub struct ActiveFault {
    pub action: FaultAction,
    pub nodes: Vec<usize>,
    links: Vec<(usize, usize)>,
    /// The reading of [`World::measure`] before the fault.
    baseline: u64,
}

impl<K: Kind> World<K> {
    /// Injects the part of a fault that is the same for every kind. `names` are the nodes' names.
    pub fn inject(&mut self, fault: &Fault, names: &[String]) -> ActiveFault {
        let index = |name: &String| {
            names
                .iter()
                .position(|it| it == name)
                .expect("the node exists")
        };
        let nodes: Vec<usize> = fault.nodes.iter().map(index).collect();
        let links = match &fault.action {
            FaultAction::Partition(links) => links
                .iter()
                .map(|(from, to)| (index(from), index(to)))
                .collect(),
            _ => nodes
                .iter()
                .flat_map(|from| (0..names.len()).map(|to| (*from, to)))
                .collect(),
        };
        let mut active = ActiveFault {
            action: fault.action.clone(),
            nodes,
            links,
            baseline: 0,
        };
        active.baseline = self.measure(&active).0;
        for &(from, to) in &active.links {
            match fault.action {
                FaultAction::Partition(_) => self.network.cut_link(from, to),
                FaultAction::Delay(delay) => self.network.links[from][to].latency += micros(delay),
                _ => {}
            }
        }
        for &at in &active.nodes {
            match fault.action {
                FaultAction::Kill | FaultAction::PowerLoss { .. } => {
                    self.nodes[at].is_held_down = true;
                    self.stop(at, fault.action != FaultAction::Kill);
                }
                FaultAction::Terminate | FaultAction::DiskCorrupt { .. } => {
                    self.nodes[at].is_held_down = true
                }
                FaultAction::DiskError { .. } => {
                    self.nodes[at].disk.keeps_failing = true;
                    self.nodes[at].disk.fail_next_sync(true);
                }
                FaultAction::Pause => self.pause_for(Time::MAX - self.now(), at),
                FaultAction::DiskSlow { delay, .. } => {
                    self.nodes[at].disk.sync_latency += micros(delay)
                }
                _ => {}
            }
        }
        active
    }

    /// What a fault has done so far, if anything.
    pub fn effect_of(&self, fault: &ActiveFault) -> Option<String> {
        let (total, unit) = self.measure(fault);
        (total > fault.baseline).then(|| format!("{unit}: {}", total - fault.baseline))
    }

    /// Ends all injected faults.
    pub fn heal_injected(&mut self) {
        self.network
            .links
            .iter_mut()
            .flatten()
            .for_each(|link| link.latency = 0);
        for node in &mut self.nodes {
            (node.is_held_down, node.disk.sync_latency) = (false, 0);
        }
        self.heal();
    }

    /// The number of messages that the nodes have sent to each other.
    pub fn messages_sent(&self) -> u64 {
        self.network
            .links
            .iter()
            .flatten()
            .map(|link| link.messages)
            .sum()
    }

    /// A count that grows while a fault has an effect, and its unit.
    fn measure(&self, fault: &ActiveFault) -> (u64, &'static str) {
        let nodes = fault.nodes.iter().map(|at| &self.nodes[*at]);
        let messages = fault
            .links
            .iter()
            .map(|(from, to)| self.network.links[*from][*to].messages);
        match fault.action {
            FaultAction::Partition(_) => (messages.sum(), "messages dropped"),
            FaultAction::Delay(_) => (messages.sum(), "messages delayed"),
            FaultAction::Kill | FaultAction::Terminate => (
                nodes.filter(|node| node.process.is_none()).count() as u64,
                "processes ended",
            ),
            FaultAction::PowerLoss { .. } => (
                nodes.map(|node| node.disk.power_losses).sum(),
                "disks that lost power",
            ),
            FaultAction::Pause => (
                nodes.map(|node| node.backlog.len() as u64).sum(),
                "events held back",
            ),
            FaultAction::DiskError { .. } => {
                (nodes.map(|node| node.disk.errors).sum(), "fsyncs failed")
            }
            FaultAction::DiskCorrupt { .. } => (
                nodes.map(|node| node.disk.corruptions).sum(),
                "files damaged",
            ),
            FaultAction::DiskSlow { .. } => {
                (nodes.map(|node| node.disk.syncs).sum(), "fsyncs delayed")
            }
            _ => (
                nodes.map(|node| node.events).sum(),
                "events handled under the fault",
            ),
        }
    }
}

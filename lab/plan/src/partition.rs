//! Partition shapes: which links a partition blocks.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde::Deserialize;

use crate::fault::{Fault, FaultAction, Link};

/// How a partition divides the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// One node reaches no other.
    One,
    /// Two halves. With an odd number of nodes, one of them is a majority.
    Halves,
    /// Two halves, and one node that reaches both.
    Bridge,
    /// Every node reaches a majority, and no two reach the same one.
    MajoritiesRing,
}

/// The blocked direction, as seen from the isolated nodes. Chaos Mesh uses the same names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Direction {
    #[default]
    Both,
    /// What they send to the others.
    To,
    /// What they receive from the others.
    From,
}

impl Shape {
    /// The partition of `nodes`, whose order decides the sides.
    pub(crate) fn fault(self, nodes: &[String]) -> Result<Fault> {
        let (total, half) = (nodes.len(), nodes.len() / 2);
        let minimum = match self {
            Self::One | Self::Halves => 2,
            Self::Bridge => 3,
            Self::MajoritiesRing => 4,
        };
        ensure!(
            total >= minimum,
            "this shape needs at least {minimum} nodes, not {total}"
        );
        match self {
            Self::One => isolate(&nodes[..1], nodes, Direction::Both),
            Self::Halves => isolate(&nodes[..half], nodes, Direction::Both),
            Self::Bridge => isolate(&nodes[half + 1..], &nodes[..half], Direction::Both),
            Self::MajoritiesRing => Ok(Fault::new(FaultAction::Partition(ring(nodes)), nodes)),
        }
    }
}

/// Separates `isolated` from the rest of `all`.
pub(crate) fn isolate(isolated: &[String], all: &[String], direction: Direction) -> Result<Fault> {
    let mut links = BTreeSet::new();
    for inside in isolated {
        for outside in all.iter().filter(|node| !isolated.contains(node)) {
            if direction != Direction::From {
                links.insert((inside.clone(), outside.clone()));
            }
            if direction != Direction::To {
                links.insert((outside.clone(), inside.clone()));
            }
        }
    }
    ensure!(!links.is_empty(), "no node is left on the other side");
    Ok(Fault::new(FaultAction::Partition(links), isolated))
}

/// Each node keeps just enough neighbours on both sides to form a majority with them.
fn ring(nodes: &[String]) -> BTreeSet<Link> {
    let reach = (nodes.len() / 2).div_ceil(2);
    let mut links = BTreeSet::new();
    for (position, from) in nodes.iter().enumerate() {
        for distance in reach + 1..nodes.len() - reach {
            links.insert((
                from.clone(),
                nodes[(position + distance) % nodes.len()].clone(),
            ));
        }
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For each node, the nodes that it can send to, including itself.
    fn views(fault: Result<Fault>, nodes: &[String]) -> Vec<String> {
        let FaultAction::Partition(links) = fault.unwrap().action else {
            panic!("not a partition");
        };
        let view = |from: &String| {
            let reached = nodes
                .iter()
                .filter(|to| !links.contains(&(from.clone(), (*to).clone())));
            reached.cloned().collect()
        };
        nodes.iter().map(view).collect()
    }

    fn nodes(count: usize) -> Vec<String> {
        ('a'..).take(count).map(String::from).collect()
    }

    #[test]
    fn shapes_and_directions_block_the_documented_links() {
        let nodes = nodes(5);
        for (fault, expected) in [
            (Shape::One.fault(&nodes), "a bcde bcde bcde bcde"),
            (Shape::Halves.fault(&nodes), "ab ab cde cde cde"),
            (Shape::Bridge.fault(&nodes), "abc abc abcde cde cde"),
            (Shape::MajoritiesRing.fault(&nodes), "abe abc bcd cde ade"),
            (
                isolate(&nodes[..1], &nodes, Direction::To),
                "a abcde abcde abcde abcde",
            ),
            (
                isolate(&nodes[..1], &nodes, Direction::From),
                "abcde bcde bcde bcde bcde",
            ),
        ] {
            assert_eq!(views(fault, &nodes).join(" "), expected);
        }
    }

    #[test]
    fn every_node_of_a_ring_has_its_own_majority() {
        for count in 4..12 {
            let nodes = nodes(count);
            let views = views(Shape::MajoritiesRing.fault(&nodes), &nodes);
            assert!(
                views
                    .iter()
                    .all(|view| (count / 2 + 1..count).contains(&view.len()))
            );
            assert_eq!(BTreeSet::from_iter(views).len(), count);
        }
    }
}

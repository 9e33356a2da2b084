//! The `nodes` of a nemesis: which nodes a fault hits.

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use serde::Deserialize;
use serde_json::Value;

/// Selects nodes when a fault is injected.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub enum Selector {
    /// This many random nodes.
    Count(usize),
    /// The largest random minority.
    Minority,
    /// The smallest random majority.
    Majority,
    /// Every node.
    All,
    /// The current leader, or a random one of several.
    Leader,
    /// A random node that is not a leader.
    Follower,
    /// Nodes by their position, from 0.
    Indices(Vec<usize>),
    /// Nodes by name.
    Names(Vec<String>),
}

impl TryFrom<Value> for Selector {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let selector = match &value {
            Value::String(word) => match word.as_str() {
                "one" => Some(Self::Count(1)),
                "minority" => Some(Self::Minority),
                "majority" => Some(Self::Majority),
                "all" => Some(Self::All),
                "leader" => Some(Self::Leader),
                "follower" => Some(Self::Follower),
                _ => None,
            },
            Value::Array(items) if !items.is_empty() => Vec::deserialize(&value)
                .map(Self::Indices)
                .or_else(|_| Vec::deserialize(&value).map(Self::Names))
                .ok(),
            _ => usize::deserialize(&value)
                .ok()
                .filter(|count| *count > 0)
                .map(Self::Count),
        };
        selector.ok_or_else(|| {
            format!(
                "{value} selects no nodes; write one, minority, majority, all, leader, follower, \
                 a count, or a list of indices or names"
            )
        })
    }
}

impl Selector {
    /// Whether the selection depends on the current leaders.
    pub fn needs_leader(&self) -> bool {
        matches!(self, Self::Leader | Self::Follower)
    }

    /// Selects at least one of the candidates, and keeps their order.
    pub(crate) fn select(
        &self,
        candidates: &[String],
        leaders: &[String],
        rng: &mut Rng,
    ) -> Result<Vec<String>> {
        let (total, all) = (candidates.len(), candidates.join(", "));
        let mut chosen: Vec<&String> = candidates.iter().collect();
        rng.shuffle(&mut chosen);
        match self {
            Self::Count(count) => {
                ensure!(*count <= total, "cannot select {count} of {total} nodes");
                chosen.truncate(*count);
            }
            Self::Minority => {
                ensure!(total >= 3, "a minority needs at least 3 nodes, not {total}");
                chosen.truncate((total - 1) / 2);
            }
            Self::Majority => chosen.truncate(total / 2 + 1),
            Self::All => {}
            Self::Leader | Self::Follower => {
                ensure!(!leaders.is_empty(), "the target has no leader");
                let wants_leader = *self == Self::Leader;
                chosen.retain(|node| leaders.contains(node) == wants_leader);
                chosen.truncate(1);
                let role = if wants_leader { "leader" } else { "follower" };
                ensure!(!chosen.is_empty(), "there is no {role} among {all}");
            }
            Self::Indices(indices) => {
                let nodes = indices.iter().map(|index| {
                    candidates
                        .get(*index)
                        .with_context(|| format!("there is no node {index} among {all}"))
                });
                chosen = nodes.collect::<Result<_>>()?;
            }
            Self::Names(names) => {
                if let Some(name) = names.iter().find(|name| !candidates.contains(name)) {
                    bail!("there is no node {name} among {all}");
                }
                chosen = names.iter().collect();
            }
        }
        Ok(candidates
            .iter()
            .filter(|node| chosen.contains(node))
            .cloned()
            .collect())
    }
}

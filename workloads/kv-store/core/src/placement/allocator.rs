//! Chooses the members for replicas and leaders. Spreading a range over zones comes first, and equal
//! counts per member second.

use std::collections::BTreeMap;

use super::directory::RangeInfo;
use super::message::{Operation, Target};

/// Number of replicas that a member receives at a time.
const MAX_INCOMING_REPLICAS: usize = 4;

/// The registered members by ID. Any other ID is [`Health::Lost`].
pub(super) type Members = BTreeMap<u64, MemberView>;

/// The controller's view of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemberView {
    /// Equal for the members of one zone.
    pub zone: usize,
    pub health: Health,
    pub is_draining: bool,
}

impl MemberView {
    fn is_eligible(&self) -> bool {
        self.health == Health::Up && !self.is_draining
    }
}

/// From best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    Up,
    /// Keeps its replicas, but gets no new ones and no leadership.
    Degraded,
    /// Unreachable, and expected to return.
    Down,
    /// Its replicas are replaced.
    Lost,
}

/// What a member holds once the operations in progress have finished.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    replicas: usize,
    incoming: usize,
    /// Of cold and of hot ranges. Each class is balanced by itself.
    leaders: [usize; 2],
}

impl Load {
    fn is_saturated(&self) -> bool {
        self.incoming >= MAX_INCOMING_REPLICAS
    }
}

/// The state of one round of planning.
pub(super) struct Allocator<'a> {
    members: &'a Members,
    replication_factor: usize,
    loads: BTreeMap<u64, Load>,
    /// The least loaded members of each zone, which include the best target for any range.
    candidates: Vec<u64>,
    /// The highest replica count among the eligible members of each zone.
    max_replicas: BTreeMap<usize, usize>,
}

impl<'a> Allocator<'a> {
    pub fn new<'r>(
        members: &'a Members,
        replication_factor: usize,
        ranges: impl Iterator<Item = &'r RangeInfo>,
    ) -> Self {
        let mut loads: BTreeMap<_, _> = members.keys().map(|&id| (id, Load::default())).collect();
        for range in ranges {
            for &voter in &range.voters {
                loads.entry(voter).or_default().replicas += 1;
            }
            if let Some(leader) = range.leader {
                loads.entry(leader).or_default().leaders[usize::from(range.usage.is_hot)] += 1;
            }
        }
        let mut allocator = Self {
            members,
            replication_factor,
            loads,
            candidates: Vec::new(),
            max_replicas: BTreeMap::new(),
        };
        allocator.rank_candidates();
        allocator
    }

    /// Counts an operation as finished. Call it at most once per range.
    pub fn record(&mut self, range: &RangeInfo, operation: &Operation) {
        match operation {
            Operation::Move(target) => {
                for &voter in &range.voters {
                    self.load_mut(voter).replicas -= 1;
                }
                for voter in &target.voters {
                    let load = self.load_mut(*voter);
                    load.replicas += 1;
                    load.incoming += usize::from(!range.voters.contains(voter));
                }
                self.rank_candidates();
            }
            Operation::TransferLeader(to) => {
                let class = usize::from(range.usage.is_hot);
                self.load_mut(*to).leaders[class] += 1;
                if let Some(leader) = range.leader {
                    self.load_mut(leader).leaders[class] -= 1;
                }
            }
            Operation::Split(_) | Operation::Merge(()) => {}
        }
    }

    fn load_mut(&mut self, id: u64) -> &mut Load {
        self.loads.entry(id).or_default()
    }

    fn rank_candidates(&mut self) {
        let eligible = self.members.iter().filter(|(_, it)| it.is_eligible());
        let mut ranked = Vec::from_iter(eligible.map(|(&id, member)| {
            let load = self.loads[&id];
            (load.is_saturated(), load.replicas, id, member.zone)
        }));
        ranked.sort_unstable();
        self.candidates.clear();
        let mut zones = BTreeMap::<_, (usize, usize)>::new();
        for (_, replicas, id, zone) in ranked {
            let (count, max) = zones.entry(zone).or_default();
            (*count, *max) = (*count + 1, replicas.max(*max));
            if *count <= self.replication_factor + 1 {
                self.candidates.push(id);
            }
        }
        self.max_replicas = zones
            .into_iter()
            .map(|(zone, (_, max))| (zone, max))
            .collect();
    }

    pub fn health(&self, id: u64) -> Health {
        self.members.get(&id).map_or(Health::Lost, |it| it.health)
    }

    pub fn is_draining(&self, id: u64) -> bool {
        self.members.get(&id).is_some_and(|it| it.is_draining)
    }

    /// Whether a member may get replicas and leadership.
    pub fn is_eligible(&self, id: u64) -> bool {
        self.members.get(&id).is_some_and(MemberView::is_eligible)
    }

    fn is_saturated(&self, id: u64) -> bool {
        self.loads[&id].is_saturated()
    }

    fn must_leave(&self, id: u64) -> bool {
        self.health(id) == Health::Lost || self.is_draining(id)
    }

    pub fn reachable_voters(&self, range: &RangeInfo) -> usize {
        range
            .voters
            .iter()
            .filter(|&&id| self.health(id) < Health::Down)
            .count()
    }

    pub fn has_quorum(&self, range: &RangeInfo) -> bool {
        2 * self.reachable_voters(range) > range.voters.len()
    }

    /// Whether a range has exactly its replicas, all on eligible members.
    pub fn is_healthy(&self, range: &RangeInfo) -> bool {
        range.voters.len() == self.replication_factor
            && range.learners.is_empty()
            && range.voters.iter().all(|&id| self.is_eligible(id))
    }

    /// Number of other voters in the zone of `id`, without the one that leaves.
    fn zone_peers(&self, range: &RangeInfo, id: u64, leaving: Option<u64>) -> usize {
        let zone = |id| self.members.get(&id).map(|it| it.zone);
        let others = range
            .voters
            .iter()
            .filter(|&&it| it != id && Some(it) != leaving);
        others.filter(|&&other| zone(other) == zone(id)).count()
    }

    /// The best member for a new replica. `None` while it is saturated, because a worse zone would
    /// need a second move.
    fn best_target(&self, range: &RangeInfo, leaving: Option<u64>) -> Option<u64> {
        // An existing learner wins a tie, so that its snapshot is not wasted.
        let learners = range.learners.iter().filter(|&&id| self.is_eligible(id));
        let candidates = learners
            .chain(&self.candidates)
            .copied()
            .filter(|id| !range.voters.contains(id));
        let peers = |&id: &u64| self.zone_peers(range, id, leaving);
        let in_new_zone = candidates.clone().find(|id| peers(id) == 0);
        let best = in_new_zone.or_else(|| candidates.min_by_key(peers))?;
        (!self.is_saturated(best)).then_some(best)
    }

    /// The move that restores the replication factor, or vacates a lost or draining member.
    pub fn repair(&self, range: &RangeInfo) -> Option<Operation> {
        if self.is_healthy(range) {
            return None;
        }
        let worst = range.voters.iter().copied().max_by_key(|&id| {
            (
                self.must_leave(id),
                self.health(id),
                self.zone_peers(range, id, None),
                self.loads[&id].replicas,
            )
        })?;
        if range.voters.len() > self.replication_factor {
            return Some(moved(range, None, Some(worst)));
        }
        let leaving = (range.voters.len() == self.replication_factor).then_some(worst);
        if leaving.is_none_or(|id| self.must_leave(id))
            && let Some(target) = self.best_target(range, leaving)
        {
            return Some(moved(range, Some(target), leaving));
        }
        (!range.learners.is_empty()).then(|| moved(range, None, None))
    }

    /// A move that spreads a healthy range over more zones, or evens out two members.
    pub fn balance_replicas(&self, range: &RangeInfo) -> Option<Operation> {
        self.balance_beyond(range, 1)
    }

    /// Like [`Self::balance_replicas`], but two members may differ by `slack` replicas.
    pub fn balance_beyond(&self, range: &RangeInfo, slack: usize) -> Option<Operation> {
        if !self.is_healthy(range) {
            return None;
        }
        let moves = range.voters.iter().filter_map(|&from| {
            let (peers, replicas) = (
                self.zone_peers(range, from, None),
                self.loads[&from].replicas,
            );
            // Any other member could fall below the average, and would have to get a replica back.
            let is_fullest = replicas == self.max_replicas[&self.members[&from].zone];
            if peers == 0 && !is_fullest {
                return None;
            }
            let to = self.best_target(range, Some(from))?;
            let zones = peers.checked_sub(self.zone_peers(range, to, Some(from)))?;
            let excess = replicas.saturating_sub(self.loads[&to].replicas);
            (zones > 0 || (is_fullest && excess > slack)).then_some((zones, excess, from, to))
        });
        moves
            .max()
            .map(|(.., from, to)| moved(range, Some(to), Some(from)))
    }

    /// A transfer that evens out two members.
    pub fn balance_leaders(&self, range: &RangeInfo) -> Option<Operation> {
        let led = |id: u64| self.loads[&id].leaders[usize::from(range.usage.is_hot)];
        let eligible = range
            .voters
            .iter()
            .copied()
            .filter(|&id| self.is_eligible(id));
        let to = eligible.min_by_key(|&id| led(id))?;
        (led(range.leader?) > led(to) + 1).then_some(Operation::TransferLeader(to))
    }

    /// The next move that brings a healthy range to the members of `left`.
    pub fn colocate(&self, range: &RangeInfo, left: &RangeInfo) -> Option<Operation> {
        let &to = left.voters.iter().find(|id| !range.voters.contains(id))?;
        let leaving = range
            .voters
            .iter()
            .copied()
            .filter(|id| !left.voters.contains(id));
        let from = leaving.min_by_key(|&from| self.zone_peers(range, to, Some(from)));
        (!self.is_saturated(to)).then(|| moved(range, Some(to), from))
    }
}

fn moved(range: &RangeInfo, add: Option<u64>, remove: Option<u64>) -> Operation {
    let kept = range
        .voters
        .iter()
        .copied()
        .filter(|&id| Some(id) != remove);
    let mut voters: Vec<_> = kept.chain(add).collect();
    voters.sort_unstable();
    Operation::Move(Target { voters })
}

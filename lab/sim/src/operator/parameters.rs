//! What each seed of the operator simulation draws: its faults, its edits and its timing.

use fastrand::Rng;

use crate::harness::FaultMix;

/// Rates are per 1,000, and times in milliseconds. The default has no faults.
#[derive(Clone, Debug)]
pub(super) struct Parameters {
    /// The weights and the positions of the member model's faults and edits that the seed has.
    pub faults: Vec<(u32, usize)>,
    pub edits: Vec<(u32, usize)>,
    /// Faults per tick.
    pub fault_rate: u32,
    /// How many more faults may follow directly on an action of the operator.
    pub aimed_faults: u32,
    /// How many more risky edits the user makes at once, even after the faults.
    pub aimed_edits: u32,
    /// A replaced pod's last status is shown for its successor for as long as it is recent.
    pub replays_replaced_pods: bool,
    /// Kills of the operator per write.
    pub kill_rate: u32,
    /// Replays per observation, if the member model has them.
    pub replay_rate: u32,
    pub max_edit_interval: i64,
    pub max_start_delay: i64,
    /// The longest time until a kubelet delivers a changed Secret or ConfigMap to a volume.
    pub max_mount_delay: i64,
    /// The longest time between two reconciles of the bound client, and between two of its restarts.
    pub max_client_delay: i64,
    /// Whether a kubelet reports a container's exit before it restarts it.
    pub reports_exits: bool,
    /// The mean number of ticks for which a configuration entry stays uncommitted.
    pub commit_ticks: u32,
    /// The longest requeue delay of an operator that only waits. Reconciles are most of a run's cost.
    pub max_backoff: i64,
}

impl Default for Parameters {
    fn default() -> Self {
        Parameters {
            faults: Vec::new(),
            edits: Vec::new(),
            fault_rate: 0,
            aimed_faults: 0,
            aimed_edits: 0,
            replays_replaced_pods: false,
            kill_rate: 0,
            replay_rate: 0,
            max_edit_interval: 10_000,
            max_start_delay: 1200,
            max_mount_delay: 1000,
            max_client_delay: 1000,
            reports_exits: false,
            commit_ticks: 1,
            max_backoff: 0,
        }
    }
}

impl Parameters {
    pub fn draw<F, E>(faults: &[(u32, F)], edits: &[(u32, E)], rng: &mut Rng) -> Self {
        Parameters {
            faults: subset(faults, rng),
            edits: subset(edits, rng),
            fault_rate: [30, 100, 200][rng.usize(..3)],
            aimed_faults: rng.u32(..4),
            aimed_edits: [0, 2][rng.usize(..2)],
            replays_replaced_pods: rng.u8(..3) == 0,
            kill_rate: [0, 20, 150][rng.usize(..3)],
            replay_rate: [0, 100, 300][rng.usize(..3)],
            max_edit_interval: [3000, 10_000][rng.usize(..2)],
            max_start_delay: [1, 1, 400, 1200, 1200, 5000][rng.usize(..6)],
            max_mount_delay: [1000, 8000, 20_000][rng.usize(..3)],
            max_client_delay: [400, 4000, 15_000][rng.usize(..3)],
            reports_exits: rng.bool(),
            commit_ticks: [1, 1, 3, 8][rng.usize(..4)],
            max_backoff: 6000,
        }
    }
}

/// The weights and the positions of some items, and of at least one.
fn subset<T>(items: &[(u32, T)], rng: &mut Rng) -> Vec<(u32, usize)> {
    let mut all = Vec::from_iter(items.iter().enumerate().map(|(at, item)| (item.0, at)));
    let kept = weighted(rng, &all);
    let mix = FaultMix::draw(rng);
    all.retain(|(_, at)| *at == kept || mix.enables(rng));
    all
}

/// Picks an item with a probability proportional to its weight.
pub(super) fn weighted<T: Copy>(rng: &mut Rng, items: &[(u32, T)]) -> T {
    let mut roll = rng.u32(..items.iter().map(|(weight, _)| weight).sum::<u32>());
    for (weight, item) in items {
        if roll < *weight {
            return *item;
        }
        roll -= weight;
    }
    unreachable!("the random number is below the total weight")
}

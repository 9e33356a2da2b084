//! Draws a seed's limits, fault types and run length. Seeds that differ much reach more states than
//! seeds that each have a little of everything (Groce and others, "Swarm testing", 2012).

use fastrand::Rng;

use crate::queue::Time;

/// Draws a limit from `1..=max`. Each power of two is equally likely, so 1 is common.
pub fn draw_size(rng: &mut Rng, max: usize) -> usize {
    let low = 1 << rng.u32(..=max.ilog2());
    rng.usize(low..=max.min(low + (low - 1)))
}

/// A generator for the situations that few seeds have. It leaves `rng` as it is, so a new situation
/// changes only the seeds that draw it, and most recorded seeds of planted bugs stay valid.
pub fn side_rng(rng: &Rng) -> Rng {
    Rng::with_seed(!rng.get_seed())
}

/// Draws `GroupConfig::max_apply_bytes`, for one seed in four.
pub fn draw_apply_limit(rng: &mut Rng) -> Option<usize> {
    (rng.u8(..4) == 0).then(|| draw_size(rng, 1024))
}

/// Draws how long faults last: about `typical`, and five times as long for one seed in twenty.
pub fn draw_run_length(rng: &mut Rng, typical: Time) -> Time {
    let scale = if rng.u8(..20) == 0 { 5 } else { 1 };
    scale * rng.u64(typical / 2..=typical * 3 / 2)
}

/// The share of the fault types that a seed enables. Most enable few, so that none masks another.
#[derive(Clone, Copy, Debug)]
pub struct FaultMix {
    percent: u8,
}

impl FaultMix {
    /// Enables no fault.
    pub const NONE: Self = Self { percent: 0 };

    pub fn draw(rng: &mut Rng) -> Self {
        let percent = [25, 25, 40, 70][rng.usize(..4)];
        Self { percent }
    }

    /// Draws whether the seed has one more type of fault.
    pub fn enables(self, rng: &mut Rng) -> bool {
        rng.u8(..100) < self.percent
    }
}

/// Draws a Raft member's batch sizes, windows and log limits from the member's own seed.
pub fn draw_raft_limits(config: &mut quorate_multi_raft_core::Config) {
    let rng = &mut Rng::with_seed(!config.seed);
    // With both limits small, a follower could never catch up under load.
    match rng.u8(..3) {
        0 => {
            config.max_append_bytes = draw_size(rng, 1024);
            config.max_inflight_appends = 16;
        }
        1 => config.max_inflight_appends = draw_size(rng, 8),
        _ => {}
    }
    config.max_apply_entries = draw_size(rng, 256);
    config.chunk_window = draw_size(rng, 8);
    config.max_segments = 1 + draw_size(rng, 16);
    config.segment_bytes = 1024 * draw_size(rng, 32) as u64;
    config.compact_after_entries = 4 * draw_size(rng, 16) as u64;
    config.keep_entries = draw_size(rng, 16) as u64 - 1;
    config.chunk_bytes = config.chunk_bytes.min(256 * draw_size(rng, 256));
    config.max_snapshot_sends = draw_size(rng, 4);
}

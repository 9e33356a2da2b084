//! What a seed's simulation is like: each seed turns a random subset of the faults off.

use fastrand::Rng;

use crate::network::Odds;
use crate::queue::{Time, ms};

/// The faults and sizes of one simulation.
#[derive(Clone, Debug)]
pub struct Swarm {
    /// How many brokers there are.
    pub brokers: usize,
    /// How many partitions a topic has.
    pub partitions: i32,
    /// With fewer in sync nothing is acknowledged.
    pub least_in_sync: i32,
    /// The size of a segment.
    pub segment_bytes: u64,
    /// A broker that is silent for so long is fenced.
    pub silence: Time,
    /// How many clients write.
    pub producers: usize,
    /// How many read.
    pub readers: usize,
    /// How long faults last.
    pub faults_for: Time,
    /// The mean time between two faults.
    pub fault_every: Time,
    /// The mean time that a client waits between two requests.
    pub think: Time,
    /// What happens to messages between brokers.
    pub network: Odds,
    /// Links between brokers are cut.
    pub partitioned: bool,
    /// Links are also cut in one direction only.
    pub one_way: bool,
    /// Processes die; their disks keep all that was written.
    pub kills: bool,
    /// Machines lose their power: what was not synced is gone, or there in part.
    pub crashes: bool,
    /// All of them at once.
    pub outages: bool,
    /// Processes are stopped for a while and do not notice.
    pub pauses: bool,
    /// Disks stand still for a while.
    pub slow_disks: bool,
    /// The group's leader changes without need.
    pub leaders: bool,
    /// The group does not say what became of a proposal, and applies it later or never.
    pub doubts: bool,
    /// A broker comes back with an empty disk, while all others are well.
    pub new_disks: bool,
    /// With the power goes the end of a log that was synced.
    pub damaged_ends: bool,
    /// The same where nobody else has it; later somebody puts the file back.
    pub damaged_alone: bool,
    /// Records have keys, and of each only the latest is kept.
    pub compacts: bool,
    /// Leaders die while it is on its way who is in sync.
    pub last_words: bool,
    /// Nobody waits for a disk. Then only one machine ever loses its power, and no word is broken.
    pub is_unflushed: bool,
    /// Each process begins with a clock that is up to an hour ahead or behind.
    pub wrong_clocks: bool,
}

impl Swarm {
    /// How many members the group has: the first brokers.
    pub fn voters(&self) -> usize {
        match self.brokers {
            ..3 => 1,
            3..5 => 3,
            _ => 5,
        }
    }

    /// Draws one.
    pub fn draw(rng: &mut Rng) -> Self {
        let brokers = [1, 2, 3, 3, 3, 4, 5][rng.usize(..7)];
        let new_disks = brokers > 2 && rng.u8(..4) == 0;
        let mut some = || rng.bool();
        let (kills, crashes, leaders) = (some(), some(), some());
        // While a disk is replaced nobody else may be taken for dead, nor be dropped by a word from before.
        let mut more = || !new_disks && some();
        let (partitioned, one_way, pauses) = (more(), more(), more());
        let (slow_disks, doubts, outages) = (more(), more(), more() && more());
        let mut odds = |most: u64| if rng.bool() { rng.u64(1..=most) } else { 0 };
        let network = Odds {
            lose: if new_disks { 0 } else { odds(10) },
            repeat: odds(60),
            delay: if new_disks { 0 } else { odds(30) },
        };
        // Drawn aside: all other seeds stay as they were.
        let aside = rng.clone().u8(..12);
        let damaged_ends = brokers > 2 && !new_disks && aside < 4;
        let compacts = aside.is_multiple_of(4);
        let last_words = brokers > 2 && !new_disks && (5..8).contains(&aside);
        let waits = new_disks || damaged_ends;
        let (partitions, least_in_sync) = (rng.i32(1..=3), rng.i32(1..=2));
        let is_unflushed = brokers > 2 && !new_disks && least_in_sync == 2 && aside >= 10;
        Swarm {
            brokers,
            partitions,
            least_in_sync,
            segment_bytes: rng.u64(200..3000),
            silence: ms(400),
            producers: rng.usize(1..=3),
            readers: rng.usize(1..=2),
            faults_for: ms(rng.u64(1500..5000)) * if waits { 2 } else { 1 },
            fault_every: ms(rng.u64(60..600)) * if waits { 3 } else { 1 },
            think: ms(rng.u64(1..12)),
            network,
            partitioned,
            one_way,
            kills,
            crashes: crashes || is_unflushed,
            outages: outages && !is_unflushed,
            pauses,
            slow_disks,
            leaders,
            doubts,
            new_disks,
            damaged_ends,
            damaged_alone: !new_disks && (8..10).contains(&aside),
            compacts,
            last_words,
            is_unflushed,
            wrong_clocks: rng.clone().bool(),
        }
    }
}

//! The fault type that every injector takes: local, Kubernetes, other systems and the simulator.

use std::collections::BTreeSet;
use std::time::Duration;

/// A directed link between two nodes, by name: sender, then receiver.
pub type Link = (String, String);

/// A fault with resolved targets. It lasts until it is healed, and faults may overlap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// What happens.
    pub action: FaultAction,
    /// The names of the affected nodes. A partition lists its smaller side, for reports only.
    /// Scaling and upgrades list none.
    pub nodes: Vec<String>,
}

/// What a fault does to its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultAction {
    /// SIGKILL. The nodes stay down until the fault is healed.
    Kill,
    /// Like a kill, but with SIGTERM, so that the nodes shut down gracefully.
    Terminate,
    /// SIGSTOP, and SIGCONT when the fault is healed.
    Pause,
    /// Nothing is delivered on these links. Clients still reach every node.
    Partition(BTreeSet<Link>),
    /// What the nodes send to their peers arrives this much later.
    Delay(Duration),
    /// A bit is flipped in some of the messages that the nodes send to their peers.
    CorruptMessages {
        /// The share of messages, from 1 to 100.
        percent: u8,
    },
    /// The wall clock is off by a constant.
    ClockSkew {
        /// Negative for a clock that is behind.
        offset_ms: i64,
    },
    /// The wall clock jumps back and forth between the true time and an offset.
    ClockJump {
        /// Negative for a jump into the past.
        offset_ms: i64,
        /// The time between two jumps.
        period: Duration,
    },
    /// File operations are delayed.
    DiskSlow {
        /// The delay of each operation.
        delay: Duration,
        /// The operations, by their Chaos Mesh names (`write`, `fsync`). Empty means all.
        methods: Vec<String>,
    },
    /// File operations fail.
    DiskError {
        /// The error number, such as 5 for `EIO`.
        errno: i32,
        /// As in [`FaultAction::DiskSlow`].
        methods: Vec<String>,
    },
    /// The volume has no free space, and writes fail with `ENOSPC`.
    DiskFull,
    /// A kill, after which a bit of stored data is flipped. Healing does not repair the data.
    DiskCorrupt {
        /// Chooses the bit.
        seed: u64,
    },
    /// A kill that also loses the writes that were not synced.
    PowerLoss {
        /// With a seed the writes are torn: it chooses the sectors that survive.
        torn: Option<u64>,
    },
    /// The nodes get the CPU time that competing busy threads leave them.
    CpuPressure {
        /// The number of threads for each node.
        workers: u32,
    },
    /// Memory is allocated and kept resident in each node.
    MemoryPressure {
        /// The amount for each node.
        bytes: u64,
    },
    /// Changes the size of the resource as `quorate scale` does. Healing restores the size.
    Scale {
        /// Negative to scale in.
        by: i32,
    },
    /// A rolling upgrade. Healing waits for its end, and does not revert it.
    Upgrade {
        /// The new image. Without one, or if it already runs, the nodes restart on their image.
        image: Option<String>,
    },
}

impl Fault {
    /// A fault on the named nodes.
    pub fn new(action: FaultAction, nodes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let nodes = nodes.into_iter().map(Into::into).collect();
        Self { action, nodes }
    }

    /// The name in plans, histories and messages.
    pub fn name(&self) -> &'static str {
        self.action.name()
    }
}

impl FaultAction {
    /// The name in plans, histories and messages.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Terminate => "terminate",
            Self::Pause => "pause",
            Self::Partition(_) => "partition",
            Self::Delay(_) => "delay",
            Self::CorruptMessages { .. } => "corrupt-messages",
            Self::ClockSkew { .. } => "clock-skew",
            Self::ClockJump { .. } => "clock-jump",
            Self::DiskSlow { .. } => "disk-slow",
            Self::DiskError { .. } => "disk-error",
            Self::DiskFull => "disk-full",
            Self::DiskCorrupt { .. } => "disk-corrupt",
            Self::PowerLoss { .. } => "power-loss",
            Self::CpuPressure { .. } => "cpu-pressure",
            Self::MemoryPressure { .. } => "memory-pressure",
            Self::Scale { .. } => "scale",
            Self::Upgrade { .. } => "upgrade",
        }
    }
}

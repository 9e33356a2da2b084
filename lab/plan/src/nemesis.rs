//! A nemesis: faults that a plan injects together, and their timing.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use serde_json::Value;

use crate::fault::FaultAction;
use crate::parameters::Parameters;
use crate::partition::{Direction, Shape};
use crate::selector::Selector;

const FAULTS: &str = "kill, terminate, pause, partition, delay, corrupt-messages, clock-skew, \
    clock-jump, disk-slow, disk-error, disk-full, disk-corrupt, power-loss, cpu-pressure, \
    memory-pressure, scale, upgrade";
const EIO: i32 = 5;
const MAX_ERRNO: i32 = 133;

/// One entry of a plan's `nemeses`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub struct Nemesis {
    /// One fault, or those of `combine`.
    pub faults: Vec<FaultSpec>,
    /// The time without faults before each turn.
    pub interval: Duration,
    /// How long the faults last.
    pub duration: Duration,
    /// The most turns that it takes.
    pub times: u32,
    /// Whether a turn waits until the target has recovered from the previous one.
    pub await_ready: bool,
}

/// A fault whose nodes are not chosen yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSpec {
    /// What happens. Links and seeds are filled in by [`crate::Step::resolve`].
    pub action: FaultAction,
    /// `None` for a partition by shape, scaling and upgrades.
    pub nodes: Option<Selector>,
    /// Restricts the candidates to the nodes whose name contains this text.
    pub among: Option<String>,
    /// Set for a partition without `nodes`.
    pub shape: Option<Shape>,
    pub(crate) direction: Direction,
}

impl TryFrom<Value> for Nemesis {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        Self::read(value).map_err(|error| format!("{error:#}"))
    }
}

impl Nemesis {
    fn read(value: Value) -> Result<Self> {
        let mut fields = Parameters::new(value)?;
        let faults = if fields.has("combine") {
            combination(fields.take("combine")?.unwrap_or_default())?
        } else {
            vec![FaultSpec::read(&mut fields)?]
        };
        let nemesis = Self {
            faults,
            interval: fields.duration("interval", "3s")?,
            duration: fields.positive_duration("duration", "3s")?,
            times: fields.number("times", u32::MAX, 1..=u32::MAX)?,
            await_ready: fields.take("awaitReady")?.unwrap_or(false),
        };
        fields.finish()?;
        Ok(nemesis)
    }
}

fn combination(entries: Vec<Value>) -> Result<Vec<FaultSpec>> {
    ensure!(!entries.is_empty(), "combine: list at least one fault");
    let read = |entry: Value| -> Result<FaultSpec> {
        let mut fields = Parameters::new(entry)?;
        let fault = FaultSpec::read(&mut fields)?;
        fields.finish()?;
        Ok(fault)
    };
    let entries = entries.into_iter().enumerate();
    entries
        .map(|(index, entry)| read(entry).with_context(|| format!("combine[{index}]")))
        .collect()
}

impl FaultSpec {
    fn read(fields: &mut Parameters) -> Result<Self> {
        let name: String = fields
            .take("fault")?
            .context("missing field `fault` or `combine`")?;
        let mut spec = Self {
            action: action(&name, fields)?,
            nodes: None,
            among: None,
            shape: None,
            direction: Direction::Both,
        };
        if matches!(
            spec.action,
            FaultAction::Scale { .. } | FaultAction::Upgrade { .. }
        ) {
            return Ok(spec);
        }
        spec.nodes = fields.take("nodes")?;
        spec.among = fields.take("among")?;
        if !matches!(spec.action, FaultAction::Partition(_)) {
            spec.nodes.get_or_insert(Selector::Count(1));
        } else if spec.nodes.is_some() {
            ensure!(
                !fields.has("shape"),
                "give either `shape` or the `nodes` to isolate"
            );
            spec.direction = fields.take("direction")?.unwrap_or_default();
        } else {
            ensure!(
                !fields.has("direction"),
                "`direction` needs the `nodes` to isolate"
            );
            spec.shape = fields.take("shape")?.or(Some(Shape::Halves));
        }
        Ok(spec)
    }
}

fn action(name: &str, fields: &mut Parameters) -> Result<FaultAction> {
    Ok(match name {
        "kill" => FaultAction::Kill,
        "terminate" => FaultAction::Terminate,
        "pause" => FaultAction::Pause,
        "partition" => FaultAction::Partition(BTreeSet::new()),
        "delay" => FaultAction::Delay(fields.positive_duration("delay", "100ms")?),
        "corrupt-messages" => FaultAction::CorruptMessages {
            percent: fields.number("percent", 10, 1..=100)?,
        },
        "clock-skew" => FaultAction::ClockSkew {
            offset_ms: fields.offset_ms()?,
        },
        "clock-jump" => FaultAction::ClockJump {
            offset_ms: fields.offset_ms()?,
            period: fields.positive_duration("period", "500ms")?,
        },
        "disk-slow" => FaultAction::DiskSlow {
            delay: fields.positive_duration("delay", "100ms")?,
            methods: fields.take("methods")?.unwrap_or_default(),
        },
        "disk-error" => FaultAction::DiskError {
            errno: fields.number("errno", EIO, 1..=MAX_ERRNO)?,
            methods: fields.take("methods")?.unwrap_or_default(),
        },
        "disk-full" => FaultAction::DiskFull,
        "disk-corrupt" => FaultAction::DiskCorrupt { seed: 0 },
        "power-loss" => FaultAction::PowerLoss {
            torn: fields.take("torn")?.unwrap_or(false).then_some(0),
        },
        "cpu-pressure" => FaultAction::CpuPressure {
            workers: fields.number("workers", 2, 1..=256)?,
        },
        "memory-pressure" => FaultAction::MemoryPressure {
            bytes: fields.bytes("size", "256Mi")?,
        },
        "scale" => {
            let by = fields.number("by", 2, -100..=100)?;
            ensure!(by != 0, "by: must not be 0");
            FaultAction::Scale { by }
        }
        "upgrade" => FaultAction::Upgrade {
            image: fields.take("image")?,
        },
        _ => bail!("unknown fault `{name}`, expected one of {FAULTS}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_can_be_written_by_its_name_alone() {
        for name in FAULTS.split(", ") {
            assert_eq!(
                Nemesis::read(name.into()).unwrap().faults[0].action.name(),
                name
            );
        }
    }
}

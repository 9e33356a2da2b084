//! The settings that only concern AWS's billing. They are stored and reported, and limit nothing.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::error::{INVALID, Result, require};
use crate::params::Params;

const MAX_UNITS: [&str; 2] = ["MaxReadRequestUnits", "MaxWriteRequestUnits"];
const WARM_UNITS: [&str; 2] = ["ReadUnitsPerSecond", "WriteUnitsPerSecond"];
/// The warm throughput of a new on-demand table on AWS.
const DEFAULT_WARM: Throughput = Throughput {
    read: 12_000,
    write: 4_000,
};
/// Removes a maximum.
const UNLIMITED: i64 = -1;

/// Provisioned capacity units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Throughput {
    pub read: u32,
    pub write: u32,
}

/// `OnDemandThroughput` and `WarmThroughput` of a table or a global index: reads, then writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scaling {
    max: [Option<i64>; 2],
    warm: [Option<i64>; 2],
}

impl Throughput {
    pub fn parse(params: &mut Params) -> Result<Option<Self>> {
        let Some(mut given) = params.object("ProvisionedThroughput")? else {
            return Ok(None);
        };
        let read: u32 = given.required("ReadCapacityUnits", Params::optional)?;
        let write: u32 = given.required("WriteCapacityUnits", Params::optional)?;
        given.finish()?;
        // Zeros are how `DescribeTable` reports `PAY_PER_REQUEST`, and tools send them back.
        require!(
            (read == 0) == (write == 0),
            "{INVALID} ReadCapacityUnits and WriteCapacityUnits must be at least 1"
        );
        Ok((read > 0).then_some(Self { read, write }))
    }
}

impl Scaling {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub fn update(&mut self, params: &mut Params) -> Result<()> {
        for (member, names, stored) in [
            ("OnDemandThroughput", MAX_UNITS, &mut self.max),
            ("WarmThroughput", WARM_UNITS, &mut self.warm),
        ] {
            let Some(mut given) = params.object(member)? else {
                continue;
            };
            for (name, stored) in names.into_iter().zip(stored) {
                if let Some(units) = given.optional::<i64>(name)? {
                    require!(
                        units >= 1 || (units == UNLIMITED && names == MAX_UNITS),
                        "{INVALID} Requested {name} for {member} is outside of valid range"
                    );
                    *stored = Some(units);
                }
            }
            given.finish()?;
        }
        Ok(())
    }

    /// Adds all three kinds of throughput to a description.
    pub fn describe(&self, provisioned: Option<Throughput>, description: &mut Json) {
        let Throughput { read, write } = provisioned.unwrap_or_default();
        description["ProvisionedThroughput"] = json!({
            "ReadCapacityUnits": read,
            "WriteCapacityUnits": write,
            "NumberOfDecreasesToday": 0,
        });
        let Throughput { read, write } = provisioned.unwrap_or(DEFAULT_WARM);
        // Terraform waits for this status after it creates a table.
        description["WarmThroughput"] = json!({
            WARM_UNITS[0]: self.warm[0].unwrap_or(read.into()),
            WARM_UNITS[1]: self.warm[1].unwrap_or(write.into()),
            "Status": "ACTIVE",
        });
        if self.max.iter().flatten().any(|units| *units != UNLIMITED) {
            let members = MAX_UNITS.into_iter().zip(self.max);
            description["OnDemandThroughput"] =
                members.filter(|(_, units)| units.is_some()).collect();
        }
    }
}

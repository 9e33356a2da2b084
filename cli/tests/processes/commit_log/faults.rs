//! Three brokers under the faults that are no kill.

use anyhow::{Context, Result, ensure};
use quorate_world::commit_log::TOPIC;
use quorate_world::{Crash, Expect, Forgetful, Load};

use super::{DEADLINE, KIND, Log, READ, numbers};
use crate::turn::turn;

const CAPACITY_BYTES: u64 = 4 << 30;

impl Log {
    /// Under load, of which a group has read some.
    fn loaded(&self) -> Result<(Load, String)> {
        let (load, addresses) = (self.load()?, self.addresses()?);
        ensure!(self.read_on(&addresses)? == numbers(0..READ));
        Ok((load, addresses))
    }

    fn wait_well(&self, addresses: &str) -> Result<()> {
        self.wait_in_sync(addresses)?;
        self.up.wait_ready(KIND, "demo", DEADLINE)
    }
}

#[test]
#[ignore = "it takes a minute: make soak PART=processes"]
fn records_outlive_full_disks_and_the_loss_of_all_power() -> Result<()> {
    let _turn = turn();
    let folder = tempfile::tempdir()?;
    let disk = Forgetful::mount(&folder.path().join("state/volumes"), CAPACITY_BYTES)?;
    let log = Log::of_several(folder)?;
    let (load, addresses) = log.loaded()?;
    for crash in [Crash::Lose, Crash::Tear(7), Crash::Tear(8)] {
        load.window(&format!("power lost ({crash:?})"), Expect::Outage, || {
            let lost = log.up.lose_power(&disk, crash, DEADLINE)?;
            println!("commit log: {lost} bytes had not been synced");
            log.wait_well(&addresses)
        })?;
    }
    let kcat = format!("kcat -b {addresses} -p 0");
    let write = format!("seq 9999 | {kcat} -P -t other -X retries=0");
    log.paste(&[&write])?;
    load.window("no space on any disk", Expect::Outage, || {
        disk.set_capacity(0);
        let refused = log.paste(&[&write]).err().context("records are taken")?;
        ensure!(refused.to_string().contains("Broker: "), "{refused}");
        let read = log.paste(&[&format!("{kcat} -C -t {TOPIC} -c 9 -q")])?;
        ensure!(read == numbers(0..9), "{read:?}");
        disk.set_capacity(CAPACITY_BYTES);
        log.wait_well(&addresses)
    })?;
    log.judge(load)
}

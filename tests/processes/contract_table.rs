//! Runs the contract table under `quorate up`.

use anyhow::Result;

use crate::contract::table::{Cell, run_all, sample, selected};
use crate::contract::{Host, HostType};
use crate::local_host::LocalHost;

#[test]
fn a_sample_of_the_contract_holds() -> Result<()> {
    run_all(&sample(HostType::Processes), run)
}

#[test]
#[ignore = "make soak PART=contract"]
fn the_contract_holds() -> Result<()> {
    run_all(&selected(HostType::Processes)?, run)
}

fn run(cell: Cell) -> Result<()> {
    let local = LocalHost::start(cell.kind.name)?;
    let mut host = Host::local(local.up, &local.folder.path().join("state"))?;
    cell.run(&mut host)
}

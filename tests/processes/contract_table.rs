//! Runs the contract table under `quorate up`, and compares it with the registry and the manual.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use quorate_plan::kinds;

use crate::contract::kinds::KINDS;
use crate::contract::rows::{ROWS, memory};
use crate::contract::table::{Cell, run_all, sample, selected};
use crate::contract::{Host, HostType};
use crate::local_host::LocalHost;

#[test]
fn the_sample_holds() -> Result<()> {
    run_all(&sample(HostType::Processes), run)
}

#[test]
#[ignore = "make soak PART=contract/processes"]
fn the_contract_holds() -> Result<()> {
    run_all(&selected(HostType::Processes)?, run)
}

#[test]
#[ignore = "make soak PART=contract/memory"]
fn no_load_passes_the_advised_memory_limit() -> Result<()> {
    let mut cells = selected(HostType::Processes)?;
    cells.retain(|cell| cell.row.name == memory::ROW.name);
    ensure!(!cells.is_empty(), "no cell of the row is selected");
    run_all(&cells, |cell| {
        // A cgroup can be removed only after its member has ended.
        let mut cgroups = Vec::new();
        with_host(cell, |host| {
            memory::run_in_cgroups(host, cell.kind, &mut cgroups)
        })
    })
}

fn run(cell: Cell) -> Result<()> {
    with_host(cell, |host| cell.run(host))
}

fn with_host(cell: Cell, test: impl FnOnce(&mut Host) -> Result<()>) -> Result<()> {
    let local = LocalHost::start_secure(cell.kind.name)?;
    let mut host = Host::local(local.up, &local.folder.path().join("state"))?;
    test(&mut host)
}

fn manual() -> String {
    std::fs::read_to_string("../docs/operate/contract.md").unwrap()
}

#[test]
fn the_table_and_its_sample_have_every_kind() {
    let registry = BTreeSet::from_iter(kinds().iter().map(|it| it.names().kind.as_str()));
    assert_eq!(
        BTreeSet::from_iter(KINDS.iter().map(|it| it.name)),
        registry
    );
    let cells = [HostType::Processes, HostType::Kubernetes]
        .map(sample)
        .concat();
    assert_eq!(
        BTreeSet::from_iter(cells.iter().map(|it| it.kind.name)),
        registry
    );
    let named: usize = ROWS.iter().map(|row| row.sample.len()).sum();
    assert_eq!(
        cells.len(),
        named,
        "a sample names an unknown or exempt kind"
    );
    for (kind, reason) in ROWS.iter().flat_map(|row| row.exempt) {
        assert!(registry.contains(kind) && !reason.is_empty(), "{kind}");
    }
}

#[test]
fn each_situation_of_the_manual_has_rows_and_a_sample() {
    let manual = manual();
    let (situations, _) = manual.split_once("\n## ").unwrap();
    let mut listed = BTreeSet::new();
    for line in situations.lines().filter(|it| it.starts_with('|')).skip(2) {
        let tests = line.rsplit('|').nth(1).unwrap().split(',');
        let names = Vec::from_iter(tests.map(|it| it.trim().trim_matches('`')));
        let is_sampled = ROWS
            .iter()
            .any(|it| names.contains(&it.name) && !it.sample.is_empty());
        // tests/kubernetes/drain.rs checks that one in CI.
        assert!(
            is_sampled || names.contains(&"drain"),
            "CI runs none of {names:?}"
        );
        listed.extend(names);
    }
    assert_eq!(listed, BTreeSet::from_iter(ROWS.iter().map(|it| it.name)));
}

#[test]
fn the_manual_lists_the_hosts_and_exceptions() {
    let mut table = "| Test | Runs on | Does not apply to |\n|---|---|---|\n".to_owned();
    for row in ROWS {
        let hosts = match row.hosts {
            [HostType::Processes] => "processes",
            [HostType::Kubernetes] => "Kubernetes",
            _ => "both",
        };
        let exempt = row
            .exempt
            .iter()
            .map(|(kind, why)| format!("{kind}: {why}"));
        table += &format!(
            "| `{}` | {hosts} | {} |\n",
            row.name,
            Vec::from_iter(exempt).join("; ")
        );
    }
    assert!(
        manual().contains(&format!("{table}\n")),
        "docs/operate/contract.md must have:\n{table}"
    );
}

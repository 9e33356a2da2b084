//! Selects and runs the cells of the table.

use std::time::Instant;

use anyhow::{Result, ensure};

use super::kinds::KINDS;
use super::rows::ROWS;
use super::{Host, Kind};

/// Selects cells by a comma-separated list of `ROW`, `KIND` or `ROW/KIND`.
const FILTER: &str = "QUORATE_CELLS";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostType {
    Processes,
    Kubernetes,
}

pub struct Row {
    /// The name in [`FILTER`], in the manual and in namespaces, such as `lost-volume`.
    pub name: &'static str,
    pub hosts: &'static [HostType],
    /// The kinds that CI runs, on the first of `hosts`.
    pub sample: &'static [&'static str],
    /// The kinds that the row does not apply to, each with the reason that the manual gives.
    pub exempt: &'static [(&'static str, &'static str)],
    /// Runs one cell on an empty host.
    pub run: fn(&mut Host, &'static Kind) -> Result<()>,
}

#[derive(Clone, Copy)]
pub struct Cell {
    pub row: &'static Row,
    pub kind: &'static Kind,
}

impl Cell {
    pub fn name(self) -> String {
        format!("{}/{}", self.row.name, self.kind.name)
    }

    fn matches(self, pattern: &str) -> bool {
        let names = [self.row.name, self.kind.name, &self.name()];
        names.iter().any(|it| it.eq_ignore_ascii_case(pattern))
    }

    pub fn run(self, host: &mut Host) -> Result<()> {
        (self.row.run)(host, self.kind).inspect_err(|_| host.print_diagnostics())
    }
}

fn cells(host: HostType) -> impl Iterator<Item = Cell> {
    ROWS.iter()
        .filter(move |row| row.hosts.contains(&host))
        .flat_map(|row| KINDS.iter().map(move |kind| Cell { row, kind }))
        .filter(|it| it.row.exempt.iter().all(|(kind, _)| *kind != it.kind.name))
}

pub fn sample(host: HostType) -> Vec<Cell> {
    cells(host)
        .filter(|it| it.row.hosts[0] == host && it.row.sample.contains(&it.kind.name))
        .collect()
}

/// The cells that [`FILTER`] selects, by default all.
pub fn selected(host: HostType) -> Result<Vec<Cell>> {
    let Ok(filter) = std::env::var(FILTER) else {
        return Ok(cells(host).collect());
    };
    for pattern in filter.split(',') {
        ensure!(
            cells(host).any(|cell| cell.matches(pattern)),
            "{FILTER}: no cell on {host:?} matches {pattern}"
        );
    }
    let is_selected = |cell: &Cell| filter.split(',').any(|it| cell.matches(it));
    Ok(cells(host).filter(is_selected).collect())
}

/// Runs every cell, also after one has failed.
pub fn run_all(cells: &[Cell], run: impl Fn(Cell) -> Result<()>) -> Result<()> {
    let mut failed = Vec::new();
    for cell in cells {
        let started = Instant::now();
        match run(*cell) {
            Ok(()) => println!("cell {} holds ({:.0?})", cell.name(), started.elapsed()),
            Err(error) => {
                println!("cell {} FAILED: {error:#}", cell.name());
                failed.push(cell.name());
            }
        }
    }
    ensure!(failed.is_empty(), "failed: {FILTER}={}", failed.join(","));
    Ok(())
}

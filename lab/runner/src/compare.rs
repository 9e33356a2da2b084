//! `quorate lab compare`: a table of replication protocols under the same simulated faults.

use anyhow::Result;
use quorate_history::Verdict;
use quorate_kind_clients::table;
use quorate_lab_plan::{CompareArgs, Plan};
use quorate_sim::compare::{DEFAULT_PLAN, MODELS, Measurement};

use crate::output::{print, progress};
use crate::source::PlanSource;

const FIGURES: [&str; 5] = [
    "LOST WRITES",
    "AVAILABILITY",
    "WRITE P50",
    "WRITE P99",
    "MESSAGES/WRITE",
];

pub(crate) fn compare(args: &CompareArgs) -> Result<()> {
    let plan = match &args.plan {
        Some(source) => PlanSource::load(source)?.plan,
        None => Plan::parse(DEFAULT_PLAN)?,
    };
    let seed = args.seed.or(plan.seed).unwrap_or(1);
    let announce = |protocol: &str| progress(&format!("simulating {protocol}"));
    let rows = quorate_sim::compare::compare(&plan, seed, args.runs, &announce)?;
    let models = tabulate(
        &rows,
        MODELS.map(|model| model.name().to_uppercase()),
        verdicts,
    );
    let figures = tabulate(&rows, FIGURES.map(String::from), figures);
    let mut faults: Vec<_> = plan.faults().map(|fault| fault.action.name()).collect();
    faults.dedup();
    let faults = if faults.is_empty() {
        "none".into()
    } else {
        faults.join(", ")
    };
    print(&format!(
        "{models}\n{figures}\nruns: {}, from seed {seed}; faults: {faults}\n",
        args.runs
    ))
}

fn tabulate<const N: usize>(
    rows: &[Measurement],
    header: [String; N],
    cells: fn(&Measurement) -> [String; N],
) -> String {
    let line = |name: &str, cells: [String; N]| [&[name.to_owned()], &cells[..]].concat();
    let mut lines = vec![line("PROTOCOL", header)];
    lines.extend(rows.iter().map(|row| line(row.protocol, cells(row))));
    table::lines(&lines)
}

fn verdicts(row: &Measurement) -> [String; MODELS.len()] {
    row.verdicts.map(|verdict| match verdict {
        Verdict::Valid => "yes".into(),
        Verdict::Invalid => "no".into(),
        Verdict::Unknown => "unknown".into(),
    })
}

fn figures(row: &Measurement) -> [String; FIGURES.len()] {
    let latency = |percent| {
        row.write_latency(percent)
            .map(|time| format!("{:.1} ms", time.as_secs_f64() * 1000.0))
    };
    let cells = [
        Some(format!("{} of {}", row.lost_writes, row.writes)),
        Some(format!("{:.1}%", row.availability() * 100.0)),
        latency(50),
        latency(99),
        (row.writes > 0).then(|| format!("{:.1}", row.messages as f64 / row.writes as f64)),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".into()))
}

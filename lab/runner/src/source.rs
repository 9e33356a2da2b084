//! Loads a plan from a file, from standard input or from the built-in examples.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quorate_kind_clients::table::lines;
use quorate_lab_plan::{ExampleArgs, Plan};

use crate::output::print;
use crate::plan_errors::explain;

/// The name and text of each plan in examples/lab.
pub(crate) const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/plans.rs"));
const MAX_BYTES: u64 = 1 << 20;

pub(crate) struct PlanSource {
    /// The file's name without its extension.
    pub name: String,
    pub text: String,
    pub plan: Plan,
}

impl PlanSource {
    /// A file takes precedence over a built-in plan of the same name.
    pub fn load(argument: &str) -> Result<Self> {
        let path = Path::new(argument);
        let text = match built_in(argument) {
            Some(text) if !path.is_file() => text.to_owned(),
            _ if argument == "-" => read(io::stdin()).context("cannot read standard input")?,
            _ => {
                let file = File::open(path).with_context(|| {
                    format!(
                        "cannot open {argument} (`quorate lab example` lists the built-in plans)"
                    )
                })?;
                read(file).with_context(|| format!("cannot read {argument}"))?
            }
        };
        let plan = Plan::parse(&text).map_err(|error| explain(argument, &text, &error))?;
        let stem = path.file_stem().filter(|_| argument != "-");
        let name = stem.map_or_else(|| "plan".to_owned(), |stem| stem.display().to_string());
        Ok(Self { name, text, plan })
    }
}

pub(crate) fn built_in(name: &str) -> Option<&'static str> {
    BUILT_IN
        .iter()
        .find(|(known, _)| *known == name)
        .map(|(_, text)| *text)
}

fn read(input: impl Read) -> Result<String> {
    let text = io::read_to_string(input.take(MAX_BYTES + 1))?;
    ensure!(
        text.len() as u64 <= MAX_BYTES,
        "a plan may have at most 1 MiB"
    );
    Ok(text)
}

/// `quorate lab example`
pub(crate) fn example(args: &ExampleArgs) -> Result<()> {
    if let Some(name) = &args.name {
        let text = built_in(name).with_context(|| {
            format!("no built-in plan is named {name}; `quorate lab example` lists them")
        })?;
        return print(text);
    }
    let mut rows = vec![vec!["PLAN".to_owned(), "DESCRIPTION".to_owned()]];
    for (name, text) in BUILT_IN {
        let comment = text.lines().find_map(|line| line.strip_prefix("# "));
        rows.push(vec![(*name).to_owned(), comment.unwrap_or("").to_owned()]);
    }
    print(&lines(&rows))
}

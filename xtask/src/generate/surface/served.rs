//! Lists the HTTP routes and the metrics, as the route tables and metric registries of the operator
//! and the members report them.

use std::path::Path;

use anyhow::{Context, Result};

use crate::tool;

/// Queries the operator's library, and each kind's binary in `folder`.
pub fn entries(folder: &Path) -> Result<Vec<String>> {
    let operator = quorate_manager::surface()?;
    let mut entries: Vec<_> = operator
        .iter()
        .map(|line| entry("operator", line))
        .collect();
    for kind in quorate_plan::stateful_kinds() {
        let component = kind.kind_names().app;
        let binary = folder.join(format!("quorate-{component}"));
        let binary = binary.to_str().context("the path is not UTF-8")?;
        let printed = tool::run(binary, &["--print-surface"])?;
        entries.extend(printed.lines().map(|line| entry(component, line)));
    }
    Ok(entries)
}

/// Inserts the component after the line's category.
fn entry(component: &str, line: &str) -> String {
    line.replacen(' ', &format!(" {component} "), 1)
}

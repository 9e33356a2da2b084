//! Architecture check: the `quorate` command links no core, server or demo. Its package depends on
//! them only for the entry points in `cli/src/bin`.

use std::path::Path;

use anyhow::{Context, Result};

use super::{Crate, names};

/// One message for each use of such a crate in `cli/src`, outside `bin`.
pub fn check(root: &Path, crates: &[Crate]) -> Result<Vec<String>> {
    let restricted = crates
        .iter()
        .filter(|ours| ours.layer.is_entry_points_only());
    let restricted: Vec<&str> = restricted.map(|ours| ours.name.as_str()).collect();
    let mut violations = Vec::new();
    for file in names::sources(&root.join("cli/src"), &["bin".into()])? {
        let text = std::fs::read_to_string(&file)
            .with_context(|| format!("cannot read {}", file.display()))?;
        let file = file.strip_prefix(root).unwrap_or(&file).display();
        let used = restricted.iter().filter(|package| uses(&text, package));
        violations.extend(
            used.map(|package| format!("{file} uses {package}: only cli/src/bin may use it")),
        );
    }
    Ok(violations)
}

/// Whether the source contains the package's crate name as a whole identifier, outside string literals that start with it.
fn uses(source: &str, package: &str) -> bool {
    let name = package.replace('-', "_");
    let mut tokens = source.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '"');
    tokens.any(|token| token == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_crate_name_is_a_use() {
        assert!(uses("use quorate_kv::Member;", "quorate-kv"));
        assert!(uses("use quorate_kv as kv;", "quorate-kv"));
        assert!(!uses("use quorate_kv_core::Key;", "quorate-kv"));
        assert!(!uses("run(\"quorate-kv\", \"quorate_kv\")", "quorate-kv"));
    }
}

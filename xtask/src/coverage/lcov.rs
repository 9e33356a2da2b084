//! Reads line coverage in the LCOV format.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

/// A file's executable lines in order, and whether each ran.
pub type Lines = Vec<(u32, bool)>;

/// The lines of each file, by its path.
pub fn parse(text: &str) -> Result<BTreeMap<&str, Lines>> {
    let mut files = BTreeMap::<_, Lines>::new();
    let mut file = "";
    for record in text.lines() {
        if let Some(path) = record.strip_prefix("SF:") {
            file = path;
        } else if let Some(fields) = record.strip_prefix("DA:") {
            let line = fields
                .split_once(',')
                .and_then(|(number, count)| Some((number.parse().ok()?, count != "0")))
                .with_context(|| format!("malformed LCOV record {record:?}"))?;
            files.entry(file).or_default().push(line);
        }
    }
    Ok(files)
}

/// The ranges of lines that never ran, such as `3-7`.
pub fn unreached(lines: &Lines) -> Vec<String> {
    let runs = lines.chunk_by(|one, next| one.1 == next.1);
    runs.filter_map(|run| match run {
        [(only, false)] => Some(only.to_string()),
        [(first, false), .., (last, _)] => Some(format!("{first}-{last}")),
        _ => None,
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreached_lines_are_joined_across_comments() {
        let text = "SF:a.rs\nDA:1,0\nDA:2,10\nDA:3,0\nDA:7,0\nend_of_record\nSF:b.rs\nDA:1,1\n";
        let files = parse(text).unwrap();
        assert_eq!(unreached(&files["a.rs"]), ["1", "3-7"]);
        assert_eq!(files["b.rs"], [(1, true)]);
        assert!(parse("SF:a.rs\nDA:x").is_err());
    }
}

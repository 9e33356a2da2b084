//! Backward compatibility check: updates docs/reference/surface.txt, which has one public name per line. Entries are only added.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::tool;

/// Its path from the repository's root.
pub const FILE: &str = "docs/reference/surface.txt";

/// Entries in the history of [`FILE`] that no release served: GeoStore has no Raft group.
const WITHDRAWN: [&str; 10] = [
    "route geo-store GET /admin/members",
    "route geo-store POST /admin/bootstrap",
    "route geo-store POST /admin/feature-level",
    "route geo-store POST /admin/leader",
    "route geo-store POST /admin/members",
    "route geo-store POST /admin/members/{id}/promote",
    "route geo-store POST /admin/members/{id}/remove",
    "route geo-store POST /admin/quarantine",
    "route geo-store POST /admin/set-aside",
    "route geo-store POST /admin/snapshot",
];

/// Prefixes of further entries that no release served. They stay in [`FILE`].
const RESERVED: [&str; 9] = [
    "metric commit-log quorate_backup_",
    "metric geo-store quorate_group_",
    "metric rate-limiter quorate_backup_",
    "route cache POST /admin/restore",
    "route commit-log POST /admin/backup",
    "route commit-log POST /admin/restore",
    "route geo-store POST /admin/restore",
    "route rate-limiter POST /admin/backup",
    "route rate-limiter POST /admin/restore",
];

/// The file's text for these entries. Fails if they lack one that the file has, or had at a protected commit.
pub fn update(
    root: &Path,
    releases: &[&str],
    entries: &BTreeSet<String>,
    notice: &str,
) -> Result<String> {
    let mut recorded = committed(root, releases);
    match fs::read_to_string(root.join(FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        text => recorded.push(text.with_context(|| format!("cannot read {FILE}"))?),
    }
    let (reserved, missing): (BTreeSet<&str>, BTreeSet<&str>) = recorded
        .iter()
        .flat_map(|text| text.lines())
        .filter(|line| !line.is_empty() && !line.starts_with('#') && !entries.contains(*line))
        .filter(|line| !WITHDRAWN.contains(line))
        .partition(|line| RESERVED.iter().any(|prefix| line.starts_with(prefix)));
    if !missing.is_empty() {
        bail!(
            "these entries of {FILE} are no longer in the product:\n  {}\n\
             Restore each name, type or default, or keep the old name as an alias: see docs/reference/compatibility.md.\n\
             Deleting the line does not help, because the file's git history is checked too.",
            Vec::from_iter(missing).join("\n  ")
        );
    }
    let header =
        format!("# {notice}\n# Entries are only added: see docs/reference/compatibility.md.\n");
    let entries: BTreeSet<&str> = entries.iter().map(String::as_str).chain(reserved).collect();
    Ok(entries
        .iter()
        .fold(header, |text, entry| text + entry + "\n"))
}

/// The file at `HEAD`, at each release and as first committed. Empty outside a git checkout.
fn committed(root: &Path, releases: &[&str]) -> Vec<String> {
    let git = |arguments: &[&str]| {
        let arguments = [&["-C", root.to_str()?], arguments].concat();
        tool::run("git", &arguments).ok()
    };
    let first = git(&["log", "--diff-filter=A", "--format=%H", "--", FILE]).unwrap_or_default();
    first
        .lines()
        .chain(["HEAD"])
        .chain(releases.iter().copied())
        .filter_map(|commit| git(&["show", &format!("{commit}:{FILE}")]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Checkout {
        folder: tempfile::TempDir,
        release: String,
    }

    impl Checkout {
        fn new() -> Self {
            let folder = tempfile::tempdir().unwrap();
            fs::create_dir_all(folder.path().join(FILE).parent().unwrap()).unwrap();
            Self {
                folder,
                release: "unknown".to_owned(),
            }
        }

        fn git(&self, arguments: &str) -> String {
            let mut all = vec!["-C", self.folder.path().to_str().unwrap()];
            all.extend(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
            // The developer's own settings must not apply to these commits.
            all.extend([
                "-c",
                "commit.gpgSign=false",
                "-c",
                "core.hooksPath=/dev/null",
            ]);
            all.extend(arguments.split(' '));
            tool::run("git", &all).unwrap().trim().to_owned()
        }

        fn write(&self, text: &str) {
            fs::write(self.folder.path().join(FILE), text).unwrap();
        }

        fn commit(&self, text: &str) -> String {
            self.write(text);
            self.git("add .");
            self.git("commit --no-gpg-sign -m test");
            self.git("rev-parse --short HEAD")
        }

        fn update(&self, entries: &[&str]) -> Result<String> {
            let entries = entries.iter().map(ToString::to_string).collect();
            update(self.folder.path(), &[&self.release], &entries, "notice")
        }

        fn missing(&self, entries: &[&str]) -> Vec<String> {
            let error = self.update(entries).unwrap_err().to_string();
            let lines = error.lines().filter_map(|line| line.strip_prefix("  "));
            lines.map(str::to_owned).collect()
        }
    }

    #[test]
    fn a_new_entry_is_added_in_order() {
        let checkout = Checkout::new();
        checkout.write(&checkout.update(&["c", "a"]).unwrap());
        let text = checkout.update(&["c", "b", "a"]).unwrap();
        assert!(text.ends_with(".\na\nb\nc\n"), "{text}");
    }

    #[test]
    fn a_removed_entry_and_a_changed_default_fail_by_name() {
        let checkout = Checkout::new();
        checkout.write("a\nb\nc default 1\n");
        let missing = checkout.missing(&["a", "c default 2"]);
        assert_eq!(missing, ["b", "c default 1"]);
    }

    #[test]
    fn deleting_the_line_or_the_file_does_not_withdraw_a_released_entry() {
        let mut checkout = Checkout::new();
        checkout.git("init");
        checkout.commit("first\n");
        checkout.release = checkout.commit("first\nreleased\n");
        checkout.commit("first\nreleased\nunreleased\n");
        checkout.commit("head\n");
        checkout.write("");
        assert_eq!(checkout.missing(&[]), ["first", "head", "released"]);
        fs::remove_file(checkout.folder.path().join(FILE)).unwrap();
        assert_eq!(checkout.missing(&[]), ["first", "head", "released"]);
    }
}

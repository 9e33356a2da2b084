//! The licence texts that a release must carry for the third-party code in it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cargo_metadata::MetadataCommand;
use quorate_cluster::archive::{File, Image};

use super::sbom;

const THIRD_PARTY: &str = "THIRD_PARTY_LICENSES";

const PREFACE: &str = "Quorate is built from the crates below. Their licence and notice files follow, \
    each text once.\nRocksDB offers a choice of licences, and Quorate uses it under Apache-2.0.\n\n";

/// Folders of a crate whose code is not linked.
const UNLINKED: [&str; 4] = ["contrib", "examples", "programs", "tests"];

/// The notices of the images' shared libraries. That of libgcc also covers libstdc++.
const SYSTEM: [&str; 4] = [
    "/usr/share/doc/libc6/copyright",
    "/usr/share/doc/libgcc-s1/copyright",
    "/usr/share/common-licenses/GPL-3",
    "/usr/share/common-licenses/LGPL-2.1",
];

/// Lists the shipped crates, then their licence files, including those of bundled C and C++ code.
pub fn third_party() -> Result<File> {
    let metadata = MetadataCommand::new()
        .other_options(["--locked", "--filter-platform=host-tuple"].map(String::from))
        .exec()?;
    let mut content = PREFACE.to_owned();
    // Keyed without white space, in which copies of one licence often differ.
    let mut texts: BTreeMap<String, (String, String)> = BTreeMap::new();
    for shipped in sbom::crates()? {
        let package = metadata.packages.iter().find(|it| {
            shipped["name"] == it.name.as_str()
                && shipped["version"] == it.version.to_string().as_str()
        });
        let package = package.with_context(|| format!("cargo metadata lacks {shipped}"))?;
        let name = format!("{}-{}", package.name, package.version);
        // Some crates are published without a licence file, and get only this line.
        let mut facts = Vec::from_iter(package.license.clone());
        facts.extend(package.authors.clone());
        facts.extend(package.repository.clone());
        content += &format!("{name}: {}\n", facts.join(", "));

        let folder = package.manifest_path.parent().context("no folder")?;
        for (path, text) in notices(folder.as_std_path(), Path::new(""))? {
            let key: String = text.split_whitespace().collect();
            let (sources, _) = texts.entry(key).or_insert((String::new(), text));
            sources.push_str(&format!("==> {name}/{}\n", path.display()));
        }
    }
    for (sources, text) in texts.into_values() {
        content += &format!("\n{sources}\n{text}\n");
    }
    Ok(File {
        path: THIRD_PARTY.into(),
        mode: 0o644,
        content: content.into(),
    })
}

/// The licence texts below a folder of the crate at `root`, by relative path.
fn notices(root: &Path, folder: &Path) -> Result<BTreeMap<PathBuf, String>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let path = folder.join(entry.file_name());
        let lowercase = path.to_string_lossy().to_lowercase();
        let words = ["license", "licence", "copying", "copyright", "notice"];
        if entry.file_type()?.is_dir() {
            if !UNLINKED.iter().any(|name| path.ends_with(name)) {
                found.extend(notices(root, &path)?);
            }
        } else if words.iter().any(|word| lowercase.contains(*word)) {
            let bytes = std::fs::read(entry.path())?;
            found.insert(path, String::from_utf8_lossy(&bytes).into_owned());
        } else if path.ends_with("lua.h") {
            // Lua has no licence file. Its notice is the last comment of this header.
            let header = std::fs::read_to_string(entry.path())?;
            let start = header.rfind("* Copyright").context("lua.h has no notice")?;
            let (notice, _) = header[start..]
                .split_once("\n**")
                .context("lua.h is cut short")?;
            found.insert(path, notice.to_owned());
        }
    }
    Ok(found)
}

/// Adds a layer with the licence files of the tarball and of the shared libraries.
pub fn add_to(image: &mut Image, tarball: &[File]) -> Result<()> {
    let mut layer = Vec::new();
    for name in ["LICENSE", THIRD_PARTY].map(Path::new) {
        let file = tarball.iter().find(|file| file.path == name);
        let file = file.context("the tarball lacks a licence file")?.clone();
        let path = Path::new("/usr/share/doc/quorate").join(name);
        layer.push(File { path, ..file });
    }
    for path in SYSTEM {
        let content = std::fs::read(path).with_context(|| format!("cannot read {path}"))?;
        layer.push(File {
            path: path.into(),
            mode: 0o644,
            content,
        });
    }
    image.layers.push(layer);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bundled_code_is_covered_and_equal_texts_are_shared() {
        let text = String::from_utf8(third_party().unwrap().content).unwrap();
        for expected in [
            "/rocksdb/LICENSE.Apache",
            "The LevelDB Authors",
            "1994-2012 Lua.org",
        ] {
            assert!(text.contains(expected), "{expected}");
        }
        assert!(text.contains("/LICENSE-APACHE\n==> "));
        assert!(!text.contains("==> proptest-"));
    }
}

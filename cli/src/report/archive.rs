//! The support archive: a gzipped tar file whose entries are redacted as they are added.

use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use quorate_kind_clients::table::printable;
use serde_json::Value;
use tempfile::NamedTempFile;

use quorate_kind_clients::redactor::Redactor;

pub(super) struct Archive<'a> {
    redactor: &'a Redactor,
    files: Vec<(String, String)>,
}

impl<'a> Archive<'a> {
    pub fn new(redactor: &'a Redactor) -> Self {
        Self {
            redactor,
            files: Vec::new(),
        }
    }

    pub fn add_text(&mut self, path: &str, text: &str) {
        self.files
            .push((path.into(), printable(&self.redactor.text(text))));
    }

    pub fn add_json(&mut self, path: &str, mut document: Value) {
        self.redactor.document(&mut document);
        self.files
            .push((path.into(), printable(&format!("{document:#}\n"))));
    }

    /// Writes the archive and a copy of the already redacted draft, and returns their paths.
    pub fn write(
        mut self,
        dir: &Path,
        label: &str,
        time: Timestamp,
        draft: &str,
    ) -> Result<[PathBuf; 2]> {
        self.files.push(("postmortem.md".into(), draft.into()));
        let stem = format!("{label}-{}", time.strftime("%Y%m%dT%H%M%SZ"));
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (path, content) in &self.files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            header.set_mode(0o644);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(time.as_second().cast_unsigned());
            tar.append_data(&mut header, format!("{stem}/{path}"), content.as_bytes())?;
        }
        let packed = tar.into_inner()?.finish()?;
        let write = |suffix, content| {
            write_new(dir, &stem, suffix, content)
                .with_context(|| format!("cannot write to {} (--output-dir)", dir.display()))
        };
        Ok([
            write(".tar.gz", packed.as_slice())?,
            write("-postmortem.md", draft.as_bytes())?,
        ])
    }
}

/// Writes a file atomically, with mode 0600. If the name is taken, it gets a number.
fn write_new(dir: &Path, stem: &str, suffix: &str, content: &[u8]) -> Result<PathBuf> {
    std::fs::create_dir_all(dir)?;
    let mut file = NamedTempFile::new_in(dir)?;
    file.write_all(content)?;
    let (mut path, mut number) = (dir.join(format!("{stem}{suffix}")), 1);
    loop {
        match file.persist_noclobber(&path) {
            Ok(_) => return Ok(path),
            Err(taken) if taken.error.kind() == ErrorKind::AlreadyExists => file = taken.file,
            Err(failure) => return Err(failure.error.into()),
        }
        number += 1;
        path = dir.join(format!("{stem}-{number}{suffix}"));
    }
}

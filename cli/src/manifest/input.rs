//! Reads the CLI's `-f` arguments as text: files, directories and standard input, in UTF-8 or UTF-16.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};

const STDIN: &str = "-";
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// A file's name in messages.
pub(crate) fn name(file: &Path) -> String {
    match file == Path::new(STDIN) {
        true => "standard input".to_owned(),
        false => file.display().to_string(),
    }
}

/// The file itself, or a directory's manifests in name order. Subdirectories and hidden files are not read.
pub(super) fn files(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if path == Path::new(STDIN) || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = fs::read_dir(path).and_then(|entries| {
        let paths = entries.map(|entry| Ok(entry?.path()));
        paths.collect::<io::Result<Vec<_>>>()
    });
    let mut files = entries.with_context(|| format!("cannot read {}", path.display()))?;
    files.retain(|file| is_manifest(file));
    files.sort();
    ensure!(
        !files.is_empty(),
        "{} has no .yaml, .yml or .json file; subdirectories are not read, so name each with -f",
        path.display()
    );
    Ok(files)
}

fn is_manifest(file: &Path) -> bool {
    let name = file.file_name().map(OsStr::as_encoded_bytes);
    let extension = file.extension().unwrap_or_default();
    !name.unwrap_or_default().starts_with(b".")
        && EXTENSIONS
            .iter()
            .any(|it| extension.eq_ignore_ascii_case(it))
        && !file.is_dir()
}

/// Reads at most `limit` bytes.
pub(crate) fn read(file: &Path, limit: usize) -> io::Result<Vec<u8>> {
    let source: Box<dyn Read> = match file == Path::new(STDIN) {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(file)?),
    };
    let mut bytes = Vec::new();
    source.take(limit as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Decodes UTF-8 or UTF-16, detected as in section 5.2 of YAML 1.2. Every line of the result ends in `\n` alone.
pub(crate) fn decode(bytes: &[u8]) -> anyhow::Result<String> {
    // A byte order mark overrides this guess.
    let guess = match bytes {
        [0, 0, ..] | [_, _, 0, 0, ..] => bail!("it is UTF-32 or binary; save it as UTF-8"),
        [_, 0, ..] => UTF_16LE,
        [0, _, ..] => UTF_16BE,
        _ => UTF_8,
    };
    let (text, encoding, is_malformed) = guess.decode(bytes);
    if is_malformed {
        let valid = text
            .chars()
            .take_while(|it| *it != char::REPLACEMENT_CHARACTER);
        let line = valid.filter(|it| *it == '\n').count() + 1;
        bail!(
            "line {line} is not valid {}; save the file as UTF-8",
            encoding.name()
        );
    }
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    // Concatenated files have a byte order mark each.
    let text = text.trim_start_matches('\u{feff}');
    Ok(text.replace("\n\u{feff}", "\n"))
}

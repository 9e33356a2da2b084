//! Tar archives. Packing copies the target of a link within the folder, and follows no other link.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use quorate_job_queue_formats::files::Blob;
use rustix::fs::{AtFlags, CWD, Mode, OFlags, Timespec, Timestamps};
use tar::{EntryType, Header};
use walkdir::WalkDir;

use crate::chunks::{CHUNK_BYTES, Hasher};
use crate::exclude::Exclude;

/// 2000-01-01. A folder's own time would change the archive of unchanged files.
const FOLDER_MTIME: u64 = 946_684_800;

/// A file or a folder to pack.
#[derive(Debug)]
pub(crate) struct Entry {
    pub path: PathBuf,
    pub metadata: Metadata,
}

/// Entries by their name in the archive.
pub(crate) type Entries = BTreeMap<PathBuf, Entry>;

impl Entry {
    /// Opens the file, unless it was replaced or truncated after it was listed.
    pub fn open(&self) -> Result<io::Take<File>> {
        // Opening a named pipe would block.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(
            rustix::fs::open(&self.path, flags, Mode::empty()).map_err(io::Error::from)?,
        );
        let (now, listed) = (file.metadata()?, &self.metadata);
        ensure!(
            (now.dev(), now.ino()) == (listed.dev(), listed.ino()) && now.len() >= listed.len(),
            "it changed while it was read"
        );
        Ok(file.take(listed.len()))
    }
}

/// Lists the files and folders below `root` by relative name, each with its entry or the reason why
/// it cannot be packed. A folder that `is_wanted` rejects is not entered.
pub(crate) fn walk(
    root: &Path,
    is_wanted: impl Fn(&Path) -> bool,
) -> Result<Vec<(PathBuf, Result<Entry>)>> {
    let root = root.canonicalize()?;
    let mut walker = WalkDir::new(&root)
        .min_depth(1)
        .follow_links(true)
        .into_iter();
    let mut found = Vec::new();
    while let Some(next) = walker.next() {
        let entry = match next {
            Ok(entry) => entry,
            Err(error) => {
                let name = error
                    .path()
                    .unwrap_or(&root)
                    .strip_prefix(&root)?
                    .to_owned();
                // The walker returns a link before it finds that it is a cycle.
                if error.loop_ancestor().is_some() {
                    found.pop_if(|(link, _)| *link == name);
                }
                if is_wanted(&name) {
                    let cause = error
                        .into_io_error()
                        .map_or_else(|| anyhow!("it is a link to a folder above it"), Into::into);
                    found.push((name, Err(cause)));
                }
                continue;
            }
        };
        let name = entry.path().strip_prefix(&root)?.to_owned();
        let (is_wanted, kind) = (is_wanted(&name), entry.file_type());
        let escapes = entry.path_is_symlink()
            && !entry
                .path()
                .canonicalize()
                .is_ok_and(|target| target.starts_with(&root));
        if kind.is_dir() && (escapes || !is_wanted) {
            walker.skip_current_dir();
        }
        if is_wanted && escapes {
            found.push((name, Err(anyhow!("it is a link out of the folder"))));
        } else if is_wanted && (kind.is_dir() || kind.is_file()) {
            let (metadata, path) = (entry.path().metadata(), entry.into_path());
            found.push((
                name,
                metadata
                    .map(|metadata| Entry { path, metadata })
                    .map_err(Into::into),
            ));
        }
    }
    Ok(found)
}

/// Writes a tar of local files and folders, each with its name in the archive. The archive depends
/// only on names, contents, permissions and the modification times of files. `excludes` apply to
/// the contents of folders. Blocks.
pub fn pack(sources: &[(PathBuf, PathBuf)], excludes: &[Exclude], to: impl Write) -> Result<Blob> {
    let mut entries = Entries::new();
    for (path, name) in sources {
        add_source(&mut entries, path, name, excludes)
            .with_context(|| format!("cannot send {}", path.display()))?;
    }
    let mut hasher = Hasher::new(BufWriter::with_capacity(CHUNK_BYTES, to));
    write_tar(&entries, &mut hasher)?;
    hasher.flush()?;
    Ok(hasher.finish())
}

fn add_source(entries: &mut Entries, path: &Path, name: &Path, excludes: &[Exclude]) -> Result<()> {
    ensure!(
        is_below(name),
        "{} is not within the job's folder",
        name.display()
    );
    let metadata = fs::metadata(path)?;
    ensure!(
        metadata.is_dir() || metadata.is_file(),
        "it is not a file or a folder"
    );
    let name_of = |below: &Path| -> PathBuf {
        let parts = name.components().chain(below.components());
        parts.filter(|part| *part != Component::CurDir).collect()
    };
    let mut found = if metadata.is_dir() {
        walk(path, |below| {
            !excludes.iter().any(|it| it.matches(&name_of(below)))
        })?
    } else {
        Vec::new()
    };
    found.push((
        PathBuf::new(),
        Ok(Entry {
            path: path.into(),
            metadata,
        }),
    ));
    for (below, entry) in found {
        let name = name_of(&below);
        let entry = entry.map_err(|error| {
            anyhow!(
                "{}: {error:#}; skip it or its folder with --exclude GLOB",
                name.display()
            )
        })?;
        let identity = |it: &Entry| {
            it.metadata
                .is_file()
                .then(|| (it.metadata.dev(), it.metadata.ino()))
        };
        ensure!(
            entries
                .get(&name)
                .is_none_or(|other| identity(other) == identity(&entry)),
            "another input is also named {}",
            name.display()
        );
        if !name.as_os_str().is_empty() {
            entries.insert(name, entry);
        }
    }
    Ok(())
}

pub(crate) fn write_tar(entries: &Entries, to: &mut dyn Write) -> Result<()> {
    let mut builder = tar::Builder::new(to);
    for (name, entry) in entries {
        append(&mut builder, name, entry)
            .with_context(|| format!("cannot pack {}", name.display()))?;
    }
    Ok(builder.finish()?)
}

fn append(builder: &mut tar::Builder<&mut dyn Write>, name: &Path, entry: &Entry) -> Result<()> {
    let mut header = Header::new_gnu();
    header.set_uid(0);
    header.set_gid(0);
    header.set_mode(entry.metadata.mode() & 0o777);
    if entry.metadata.is_dir() {
        header.set_entry_type(EntryType::Directory);
        header.set_size(0);
        header.set_mtime(FOLDER_MTIME);
        return Ok(builder.append_data(&mut header, name, io::empty())?);
    }
    header.set_entry_type(EntryType::Regular);
    header.set_size(entry.metadata.len());
    // `make` compares nanoseconds, and the header has only seconds.
    let seconds = entry.metadata.mtime().max(0).unsigned_abs();
    header.set_mtime(seconds);
    let mtime = format!("{seconds}.{:09}", entry.metadata.mtime_nsec());
    builder.append_pax_extensions([("mtime", mtime.as_bytes())])?;
    let mut file = entry.open()?;
    builder.append_data(&mut header, name, &mut file)?;
    ensure!(file.limit() == 0, "it changed while it was read");
    Ok(())
}

/// Unpacks a tar into a folder, which it creates. It writes nothing outside the folder, and creates
/// no link that leads out of it. Blocks.
pub fn unpack(from: impl Read, dir: &Path) -> Result<()> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let mut archive = tar::Archive::new(from);
    for entry in archive.entries()? {
        let mut entry = entry.context("cannot read the archive as an uncompressed tar")?;
        let name = entry.path()?.into_owned();
        unpack_entry(&mut entry, &name, dir).with_context(|| format!("cannot unpack {name:?}"))?;
    }
    // The sender may report an error after the end marker.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(())
}

fn unpack_entry(entry: &mut tar::Entry<'_, impl Read>, name: &Path, dir: &Path) -> Result<()> {
    ensure!(is_below(name), "it is outside the folder");
    match entry.header().entry_type() {
        EntryType::Regular
        | EntryType::Directory
        | EntryType::GNUSparse
        | EntryType::XGlobalHeader => {}
        // Even a `..` that seems to stay inside can leave through another link.
        EntryType::Symlink | EntryType::Link => ensure!(
            entry.link_name()?.is_some_and(|target| is_below(&target)),
            "a link's target must be a relative path without `..`"
        ),
        _ => bail!("it is not a file, a folder or a link"),
    }
    let (kind, mtime) = (entry.header().entry_type(), pax_mtime(entry));
    entry.unpack_in(dir)?;
    let path = dir.join(name);
    if kind.is_dir() {
        // A read-only folder could not take its files.
        let mode = fs::symlink_metadata(&path)?.mode();
        if mode & 0o700 != 0o700 {
            fs::set_permissions(&path, PermissionsExt::from_mode(mode | 0o700))?;
        }
    } else if let Some(mtime) = mtime.filter(|_| kind.is_file()) {
        let times = Timestamps {
            last_access: mtime,
            last_modification: mtime,
        };
        rustix::fs::utimensat(CWD, &path, &times, AtFlags::SYMLINK_NOFOLLOW)?;
    }
    Ok(())
}

fn pax_mtime(entry: &mut tar::Entry<'_, impl Read>) -> Option<Timespec> {
    let mut records = entry.pax_extensions().ok()??.flatten();
    let (seconds, fraction) = records
        .find(|it| it.key() == Ok("mtime"))?
        .value()
        .ok()?
        .split_once('.')?;
    Some(Timespec {
        tv_sec: seconds.parse().ok()?,
        tv_nsec: format!("{fraction:0<9.9}").parse().ok()?,
    })
}

/// Whether the path is relative and has no `..`.
pub(crate) fn is_below(path: &Path) -> bool {
    path.components()
        .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

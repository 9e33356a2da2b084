//! Mounts the fault-injecting FUSE file system, and passes its operations through to the underlying folder.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{
    DirBuilderExt, DirEntryExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt,
};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use fuser::{
    BackgroundSession, Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags,
    Generation, INodeNo, LockOwner, Mode, MountOption, OpenAccMode, OpenFlags, Owner, RenameFlags,
    ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen,
    ReplyStatfs, ReplyWrite, Request, SecurityContext, SetAttr, WriteFlags,
};
use rustix::fs::{AtFlags, CWD, FallocateFlags, OFlags, linkat, statvfs};

use super::fault::{CONTROL_FILE, END_FAULT, NO_SPACE};
use super::layer::{Layer, Passthrough};
use super::nodes::ROOT;
use super::shared::{OpenHandle, Shared};

/// No caching: processes that started before the mount still change the underlying files.
const TTL: Duration = Duration::ZERO;
const DIRECT_IO: FopenFlags = FopenFlags::FOPEN_DIRECT_IO;
/// The number of FUSE worker threads.
const THREADS: usize = 4;
/// The inode number of the control file.
const CONTROL_INODE: u64 = u64::MAX;

/// A mounted folder; unmounted when dropped.
#[derive(Debug)]
pub struct FaultFs {
    session: Option<BackgroundSession>,
    folder: PathBuf,
    pub(super) shared: Arc<Shared>,
}

impl FaultFs {
    /// Mounts this folder on itself. Needs /dev/fuse and root (or fusermount3).
    ///
    /// # Errors
    /// The mount fails. The folder is unchanged.
    pub fn mount(folder: &Path) -> io::Result<Self> {
        Self::mount_with(folder, Arc::new(Passthrough))
    }

    /// Like [`FaultFs::mount`], with a layer between the operations and the folder's files.
    ///
    /// # Errors
    /// The mount fails. The folder is unchanged.
    pub(crate) fn mount_with(folder: &Path, layer: Arc<dyn Layer>) -> io::Result<Self> {
        let shared = Arc::new(Shared::new(folder, layer)?);
        let served = FuseHandler(Arc::clone(&shared));
        let mut config = Config::default();
        config.mount_options = vec![MountOption::FSName("quorate-disks".into())];
        config.n_threads = Some(THREADS);
        let session = fuser::spawn_mount(served, folder, &config)?;
        Ok(Self {
            session: Some(session),
            folder: folder.to_owned(),
            shared,
        })
    }

    /// A path to the folder that the mount hides.
    pub(crate) fn underlying_folder(&self) -> io::Result<PathBuf> {
        Ok(self.shared.nodes.get(ROOT)?.proc_path())
    }
}

impl Drop for FaultFs {
    fn drop(&mut self) {
        if let Some(session) = self.session.take()
            && let Err(error) = session.umount_and_join()
        {
            eprintln!("cannot unmount {}: {error}", self.folder.display());
        }
    }
}

/// Unmounts a folder whose FUSE process was killed. Returns whether it did.
///
/// # Errors
/// When it cannot be unmounted.
pub fn unmount_if_stale(folder: &Path) -> io::Result<bool> {
    match fs::metadata(folder) {
        Err(error) if error.kind() == ErrorKind::NotConnected => {}
        _ => return Ok(false),
    }
    // Unmount lazily, since running processes may still have files open.
    let unmount = Command::new("fusermount3")
        .args(["-u", "-z"])
        .arg(folder)
        .output()?;
    let stderr = String::from_utf8_lossy(&unmount.stderr);
    match unmount.status.success() {
        true => Ok(true),
        false => Err(io::Error::other(stderr.trim().to_owned())),
    }
}

struct FuseHandler(Arc<Shared>);

fn kind(of: fs::FileType) -> FileType {
    FileType::from_std(of).unwrap_or(FileType::RegularFile)
}

fn attributes(number: u64, of: &Metadata) -> FileAttr {
    let changed = of.modified().unwrap_or(SystemTime::UNIX_EPOCH);
    FileAttr {
        ino: INodeNo(number),
        size: of.size(),
        blocks: of.blocks(),
        atime: changed,
        mtime: changed,
        ctime: changed,
        crtime: changed,
        kind: kind(of.file_type()),
        perm: (of.mode() & 0o7777) as u16,
        nlink: of.nlink() as u32,
        uid: of.uid(),
        gid: of.gid(),
        rdev: of.rdev() as u32,
        blksize: of.blksize() as u32,
        flags: 0,
    }
}

fn control_file_attributes() -> FileAttr {
    let time = SystemTime::UNIX_EPOCH;
    FileAttr {
        ino: INodeNo(CONTROL_INODE),
        size: 0,
        blocks: 0,
        atime: time,
        mtime: time,
        ctime: time,
        crtime: time,
        kind: FileType::RegularFile,
        perm: 0o600,
        nlink: 1,
        uid: rustix::process::getuid().as_raw(),
        gid: rustix::process::getgid().as_raw(),
        rdev: 0,
        blksize: 512,
        flags: 0,
    }
}

fn empty(reply: ReplyEmpty, result: io::Result<()>) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

fn entry(reply: ReplyEntry, found: io::Result<Metadata>) {
    match found {
        Ok(found) => reply.entry(&TTL, &attributes(found.ino(), &found), Generation(0)),
        Err(error) => reply.error(error.into()),
    }
}

impl Shared {
    fn path(&self, parent: u64, name: &OsStr) -> io::Result<PathBuf> {
        Ok(self.nodes.get(parent)?.proc_path().join(name))
    }

    fn found(&self, parent: u64, name: &OsStr) -> io::Result<Metadata> {
        let parent = self.nodes.get(parent)?;
        self.nodes.find(&parent, name)
    }

    fn attributes(&self, number: u64) -> io::Result<FileAttr> {
        let metadata = self.nodes.get(number)?.metadata()?;
        Ok(attributes(number, &metadata))
    }

    fn list(&self, number: u64) -> io::Result<OpenHandle> {
        let node = self.nodes.get(number)?;
        let entries = fs::read_dir(node.proc_path())?.map(|entry| {
            let entry = entry?;
            Ok((entry.ino(), kind(entry.file_type()?), entry.file_name()))
        });
        Ok(OpenHandle::Folder(Arc::new(
            entries.collect::<io::Result<_>>()?,
        )))
    }
}

/// Reads `size` bytes or up to the end of the file. The kernel would take a short read for EOF.
fn read(file: &File, offset: u64, size: u32) -> io::Result<Vec<u8>> {
    let mut data = vec![0; size as usize];
    let mut filled = 0;
    while filled < data.len() {
        match file.read_at(&mut data[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    data.truncate(filled);
    Ok(data)
}

impl Filesystem for FuseHandler {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if parent.0 == ROOT && name == CONTROL_FILE {
            return reply.entry(&TTL, &control_file_attributes(), Generation(0));
        }
        entry(reply, self.0.found(parent.0, name));
    }

    fn forget(&self, _: &Request, ino: INodeNo, nlookup: u64) {
        self.0.nodes.forget(ino.0, nlookup);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        if ino.0 == CONTROL_INODE {
            return reply.attr(&TTL, &control_file_attributes());
        }
        match self.0.attributes(ino.0) {
            Ok(attributes) => reply.attr(&TTL, &attributes),
            Err(error) => reply.error(error.into()),
        }
    }

    /// Ignores times and owners, which no member sets.
    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        SetAttr { mode, size, .. }: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        self.0.run_with_faults(ino.0, "setattr", move |target| {
            let changed = target.and_then(|(shared, node)| {
                if let Some(mode) = mode {
                    fs::set_permissions(
                        node.proc_path(),
                        Permissions::from_mode(mode.bits().into()),
                    )?;
                }
                if let Some(size) = size {
                    let file = node.open_file(true)?;
                    shared.layer.set_len(&node.path, &file, size)?;
                }
                shared.attributes(ino.0)
            });
            match changed {
                Ok(attributes) => reply.attr(&TTL, &attributes),
                Err(error) => reply.error(error.into()),
            }
        });
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let name = name.to_owned();
        self.0.run_with_faults(parent.0, "mkdir", move |target| {
            let made = target.and_then(|(shared, folder)| {
                let path = folder.proc_path().join(&name);
                DirBuilder::new()
                    .mode((mode - umask).bits().into())
                    .create(path)?;
                shared.nodes.find(folder, &name)
            });
            entry(reply, made);
        });
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.to_owned();
        self.0.run_with_faults(parent.0, "unlink", move |target| {
            let path = target.map(|(_, folder)| folder.proc_path().join(&name));
            empty(reply, path.and_then(fs::remove_file));
        });
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = name.to_owned();
        self.0.run_with_faults(parent.0, "rmdir", move |target| {
            let path = target.map(|(_, folder)| folder.proc_path().join(&name));
            empty(reply, path.and_then(fs::remove_dir));
        });
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if !flags.is_empty() {
            return reply.error(Errno::EINVAL);
        }
        let (name, newname) = (name.to_owned(), newname.to_owned());
        self.0.run_with_faults(parent.0, "rename", move |target| {
            let renamed = target.and_then(|(shared, folder)| {
                let from = folder.proc_path().join(&name);
                fs::rename(from, shared.path(newparent.0, &newname)?)
            });
            empty(reply, renamed);
        });
    }

    fn link(
        &self,
        _: &Request,
        ino: INodeNo,
        newparent: INodeNo,
        newname: &OsStr,
        reply: ReplyEntry,
    ) {
        let name = newname.to_owned();
        self.0.run_with_faults(ino.0, "link", move |target| {
            let linked = target.and_then(|(shared, node)| {
                let path = shared.path(newparent.0, &name)?;
                linkat(CWD, node.proc_path(), CWD, path, AtFlags::SYMLINK_FOLLOW)?;
                shared.found(newparent.0, &name)
            });
            entry(reply, linked);
        });
    }

    fn open(&self, _: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        if ino.0 == CONTROL_INODE {
            let number = self.0.insert_handle(OpenHandle::Control(Vec::new(), 0));
            return reply.opened(FileHandle(number), DIRECT_IO);
        }
        self.0.run_with_faults(ino.0, "open", move |target| {
            let opened = target.and_then(|(shared, node)| {
                let file = node.open_file(flags.acc_mode() != OpenAccMode::O_RDONLY)?;
                Ok(shared.insert_handle(OpenHandle::File(file)))
            });
            match opened {
                Ok(number) => reply.opened(FileHandle(number), DIRECT_IO),
                Err(error) => reply.error(error.into()),
            }
        });
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let name = name.to_owned();
        self.0.run_with_faults(parent.0, "create", move |target| {
            let created = target.and_then(|(shared, folder)| {
                let mut options = File::options();
                options.read(true).write(true).create(true);
                options.mode((mode - umask).bits().into());
                // Pass `O_EXCL` through.
                options.custom_flags(flags.0 & OFlags::EXCL.bits() as i32);
                let file = options.open(folder.proc_path().join(&name))?;
                let found = shared.nodes.find(folder, &name)?;
                Ok((
                    found,
                    shared.insert_handle(OpenHandle::File(Arc::new(file))),
                ))
            });
            match created {
                Ok((found, number)) => reply.created(
                    &TTL,
                    &attributes(found.ino(), &found),
                    Generation(0),
                    FileHandle(number),
                    DIRECT_IO,
                ),
                Err(error) => reply.error(error.into()),
            }
        });
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        if ino.0 == CONTROL_INODE {
            let hits = self.0.hits(fh.0).to_be_bytes();
            return reply.data(if offset == 0 { &hits } else { &[] });
        }
        self.0.run_with_faults(ino.0, "read", move |target| {
            let file = target.and_then(|(shared, _)| shared.file(fh.0));
            match file.and_then(|file| read(&file, offset, size)) {
                Ok(data) => reply.data(&data),
                Err(error) => reply.error(error.into()),
            }
        });
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let size = data.len() as u32;
        let send_reply = move |result: io::Result<()>| match result {
            Ok(()) => reply.written(size),
            Err(error) => reply.error(error.into()),
        };
        if ino.0 == CONTROL_INODE {
            if data == END_FAULT {
                self.0.close(fh.0);
                return send_reply(Ok(()));
            }
            let fault = serde_json::from_slice(data).map_err(io::Error::from);
            return send_reply(fault.and_then(|fault| self.0.add_fault(fh.0, fault)));
        }
        let data = data.to_vec();
        self.0.run_with_faults(ino.0, "write", move |target| {
            send_reply(target.and_then(|(shared, node)| {
                let file = shared.file(fh.0)?;
                shared.layer.write(&node.path, &file, offset, &data)
            }));
        });
    }

    /// A flush does not end a control file's faults: every child of its writer sends one at `exec`.
    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.0.close(fh.0);
        reply.ok();
    }

    fn fsync(&self, _: &Request, ino: INodeNo, fh: FileHandle, data: bool, reply: ReplyEmpty) {
        self.0.run_with_faults(ino.0, "fsync", move |target| {
            let synced =
                target.and_then(|(shared, _)| shared.layer.sync(&*shared.file(fh.0)?, data));
            empty(reply, synced);
        });
    }

    fn fallocate(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        length: u64,
        mode: fuser::FallocateFlags,
        reply: ReplyEmpty,
    ) {
        self.0.run_with_faults(ino.0, "fallocate", move |target| {
            let mode = FallocateFlags::from_bits_retain(mode.bits() as u32);
            let allocated = target.and_then(|(shared, node)| {
                let (layer, file) = (&shared.layer, shared.file(fh.0)?);
                layer.allocate(&node.path, &file, mode, offset, length)
            });
            empty(reply, allocated);
        });
    }

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        match self.0.list(ino.0) {
            Ok(list) => reply.opened(FileHandle(self.0.insert_handle(list)), FopenFlags::empty()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn readdir(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let entries = match self.0.folder(fh.0) {
            Ok(entries) => entries,
            Err(error) => return reply.error(error.into()),
        };
        let dots = [".", ".."].map(|name| (ino.0, FileType::Directory, OsStr::new(name)));
        let entries = entries
            .iter()
            .map(|(number, kind, name)| (*number, *kind, name.as_os_str()));
        let skip = usize::try_from(offset).unwrap_or(usize::MAX);
        for (at, (number, kind, name)) in dots.into_iter().chain(entries).enumerate().skip(skip) {
            if reply.add(INodeNo(number), at as u64 + 1, kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, fh: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.0.close(fh.0);
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.0.run_with_faults(ino.0, "fsyncdir", move |target| {
            let synced = target
                .and_then(|(shared, node)| shared.layer.sync(&*node.open_file(false)?, false));
            empty(reply, synced);
        });
    }

    fn statfs(&self, _: &Request, ino: INodeNo, reply: ReplyStatfs) {
        let stats = self.0.nodes.get(ino.0).and_then(|node| {
            let mut of = statvfs(node.proc_path())?;
            if let Some((total, free)) = self.0.layer.space(&node.path) {
                of.f_blocks = total / of.f_frsize;
                (of.f_bfree, of.f_bavail) = (free / of.f_frsize, free / of.f_frsize);
            }
            if self.0.effect(&node.path, "statfs") == Some(NO_SPACE) {
                (of.f_bfree, of.f_bavail) = (0, 0);
            }
            Ok(of)
        });
        match stats {
            Ok(of) => reply.statfs(
                of.f_blocks,
                of.f_bfree,
                of.f_bavail,
                of.f_files,
                of.f_ffree,
                of.f_bsize as u32,
                of.f_namemax as u32,
                of.f_frsize as u32,
            ),
            Err(error) => reply.error(error.into()),
        }
    }
}

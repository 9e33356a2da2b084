//! A folder that is written through its descriptor.
//!
//! A folder can move between a check and a write. A write by path would then recreate the old path,
//! or change the folder that has taken it. A write through the descriptor follows the folder.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use crate::folder_identity::is_same_dir;
use crate::state_dir::{StateDirError, io_error};

#[derive(Debug)]
pub(crate) struct OpenFolder {
    path: PathBuf,
    descriptor: File,
}

impl OpenFolder {
    pub(crate) fn open(path: &Path) -> Result<Self, StateDirError> {
        Ok(Self {
            path: path.to_owned(),
            descriptor: File::open(path).map_err(io_error("cannot open", path))?,
        })
    }

    /// The path that it had when it was opened.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn has_moved(&self) -> bool {
        !is_same_dir(&self.path, &self.descriptor_path())
    }

    /// A path that leads this process to `file` wherever the folder is now. `file` is below
    /// [`OpenFolder::path`].
    pub(crate) fn follow(&self, file: &Path) -> PathBuf {
        let relative = file.strip_prefix(&self.path);
        let relative = relative.expect("the file is in the folder");
        self.descriptor_path().join(relative)
    }

    /// Calls `write` with the path that follows `file`. An error names `file` itself.
    pub(crate) fn write(
        &self,
        file: &Path,
        write: impl FnOnce(&Path) -> Result<(), StateDirError>,
    ) -> Result<(), StateDirError> {
        write(&self.follow(file)).map_err(|error| match error {
            StateDirError::Io { what, source, .. } => io_error(what, file)(source),
            other => other,
        })
    }

    fn descriptor_path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.descriptor.as_raw_fd()).into()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::state_dir::{Durability, replace_file};

    #[test]
    fn a_write_follows_a_moved_folder() {
        let temp = tempfile::tempdir().unwrap();
        let (old, new) = (temp.path().join("old"), temp.path().join("new"));
        fs::create_dir(&old).unwrap();
        let folder = OpenFolder::open(&old).unwrap();
        assert!(!folder.has_moved());

        fs::rename(&old, &new).unwrap();
        fs::create_dir(&old).unwrap();
        let write = |path: &Path| replace_file(path, b"kept", Durability::Machine);
        folder.write(&old.join("pods/a"), write).unwrap();
        assert!(folder.has_moved());
        assert_eq!(fs::read(new.join("pods/a")).unwrap(), b"kept");
        assert_eq!(fs::read_dir(&old).unwrap().count(), 0);

        let below_a_file = old.join("pods/a/b");
        let error = folder.write(&below_a_file, write).unwrap_err().to_string();
        assert!(error.contains(below_a_file.to_str().unwrap()), "{error}");
    }
}

//! Creates objects. On a volume they are files that other users cannot read, because a backup holds
//! values in clear text.

use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;

use anyhow::Result;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStoreExt, PutPayload};

use crate::store::{BackupStore, StoreError};

const FILE_MODE: u32 = 0o640;

impl BackupStore {
    /// Writes a whole object.
    pub(crate) fn put(&self, path: &Path, payload: PutPayload) -> Result<()> {
        if self.volume.is_none() {
            return self.wait(self.objects.put(path, payload)).map(drop);
        }
        let mut upload = self.put_multipart(path)?;
        self.wait(upload.put_part(payload))?;
        self.wait(upload.complete()).map(drop)
    }

    /// Starts an upload. A file gets its mode while it is still empty.
    pub(crate) fn put_multipart(&self, path: &Path) -> Result<Box<dyn MultipartUpload>> {
        let upload = self.wait(self.objects.put_multipart(path))?;
        let Some(volume) = &self.volume else {
            return Ok(upload);
        };
        // `LocalFileSystem` stages a file as `NAME#N`, with the lowest free number.
        for number in 1u32.. {
            let staged = volume.join(format!("{path}#{number}"));
            let Err(error) = fs::set_permissions(&staged, Permissions::from_mode(FILE_MODE)) else {
                continue;
            };
            match error.kind() {
                ErrorKind::NotFound => break,
                // Another user's leftover, or a file system such as SMB whose mount sets the mode.
                ErrorKind::PermissionDenied | ErrorKind::Unsupported if staged.exists() => {}
                _ => return Err(StoreError(format!("{}: {error}", staged.display())).into()),
            }
        }
        Ok(upload)
    }
}

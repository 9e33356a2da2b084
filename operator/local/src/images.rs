//! Maps container images to local binaries. Part of `quorate up`, which runs pods as local processes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;

use crate::background_build::BackgroundBuild;

/// The table of `--image NAME=PATH`, and where to look without an entry.
#[derive(Clone, Debug, Default)]
pub struct Images {
    table: BTreeMap<String, PathBuf>,
    own_folder: Option<PathBuf>,
    search: OsString,
}

/// Why an image has no binary.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// An `--image` entry names a file that is not executable.
    #[error("--image maps `{image}` to {}, which is not an executable file; correct the path", path.display())]
    NotExecutable {
        image: String,
        /// The path from `--image`.
        path: PathBuf,
    },
    /// The kind's default binary is not built yet.
    #[error("`{binary}` is still being built; `make up` shows the progress")]
    Building {
        /// The kind's own binary.
        binary: String,
    },
    /// The kind's default binary was not found.
    #[error(
        "no binary for image `{image}`: there is no `{binary}` {}on PATH; build or install it, or name one with --image {image}=PATH",
        own_folder_text(own_folder)
    )]
    NotFound {
        image: String,
        /// The kind's own binary.
        binary: String,
        /// The folder of `quorate` itself.
        own_folder: Option<PathBuf>,
    },
}

fn own_folder_text(own_folder: &Option<PathBuf>) -> String {
    own_folder.as_ref().map_or_else(String::new, |folder| {
        format!("in {} nor ", folder.display())
    })
}

impl Images {
    /// The table, and the places of a kind's own binary: `own_folder` first, then the folders of `search` (a PATH).
    #[must_use]
    pub fn new(
        table: BTreeMap<String, PathBuf>,
        own_folder: Option<PathBuf>,
        search: OsString,
    ) -> Self {
        Self {
            table,
            own_folder,
            search,
        }
    }

    /// Resolves images by this table, then next to this executable, then on PATH.
    ///
    /// # Errors
    /// If an entry of the table is not executable.
    pub fn beside_current_exe(table: Vec<(String, PathBuf)>) -> anyhow::Result<Self> {
        let mut entries = BTreeMap::new();
        for (name, path) in table {
            // Members have another working directory, so the path must be absolute.
            let path = path
                .canonicalize()
                .with_context(|| format!("--image {name}={}", path.display()))?;
            entries.insert(name, path);
        }
        let executable = std::env::current_exe().ok();
        let own_folder = executable.and_then(|path| Some(path.parent()?.to_owned()));
        let images = Self::new(
            entries,
            own_folder,
            std::env::var_os("PATH").unwrap_or_default(),
        );
        images.check_table()?;
        Ok(images)
    }

    /// The build that is still adding binaries beside `quorate`, if any.
    pub(crate) fn background_build(&self) -> Option<BackgroundBuild> {
        BackgroundBuild::running_in(self.own_folder.as_ref()?)
    }

    /// Validates all `--image` entries up front.
    ///
    /// # Errors
    /// If one is not executable.
    pub fn check_table(&self) -> Result<(), ImageError> {
        self.table
            .keys()
            .try_for_each(|image| self.resolve(image, "").map(drop))
    }

    /// The binary of `image`: the table's, else the kind's own.
    ///
    /// # Errors
    /// If no binary is found.
    pub fn resolve(&self, image: &str, binary: &str) -> Result<PathBuf, ImageError> {
        if let Some(path) = self.table.get(image) {
            return match is_program(path) {
                true => Ok(path.clone()),
                false => Err(ImageError::NotExecutable {
                    image: image.to_owned(),
                    path: path.clone(),
                }),
            };
        }
        // PATH is not searched meanwhile: it may hold another release.
        let is_missing = |folder: &PathBuf| !is_program(&folder.join(binary));
        if self.background_build().is_some() && self.own_folder.as_ref().is_some_and(is_missing) {
            return Err(ImageError::Building {
                binary: binary.to_owned(),
            });
        }
        let search_dirs = self
            .own_folder
            .iter()
            .cloned()
            .chain(std::env::split_paths(&self.search));
        search_dirs
            .map(|folder| folder.join(binary))
            .find(|path| is_program(path))
            .ok_or_else(|| ImageError::NotFound {
                image: image.to_owned(),
                binary: binary.to_owned(),
                own_folder: self.own_folder.clone(),
            })
    }
}

pub(crate) fn is_program(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn program(path: PathBuf) -> PathBuf {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    #[test]
    fn a_binary_that_is_being_built_is_not_taken_from_path() {
        let temp = tempfile::tempdir().unwrap();
        let (own_folder, on_path) = (temp.path().to_owned(), temp.path().join("path"));
        program(on_path.join("a"));
        let images = Images::new(BTreeMap::new(), Some(own_folder.clone()), on_path.into());
        let progress = own_folder.join(crate::background_build::PROGRESS_FILE);
        let progress = fs::File::create(progress).unwrap();
        progress.lock().unwrap();
        assert_eq!(
            images.resolve("a:1", "a"),
            Err(ImageError::Building { binary: "a".into() })
        );
        let built = program(own_folder.join("a"));
        assert_eq!(images.resolve("a:1", "a"), Ok(built));
    }

    #[test]
    fn the_table_comes_first_then_beside_then_path() {
        let temp = tempfile::tempdir().unwrap();
        let (own_folder, on_path) = (temp.path().join("beside"), temp.path().join("path"));
        let listed = program(temp.path().join("v2"));
        let table = BTreeMap::from([
            ("a:2".to_owned(), listed.clone()),
            ("bad".to_owned(), temp.path().join("none")),
        ]);
        let images = Images::new(table, Some(own_folder.clone()), on_path.clone().into());
        assert_eq!(images.resolve("a:2", "a").unwrap(), listed);
        assert!(matches!(
            images.resolve("bad", "a"),
            Err(ImageError::NotExecutable { .. })
        ));
        assert!(matches!(
            images.check_table(),
            Err(ImageError::NotExecutable { .. })
        ));
        let missing = images.resolve("a:1", "a").unwrap_err().to_string();
        assert!(
            missing.contains("--image a:1=PATH")
                && missing.contains(&*own_folder.to_string_lossy()),
            "{missing}"
        );
        let found = program(on_path.join("a"));
        assert_eq!(images.resolve("a:1", "a").unwrap(), found);
        let found = program(own_folder.join("a"));
        assert_eq!(images.resolve("a:1", "a").unwrap(), found);
        fs::set_permissions(&found, fs::Permissions::from_mode(0o644)).unwrap();
        assert_eq!(images.resolve("a:1", "a").unwrap(), on_path.join("a"));
    }
}

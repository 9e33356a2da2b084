//! The cargo workspace around the current folder.

use std::path::PathBuf;

use anyhow::{Context, Result};

/// The workspace's packages and folders, without dependencies.
pub fn workspace() -> Result<cargo_metadata::Metadata> {
    cargo_metadata::MetadataCommand::new()
        .no_deps()
        .exec()
        .context("cargo metadata failed: start this inside the repository")
}

/// The workspace root, looked up at run time because clones that share a target folder share this binary.
pub fn root() -> Result<PathBuf> {
    Ok(workspace()?.workspace_root.into())
}

/// Cargo's target folder.
pub fn target_folder() -> Result<PathBuf> {
    Ok(workspace()?.target_directory.into())
}

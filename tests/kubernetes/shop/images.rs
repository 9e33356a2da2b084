//! Images of applications, built without Docker and loaded into the test cluster.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use quorate_cluster::Running;
use quorate_cluster::archive::{File, Image};

use crate::cluster::run;
use crate::install::path;

/// Python with the shop's packages and code.
pub const PYTHON: &str = "quorate.local/shop:1.0";
/// Debian's nginx with its default configuration. It runs as root, on port 80.
pub const NGINX: &str = "quorate.local/nginx:debian";

pub fn load_python() -> Result<()> {
    load_shop(PYTHON, "")
}

/// Loads the shop, with `patch` appended to its app.py.
pub fn load_shop(name: &str, patch: &str) -> Result<()> {
    let mut code = files(Path::new(&path("examples/shop")), Path::new("/"))?;
    code.retain(|file| file.path.extension().is_some_and(|it| it == "py"));
    for file in code.iter_mut().filter(|it| it.path.ends_with("app.py")) {
        file.content.extend(patch.bytes());
    }
    load(&Image {
        name: name.into(),
        env: vec!["PYTHONPATH=/packages".into()],
        layers: vec![files(&rootfs("python")?, Path::new("/"))?, code],
        ..Image::default()
    })
}

pub fn load_nginx() -> Result<()> {
    load(&Image {
        name: NGINX.into(),
        entrypoint: ["/usr/sbin/nginx", "-g", "daemon off;"]
            .map(Into::into)
            .into(),
        runs_as_root: true,
        layers: vec![files(&rootfs("nginx")?, Path::new("/"))?],
        ..Image::default()
    })
}

/// The folder with an image's files.
pub fn rootfs(name: &str) -> Result<PathBuf> {
    let mut script = Command::new(path("tests/kubernetes/shop/rootfs.sh"));
    script.arg(name);
    Ok(run(script)?.into())
}

/// The files below `folder`, as the contents of `target` in an image.
pub fn files(folder: &Path, target: &Path) -> Result<Vec<File>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (metadata, path) = (entry.metadata()?, target.join(entry.file_name()));
        ensure!(!metadata.is_symlink(), "{} is a link", path.display());
        if metadata.is_dir() {
            found.extend(files(&entry.path(), &path)?);
        } else {
            let mode = metadata.permissions().mode() & 0o777;
            found.push(File {
                path,
                mode,
                content: fs::read(entry.path())?,
            });
        }
    }
    Ok(found)
}

pub fn load(image: &Image) -> Result<()> {
    let archive = tempfile::NamedTempFile::new()?;
    fs::write(&archive, image.archive()?.0)?;
    Running::find()?.load(archive.path())
}

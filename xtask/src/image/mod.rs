//! `cargo xtask image`: builds one small container image with every shipped binary, without Docker.

mod busybox;
#[cfg(test)]
mod docker;
#[cfg(test)]
mod tilt;

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use cargo_metadata::Metadata;
use quorate_cluster::archive::{self, File, Image};
use quorate_cluster::{pod_network, program};
use quorate_plan::USER;

use crate::say::say;
use crate::shipped::{self, Profile};

/// The image name that the examples use.
pub const NAME: &str = shipped::IMAGE;

/// Options of `cargo xtask image`.
#[derive(Debug, Default, clap::Args)]
pub struct BuildImage {
    /// The image's name.
    #[arg(long, value_name = "NAME", default_value = NAME, default_value_if("net", "true", pod_network::IMAGE))]
    tag: String,
    /// Build the image of the optional pod network, quorate.local/quorate-net:dev, instead.
    #[arg(long, conflicts_with_all = ["bin", "no_shell", "env"])]
    net: bool,
    /// The cargo profile of the binaries.
    #[arg(long, value_enum, default_value_t = Profile::Release)]
    profile: Profile,
    /// Use this file in place of a binary, for tests of broken images.
    #[arg(long, value_name = "BINARY=PATH", value_parser = replacement)]
    bin: Vec<(String, PathBuf)>,
    /// Include only BusyBox and the binaries that --bin names, which loads much faster.
    #[arg(long, requires = "bin")]
    alone: bool,
    /// Leave out BusyBox, which only the jobs on JobQueue workers need.
    #[arg(long)]
    no_shell: bool,
    /// Set an environment variable in the image.
    #[arg(long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Use the existing binaries without building.
    #[arg(long)]
    no_build: bool,
    /// Write the archive without loading it into the running cluster.
    #[arg(long)]
    no_load: bool,
    /// Path of the archive, which `docker load` also accepts. Defaults to the binaries' folder.
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Write the image's files to this new folder instead of an archive, for the Dockerfile.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["output", "tag"])]
    directory: Option<PathBuf>,
}

fn replacement(text: &str) -> Result<(String, PathBuf), String> {
    let (name, path) = text
        .split_once('=')
        .ok_or("write BINARY=PATH, as quorate-operator=/tmp/broken")?;
    Ok((name.to_owned(), path.into()))
}

/// The image of the binaries that the profile has built.
pub fn of_built(tag: String, profile: Profile, workspace: &Metadata) -> Result<Image> {
    let options = BuildImage {
        tag,
        profile,
        ..BuildImage::default()
    };
    options.image(workspace)
}

impl BuildImage {
    /// Builds the image.
    pub fn run(&self, workspace: &Metadata) -> Result<()> {
        let load = !self.no_load && self.directory.is_none();
        // Before the build, which may take minutes.
        let cluster = load
            .then(quorate_cluster::Running::find)
            .transpose()
            .context(
                "the image is loaded into the running cluster; use --no-load to only build it",
            )?;
        let image = if self.net {
            self.net_image(workspace)?
        } else {
            if !self.no_build {
                self.profile.build(workspace)?;
            }
            self.image(workspace)?
        };
        if let Some(folder) = &self.directory {
            return lay_out(&image, folder);
        }
        let archive = self.write(&image, workspace)?;
        if let Some(cluster) = cluster {
            let started = Instant::now();
            cluster.load(&archive)?;
            let seconds = started.elapsed().as_secs_f64();
            say(format!("loaded into every node in {seconds:.1} s"))?;
        }
        Ok(())
    }

    /// Writes the archive, and prints its contents.
    fn write(&self, image: &Image, workspace: &Metadata) -> Result<PathBuf> {
        let path = self.output.clone().unwrap_or_else(|| {
            let file = format!("{}.tar", self.tag.replace(['/', ':'], "-"));
            self.profile.folder(workspace).join(file)
        });
        let (archive, digest) = image.archive()?;
        std::fs::write(&path, &archive)
            .with_context(|| format!("cannot write {}", path.display()))?;
        for file in image.layers.iter().flatten() {
            say(format!("  {}", file.path.display()))?;
        }
        say(format!(
            "{} is {digest}, {:.1} MB, in {}",
            self.tag,
            archive.len() as f64 / 1e6,
            path.display()
        ))?;
        Ok(path)
    }

    fn net_image(&self, workspace: &Metadata) -> Result<Image> {
        if !self.no_build {
            pod_network::build(self.profile)?;
        }
        let binary = self.profile.folder(workspace).join(pod_network::NAME);
        pod_network::image(&self.tag, &binary)
    }

    /// One shared base layer, and one layer per binary.
    fn image(&self, workspace: &Metadata) -> Result<Image> {
        let binaries = shipped::binaries(workspace)?;
        for (name, _) in &self.bin {
            let list = binaries.join(", ");
            ensure!(
                binaries.contains(name),
                "unknown binary {name}; the binaries are {list}"
            );
        }
        let (mut libraries, mut layers) = (BTreeSet::new(), vec![users()]);
        for name in &binaries {
            let given = self.bin.iter().find(|(given, _)| given == name);
            if self.alone && given.is_none() {
                continue;
            }
            let path = given.map_or_else(
                || self.profile.folder(workspace).join(name),
                |(_, path)| path.clone(),
            );
            if !path.is_file() {
                bail!(
                    "{} does not exist: omit --no-build, or name another file with --bin",
                    path.display()
                );
            }
            libraries.extend(program::libraries(&path)?);
            layers.push(vec![File {
                path: Path::new(archive::PROGRAMS).join(name),
                mode: 0o755,
                content: match self.profile {
                    Profile::Release => program::stripped(&path)?,
                    Profile::Dev => program::without_symbols(&path)?,
                },
            }]);
        }
        for path in libraries {
            layers[0].push(File {
                content: std::fs::read(&path)?,
                mode: 0o755,
                path: program::path_in_image(&path),
            });
        }
        let mut image = Image {
            name: self.tag.clone(),
            // Each pod specifies its binary.
            entrypoint: Vec::new(),
            env: self.env.clone(),
            layers,
            empty_folders: vec![("/tmp".into(), 0o1777)],
            ..Image::default()
        };
        if !self.no_shell {
            busybox::add_to(&mut image)?;
        }
        Ok(image)
    }
}

/// The user's name, for programs that look it up. The container runtime takes `HOME` from here.
fn users() -> Vec<File> {
    let file = |path: &str, content: String| File {
        path: path.into(),
        mode: 0o644,
        content: content.into(),
    };
    vec![
        file(
            "/etc/passwd",
            format!(
                "root:x:0:0:root:/:/sbin/nologin\nnonroot:x:{USER}:{USER}:nonroot:/tmp:/sbin/nologin\n"
            ),
        ),
        file("/etc/group", format!("root:x:0:\nnonroot:x:{USER}:\n")),
    ]
}

fn lay_out(image: &Image, root: &Path) -> Result<()> {
    std::fs::create_dir(root).with_context(|| format!("cannot create {}", root.display()))?;
    for file in image.layers.iter().flatten() {
        let path = root.join(file.path.strip_prefix("/")?);
        std::fs::create_dir_all(path.parent().context("no parent folder")?)?;
        std::fs::write(&path, &file.content)?;
        std::fs::set_permissions(&path, PermissionsExt::from_mode(file.mode))?;
    }
    for (path, mode) in &image.empty_folders {
        let path = root.join(path.strip_prefix("/")?);
        std::fs::create_dir(&path)?;
        std::fs::set_permissions(&path, PermissionsExt::from_mode(*mode))?;
    }
    for (path, target) in &image.links {
        let path = root.join(path.strip_prefix("/")?);
        std::fs::create_dir_all(path.parent().context("no parent folder")?)?;
        std::os::unix::fs::symlink(target, path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn made(arguments: &[&str]) -> Result<Image> {
        #[derive(clap::Parser)]
        struct Line {
            #[command(flatten)]
            make: BuildImage,
        }
        let line = [&["image", "--no-shell"], arguments].concat();
        let line = <Line as clap::Parser>::try_parse_from(line)?;
        line.make.image(&crate::workspace()?)
    }

    /// Uses a small program in place of every binary, so that nothing needs building.
    fn replaced() -> Vec<String> {
        let names = shipped::binaries(&crate::workspace().unwrap()).unwrap();
        let bin = |name: &String| format!("--bin={name}=/bin/true");
        names.iter().map(bin).collect()
    }

    #[test]
    fn the_image_has_a_binary_per_layer_and_their_libraries_once() {
        let replaced = replaced();
        let arguments: Vec<&str> = replaced.iter().map(String::as_str).collect();
        let image = made(&arguments).unwrap();
        assert_eq!(image.layers.len(), 1 + replaced.len());
        let paths = || image.layers.iter().flatten().map(|file| &file.path);
        assert_eq!(paths().collect::<BTreeSet<_>>().len(), paths().count());
        assert!(paths().any(|path| path == Path::new("/usr/local/bin/quorate-raft-cluster")));
        assert!(paths().any(|path| path == Path::new("/etc/passwd")));
        assert!(image.links.is_empty());
        assert!(image.entrypoint.is_empty());

        assert_eq!(made(&["--alone", arguments[0]]).unwrap().layers.len(), 2);

        let folder = tempfile::tempdir().unwrap();
        lay_out(&image, &folder.path().join("root")).unwrap();
        assert!(folder.path().join("root/usr/local/bin/quorate").exists());
        let tmp = folder.path().join("root/tmp").metadata().unwrap();
        assert_eq!(tmp.permissions().mode() & 0o1777, 0o1777);
    }

    #[test]
    fn errors_name_the_missing_binary_and_the_fix() {
        let unknown = made(&["--bin", "quorate-radio=/bin/true"]).unwrap_err();
        assert!(
            unknown.to_string().contains("quorate-raft-cluster"),
            "{unknown}"
        );
        let missing_binary = made(&["--bin", "quorate=/nowhere"]).unwrap_err();
        assert!(
            missing_binary.to_string().contains("--no-build"),
            "{missing_binary}"
        );
        let form = made(&["--bin", "quorate"]).unwrap_err();
        assert!(form.to_string().contains("BINARY=PATH"), "{form}");
    }
}

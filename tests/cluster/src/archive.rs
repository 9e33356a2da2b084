//! Writes a container image as an OCI archive. Like that of `docker save`, it also has Docker's
//! older manifest. The same files give the same bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use quorate_plan::USER;
use serde_json::json;
use sha2::{Digest, Sha256};

/// The directory of the binaries.
pub const PROGRAMS: &str = "/usr/local/bin";

/// The `PATH` of every image.
pub const PATH: &str = "/usr/local/bin:/usr/bin:/bin";

const MANIFEST: &str = "manifest.v1+json";

/// A container image.
#[derive(Debug, Default)]
pub struct Image {
    /// The image reference, such as `quorate.local/quorate:dev`.
    pub name: String,
    /// The default command; empty if the pod must specify one.
    pub entrypoint: Vec<String>,
    /// Whether it runs as root. Only test images and quorate-net's do.
    pub runs_as_root: bool,
    /// Environment variables as `NAME=VALUE`, in addition to PATH.
    pub env: Vec<String>,
    /// Files that change together share a layer, so that images can share unchanged layers.
    pub layers: Vec<Vec<File>>,
    /// The targets of symbolic links, by absolute path. They belong to the first layer.
    pub links: BTreeMap<PathBuf, PathBuf>,
    /// Empty folders in `/`, with their permissions. They belong to the first layer.
    pub empty_folders: Vec<(PathBuf, u32)>,
}

/// A file of an image, owned by root.
#[derive(Clone, Debug)]
pub struct File {
    /// Its absolute path in the image.
    pub path: PathBuf,
    /// Its permissions.
    pub mode: u32,
    /// The contents.
    pub content: Vec<u8>,
}

impl Image {
    /// The archive, and the digest that Docker and Kubernetes know the image by.
    pub fn archive(&self) -> Result<(Vec<u8>, String)> {
        let mut image = tar::Builder::new(Vec::new());
        let mut layers = Vec::new();
        let mut links = self.links.clone();
        let mut folders = self.empty_folders.as_slice();
        for layer in &self.layers {
            let layer = tar_of(
                layer,
                &std::mem::take(&mut links),
                std::mem::take(&mut folders),
            )?;
            layers.push(append_blob(&mut image, "layer.v1.tar", &layer)?);
        }
        let digests = Vec::from_iter(layers.iter().map(|layer| &layer.digest));
        let mut env = vec![format!("PATH={PATH}")];
        env.extend(self.env.iter().cloned());
        let user = if self.runs_as_root { 0 } else { USER };
        let config = json!({
            "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
            "os": "linux",
            "config": {
                "User": format!("{user}:{user}"),
                "Env": env,
                "Entrypoint": self.entrypoint,
            },
            "rootfs": {"type": "layers", "diff_ids": digests},
        })
        .to_string();
        let config = append_blob(&mut image, "config.v1+json", config.as_bytes())?;
        let manifest = json!({
            "schemaVersion": 2, "mediaType": media_type(MANIFEST),
            "config": config, "layers": layers,
        });
        let mut manifest = json!(append_blob(
            &mut image,
            MANIFEST,
            manifest.to_string().as_bytes()
        )?);
        let name = qualified(&self.name);
        manifest["annotations"] =
            json!({ "io.containerd.image.name": name, "org.opencontainers.image.ref.name": name });
        let paths = Vec::from_iter(layers.iter().map(Descriptor::path));
        let docker = json!([{ "Config": config.path(), "RepoTags": [self.name], "Layers": paths }]);
        for (path, content) in [
            ("oci-layout", json!({ "imageLayoutVersion": "1.0.0" })),
            (
                "index.json",
                json!({ "schemaVersion": 2, "manifests": [manifest] }),
            ),
            ("manifest.json", docker),
        ] {
            append(&mut image, path, 0o644, content.to_string().as_bytes())?;
        }
        Ok((image.into_inner()?, config.digest))
    }
}

/// An OCI content descriptor.
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    media_type: String,
    digest: String,
    size: usize,
}

impl Descriptor {
    fn path(&self) -> String {
        format!("blobs/{}", self.digest.replace(':', "/"))
    }
}

fn media_type(suffix: &str) -> String {
    format!("application/vnd.oci.image.{suffix}")
}

fn append_blob(image: &mut tar::Builder<Vec<u8>>, suffix: &str, data: &[u8]) -> Result<Descriptor> {
    let descriptor = Descriptor {
        media_type: media_type(suffix),
        digest: format!("sha256:{}", sha256(data)),
        size: data.len(),
    };
    append(image, descriptor.path(), 0o644, data)?;
    Ok(descriptor)
}

/// The name with the default registry and tag. The kubelet asks for that, and containerd does not
/// add them to a name in an OCI index.
fn qualified(name: &str) -> String {
    let registry = match name.split_once('/') {
        Some((host, _)) if host.contains(['.', ':']) || host == "localhost" => "",
        Some(_) => "docker.io/",
        None => "docker.io/library/",
    };
    let has_tag = name.rfind(':') > name.rfind('/');
    format!("{registry}{name}{}", if has_tag { "" } else { ":latest" })
}

fn tar_of(
    files: &[File],
    links: &BTreeMap<PathBuf, PathBuf>,
    empty_folders: &[(PathBuf, u32)],
) -> Result<Vec<u8>> {
    let mut layer = tar::Builder::new(Vec::new());
    let mut files: Vec<&File> = files.iter().collect();
    files.sort_by_key(|file| &file.path);
    let inside = |path: &Path| -> Result<PathBuf> {
        let inside = path.strip_prefix("/");
        Ok(inside
            .with_context(|| format!("{} is not an absolute path", path.display()))?
            .into())
    };
    // Directories get explicit entries, or the extractor would choose their permissions.
    let folders: BTreeSet<&Path> = files
        .iter()
        .map(|file| &file.path)
        .chain(links.keys())
        .flat_map(|path| path.ancestors().skip(1))
        .filter(|folder| folder.parent().is_some())
        .collect();
    let folders = folders.into_iter().map(|folder| (folder, 0o755));
    for (folder, mode) in folders.chain(
        empty_folders
            .iter()
            .map(|(path, mode)| (path.as_path(), *mode)),
    ) {
        let mut header = header(mode);
        header.set_entry_type(tar::EntryType::Directory);
        layer.append_data(&mut header, inside(folder)?, std::io::empty())?;
    }
    for file in files {
        append(&mut layer, inside(&file.path)?, file.mode, &file.content)?;
    }
    for (path, target) in links {
        let mut header = header(0o777);
        header.set_entry_type(tar::EntryType::Symlink);
        layer.append_link(&mut header, inside(path)?, target)?;
    }
    Ok(layer.into_inner()?)
}

/// Appends a file that belongs to root and has no timestamp.
pub fn append(
    archive: &mut tar::Builder<impl std::io::Write>,
    path: impl AsRef<Path>,
    mode: u32,
    data: &[u8],
) -> Result<()> {
    let mut header = header(mode);
    header.set_size(data.len() as u64);
    Ok(archive.append_data(&mut header, path, data)?)
}

/// A header with owner root and no timestamp.
fn header(mode: u32) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(0);
    header
}

/// The digest in hexadecimal.
pub fn sha256(data: &[u8]) -> String {
    Sha256::digest(data)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    fn image(files: &[(&str, &str)]) -> Image {
        let file = |(path, content): &(&str, &str)| File {
            path: path.into(),
            mode: 0o755,
            content: (*content).into(),
        };
        Image {
            name: "quorate.local/x:1".into(),
            layers: vec![files.iter().map(file).collect()],
            ..Image::default()
        }
    }

    fn entries(archive: &[u8]) -> BTreeMap<String, (u32, Vec<u8>)> {
        let mut archive = tar::Archive::new(archive);
        let read = |entry: std::io::Result<tar::Entry<'_, &[u8]>>| {
            let mut entry = entry.unwrap();
            let path = entry.path().unwrap().display().to_string();
            let mut content = Vec::new();
            entry.read_to_end(&mut content).unwrap();
            (path, (entry.header().mode().unwrap(), content))
        };
        archive.entries().unwrap().map(read).collect()
    }

    #[test]
    fn the_same_files_in_any_order_give_the_same_image() {
        let one = image(&[("/bin/a", "1"), ("/bin/b", "2")]);
        let two = image(&[("/bin/b", "2"), ("/bin/a", "1")]);
        assert_eq!(one.archive().unwrap(), two.archive().unwrap());
        let other = image(&[("/bin/a", "1"), ("/bin/b", "3")]);
        assert_ne!(one.archive().unwrap().1, other.archive().unwrap().1);
    }

    #[test]
    fn the_manifest_and_config_are_linked_and_the_user_is_not_root() {
        let image = Image {
            env: vec!["A=1".into()],
            ..image(&[("/bin/a", "1")])
        };
        let (archive, digest) = image.archive().unwrap();
        let entries = entries(&archive);
        let json =
            |name: &str| -> serde_json::Value { serde_json::from_slice(&entries[name].1).unwrap() };
        let manifest = &json("manifest.json")[0];
        let config = manifest["Config"].as_str().unwrap();
        assert_eq!(format!("sha256:{}", sha256(&entries[config].1)), digest);
        let layer = manifest["Layers"][0].as_str().unwrap();
        let config = json(config);
        let found = format!("sha256:{}", sha256(&entries[layer].1));
        assert_eq!(config["rootfs"]["diff_ids"][0], found);
        assert_eq!(config["config"]["User"], "65532:65532");
        let env = serde_json::json!(["PATH=/usr/local/bin:/usr/bin:/bin", "A=1"]);
        assert_eq!(config["config"]["Env"], env);

        let blob = |descriptor: &serde_json::Value| {
            let digest = descriptor["digest"].as_str().unwrap();
            let path = digest.replace("sha256:", "blobs/sha256/");
            assert_eq!(descriptor["size"], entries[&path].1.len());
            path
        };
        let oci = json(&blob(&json("index.json")["manifests"][0]));
        assert_eq!(json(&blob(&oci["config"])), config);
        assert_eq!(blob(&oci["layers"][0]), layer);
    }

    #[test]
    fn a_short_name_gets_the_default_registry_and_tag() {
        assert_eq!(qualified("a:1"), "docker.io/library/a:1");
        assert_eq!(qualified("a/b:1"), "docker.io/a/b:1");
        assert_eq!(qualified("a:5000/b"), "a:5000/b:latest");
    }

    #[test]
    fn a_layer_includes_parent_directories() {
        let links = [("/bin/b".into(), "/usr/bin/a".into())].into();
        let layer = tar_of(&image(&[("/usr/bin/a", "1")]).layers[0], &links, &[]).unwrap();
        let entries = entries(&layer);
        assert_eq!(
            entries.keys().collect::<Vec<_>>(),
            ["bin", "bin/b", "usr", "usr/bin", "usr/bin/a"]
        );
        assert!(
            entries
                .iter()
                .all(|(path, (mode, _))| *mode == 0o755 || path == "bin/b")
        );
    }

    #[test]
    fn an_empty_folder_keeps_its_sticky_bit() {
        let layer = tar_of(&[], &BTreeMap::new(), &[("/tmp".into(), 0o1777)]).unwrap();
        assert_eq!(entries(&layer)["tmp"].0, 0o1777);
    }

    #[test]
    fn a_relative_path_is_rejected() {
        let error = tar_of(&image(&[("a", "1")]).layers[0], &BTreeMap::new(), &[]).unwrap_err();
        assert!(error.to_string().contains("absolute"));
    }
}

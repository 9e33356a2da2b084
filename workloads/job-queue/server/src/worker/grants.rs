//! The Secrets and volumes that the worker's pod mounts for its tenant. All functions block.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use quorate_job_queue_core::proto::{Launch, SecretKey};

pub(super) struct Grants {
    pub secrets_dir: Option<PathBuf>,
    pub volumes_dir: Option<PathBuf>,
}

impl Grants {
    pub fn secrets(&self) -> Vec<String> {
        list(self.secrets_dir.as_deref())
    }

    pub fn volumes(&self) -> Vec<String> {
        list(self.volumes_dir.as_deref())
    }

    /// Checks that the job's Secrets and volumes exist, and returns their variables. An error has
    /// no secret value.
    pub fn environment(&self, launch: &Launch) -> Result<BTreeMap<String, String>, String> {
        for name in &launch.secrets {
            self.keys(name)?;
        }
        if let Some(name) = launch
            .volumes
            .iter()
            .find(|it| !self.volumes().contains(it))
        {
            return Err(format!("the volume {name} is not mounted in this pool"));
        }
        let mut env = BTreeMap::new();
        for (variable, dir) in [
            ("QUORATE_SECRETS_DIR", &self.secrets_dir),
            ("QUORATE_VOLUMES_DIR", &self.volumes_dir),
        ] {
            env.extend(
                dir.iter()
                    .map(|dir| (variable.into(), dir.display().to_string())),
            );
        }
        for (variable, source) in &launch.secret_env {
            env.insert(variable.clone(), self.value(source)?);
        }
        Ok(env)
    }

    /// The directory and the keys of a Secret. A missing Secret is mounted as an empty directory.
    fn keys(&self, secret: &String) -> Result<(PathBuf, Vec<String>), String> {
        let root = self
            .secrets_dir
            .as_ref()
            .filter(|_| self.secrets().contains(secret));
        let dir = root.map(|root| root.join(secret));
        let keys = list(dir.as_deref());
        match dir {
            Some(dir) if !keys.is_empty() => Ok((dir, keys)),
            _ => Err(format!(
                "the Secret {secret} does not exist or is empty; create it in the JobQueue's namespace"
            )),
        }
    }

    fn value(&self, SecretKey { secret, key }: &SecretKey) -> Result<String, String> {
        let (dir, keys) = self.keys(secret)?;
        if !keys.contains(key) {
            return Err(format!("the Secret {secret} has no key {key}"));
        }
        match fs::read_to_string(dir.join(key)) {
            Ok(value) if !value.contains('\0') => Ok(value),
            Err(error) if error.kind() != ErrorKind::InvalidData => Err(format!(
                "cannot read the key {key} of the Secret {secret}: {error}"
            )),
            _ => Err(format!(
                "the key {key} of the Secret {secret} is not text; read it from $QUORATE_SECRETS_DIR instead"
            )),
        }
    }
}

/// The names in a directory, without the kubelet's own entries such as `..data`.
fn list(dir: Option<&Path>) -> Vec<String> {
    let entries = dir.into_iter().flat_map(fs::read_dir).flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| !name.starts_with("..")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_text_keys_of_mounted_secrets_become_variables() {
        let root = tempfile::tempdir().unwrap();
        for dir in ["db", "missing/..data"] {
            fs::create_dir_all(root.path().join(dir)).unwrap();
        }
        fs::write(root.path().join("db/password"), "a b\n").unwrap();
        fs::write(root.path().join("db/binary"), [255]).unwrap();
        let grants = Grants {
            secrets_dir: Some(root.path().into()),
            volumes_dir: None,
        };
        let value = |secret: &str, key: &str| {
            grants.value(&SecretKey {
                secret: secret.into(),
                key: key.into(),
            })
        };
        assert_eq!(value("db", "password").unwrap(), "a b\n");
        for (secret, key, message) in [
            ("db", "binary", "is not text"),
            ("db", "../db/password", "has no key"),
            ("db/../db", "password", "does not exist"),
            ("missing", "password", "does not exist"),
        ] {
            assert!(
                value(secret, key).unwrap_err().contains(message),
                "{secret} {key}"
            );
        }
    }
}

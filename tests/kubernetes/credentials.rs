//! The CA and the password of a resource, for clients on this machine and in pods. Both read its binding.

use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_testkit::Credentials;
use serde_json::{Value, json};

use crate::cluster::{run, wait};
use crate::resource::Resource;

/// The CA in a [`Resource::client_pod`].
pub const CA_FILE: &str = "/binding/ca.crt";

impl Resource {
    /// The name of its binding.
    fn binding_name(&self) -> Result<String> {
        let resource = self.resource()?;
        let name = resource["status"]["binding"]["name"].as_str();
        Ok(name.context("the status names no binding")?.to_owned())
    }

    /// The content of its binding, once that exists.
    fn binding(&self) -> Result<Value> {
        let read = || Ok(self.cluster.get(&["secret", &self.binding_name()?])?["data"].take());
        read().or_else(|_: anyhow::Error| wait("the binding exists", || read().map(Some)))
    }

    pub fn credentials(&self) -> Result<Credentials> {
        let binding = self.binding()?;
        let text = |key: &str| {
            let decode = |it| anyhow::Ok(String::from_utf8(BASE64_STANDARD.decode(it)?)?);
            binding[key].as_str().map(decode).transpose()
        };
        let save = |pem: String| {
            let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
            let namespace = &self.cluster.namespace;
            let path = folder.join(format!("{namespace}.{}.{}.crt", self.kind, self.name));
            std::fs::create_dir_all(folder)?;
            // Running clients read the file, so it is replaced in one step.
            let mut file = tempfile::NamedTempFile::new_in(folder)?;
            file.write_all(pem.as_bytes())?;
            file.persist(&path)?;
            anyhow::Ok(path)
        };
        Ok(Credentials {
            ca_file: text("ca.crt")?.map(save).transpose()?,
            // The other kinds have one user, whose name differs by protocol.
            username: text("username")?.filter(|_| self.kind == "commitlog"),
            password: text("password")?,
        })
    }

    /// Runs curl on one of its URLs, and returns the output.
    pub fn curl(&self, url: &str, options: &[&str]) -> Result<String> {
        let mut curl = self.credentials()?.curl(url);
        curl.args(["--max-time", "60"]).args(options);
        run(curl)
    }

    /// A pod that runs a command once. It mounts the binding, and has a variable for each pair of a
    /// name and a key of the binding.
    pub fn client_pod(
        &self,
        name: &str,
        image: &str,
        command: &[&str],
        variables: &[(&str, &str)],
    ) -> Result<Value> {
        self.binding()?;
        let binding = self.binding_name()?;
        let variables = variables.iter().map(|(name, key)| {
            json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": binding, "key": key } } })
        });
        Ok(json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name },
            "spec": {
                "restartPolicy": "Never",
                "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
                "containers": [{
                    "name": "client", "image": image, "imagePullPolicy": "Never",
                    "command": command, "env": Vec::from_iter(variables),
                    "volumeMounts": [{ "name": "binding", "mountPath": "/binding" }],
                    "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
                }],
                "volumes": [{ "name": "binding", "secret": { "secretName": binding } }],
            },
        }))
    }
}

/// Adds the opt-outs to a spec, for a test whose clients have neither TLS nor a password.
pub fn insecure(mut spec: Value) -> Value {
    spec["auth"] = json!({ "anonymous": true });
    spec["tls"] = json!({ "clients": "Plaintext" });
    spec
}

//! Test fixture: moto, Azurite and mocks of the clouds' identity services, all on loopback.

use std::process::{Child, Command, Stdio};

use anyhow::Result;
use serde_json::{Value, json};

use crate::local_host::{DEADLINE, LocalHost};
use crate::shell::cached;

const HOST: &str = "127.0.78.2";
const MOCK: &str = "127.0.78.2:9410";
const AZURITE: &str = "https://127.0.78.2:9411/shop";
const AZURE_KEY: &str = "c2VjcmV0";
const POD_TOKEN: &str = "the-token-of-the-pod";
const INSTALL: &str = "\
python3 -m pip install -q --target python 'moto[s3]==5.2.8' boto3==1.45.16 flask flask-cors
npm install --silent --ignore-scripts --prefix . azurite@3.38.0";

/// A store and a way to get tokens for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    AwsWeb,
    AwsPod,
    Gke,
    Entra,
}

impl Identity {
    /// The field of a location, and its value without the credentials.
    pub fn store(self) -> (&'static str, Value) {
        let endpoint = format!("http://{MOCK}");
        match self {
            Self::AwsWeb | Self::AwsPod => (
                "s3",
                json!({ "bucket": "backups", "endpoint": endpoint, "region": "us-east-1" }),
            ),
            Self::Gke => ("gcs", json!({ "bucket": "backups", "endpoint": endpoint })),
            Self::Entra => (
                "azure",
                json!({ "account": "shop", "container": "backups", "endpoint": AZURITE }),
            ),
        }
    }

    /// The location in a spec.
    pub fn location(self, prefix: &str) -> Value {
        let (field, mut block) = self.store();
        block["prefix"] = json!(prefix);
        block["workloadIdentity"] = json!({});
        if self == Self::Entra {
            block["secretName"] = json!("azurite-ca");
        }
        json!({ field: block })
    }

    /// What a cloud's webhook would set, with every service on loopback.
    fn variables(self, token_file: &str) -> Vec<(&'static str, String)> {
        match self {
            Self::AwsWeb => vec![
                ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.into()),
                ("AWS_ROLE_ARN", "role".into()),
                ("AWS_ENDPOINT_URL_STS", format!("http://{MOCK}/sts")),
            ],
            Self::AwsPod => vec![
                ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token_file.into()),
                (
                    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
                    format!("http://{MOCK}/pod-identity"),
                ),
            ],
            // The client tries the address if the host fails, so both must name the mock.
            Self::Gke => vec![
                ("GCE_METADATA_HOST", MOCK.into()),
                ("GCE_METADATA_IP", MOCK.into()),
            ],
            Self::Entra => vec![
                ("AZURE_FEDERATED_TOKEN_FILE", token_file.into()),
                ("AZURE_CLIENT_ID", "client".into()),
                ("AZURE_TENANT_ID", "tenant".into()),
                ("AZURE_AUTHORITY_HOST", format!("http://{MOCK}/")),
            ],
        }
    }

    /// Gives the members the token and the variables.
    pub fn pod_overrides(self) -> Value {
        let mut variables = self.variables("/var/run/identity/token");
        variables.push(("AWS_EC2_METADATA_DISABLED", "true".into()));
        let env = variables
            .iter()
            .map(|(name, value)| json!({ "name": name, "value": value }));
        let mount = json!({ "name": "identity", "mountPath": "/var/run/identity" });
        json!({ "spec": {
            "containers": [{ "name": "member", "env": Value::from_iter(env), "volumeMounts": [mount] }],
            "volumes": [{ "name": "identity", "secret": { "secretName": "pod-token" } }],
        } })
    }

    /// `quorate backup ACTION` on this prefix, in an environment without the user's own credentials.
    pub fn command(self, action: &str, prefix: &str) -> String {
        let (scheme, store) = match self {
            Self::AwsWeb | Self::AwsPod => ("s3", format!("AWS_ENDPOINT_URL=http://{MOCK}")),
            Self::Gke => ("gs", format!("GOOGLE_BASE_URL=http://{MOCK}")),
            Self::Entra => (
                "az",
                format!(
                    "AZURE_STORAGE_ACCOUNT_NAME=shop AZURE_STORAGE_ENDPOINT={AZURITE} SSL_CERT_FILE=azurite.crt"
                ),
            ),
        };
        let variables = self.variables("token").into_iter();
        let variables =
            Vec::from_iter(variables.map(|(name, value)| format!("{name}={value}"))).join(" ");
        format!(
            "env -i PATH=\"$PATH\" HOME=. AWS_EC2_METADATA_DISABLED=true {variables} {store} \
             quorate backup {action} --workload-identity {scheme}://backups/{prefix}"
        )
    }
}

pub struct Servers {
    children: Vec<Child>,
    certificate: String,
    google_key: String,
}

impl Servers {
    /// Each store has the bucket `backups`.
    pub fn start(host: &LocalHost) -> Result<Self> {
        let (tools, folder) = (cached("clouds-3", INSTALL)?, host.folder.path());
        let issued = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
        let private_key = host.sh("openssl genpkey -algorithm RSA")?;
        let google_key = json!({ "private_key": private_key, "private_key_id": "1", "client_email": "a@example.com" });
        let mut servers = Self {
            children: Vec::new(),
            certificate: issued.cert.pem(),
            google_key: google_key.to_string(),
        };
        std::fs::write(folder.join("azurite.crt"), &servers.certificate)?;
        std::fs::write(
            folder.join("azurite.key"),
            issued.signing_key.serialize_pem(),
        )?;
        std::fs::write(folder.join("token"), POD_TOKEN)?;

        let mut mock = Command::new("python3");
        mock.args(["-c", include_str!("mock.py"), HOST, "9410"])
            .env("PYTHONPATH", tools.join("python"))
            .env("AWS_EC2_METADATA_DISABLED", "true");
        let flags = format!(
            "--blobHost {HOST} --blobPort 9411 --disableTelemetry --inMemoryPersistence --silent \
             --oauth basic --cert azurite.crt --key azurite.key"
        );
        let mut azurite = Command::new(tools.join("node_modules/.bin/azurite-blob"));
        azurite
            .args(flags.split(' '))
            .env("AZURITE_ACCOUNTS", format!("shop:{AZURE_KEY}"));
        for mut command in [mock, azurite] {
            let child = command.current_dir(folder).stdout(Stdio::null()).spawn()?;
            servers.children.push(child);
        }

        let curl = "curl -fsS -m 60 --noproxy '*' --cacert azurite.crt";
        let create = format!(
            "{curl} -X PUT -H 'Authorization: Bearer static' http://{MOCK}/backups
             token=$({curl} -d client_assertion={POD_TOKEN} http://{MOCK}/tenant/oauth2/v2.0/token | cut -d'\"' -f4)
             {curl} -X PUT -H \"Authorization: Bearer $token\" -H 'x-ms-version: 2023-11-03' '{AZURITE}/backups?restype=container'"
        );
        host.up.wait("the buckets exist", DEADLINE, || {
            host.sh(&create).map(|_| true)
        })?;
        for (name, key, value) in [
            ("pod-token", "token", POD_TOKEN),
            ("azurite-ca", "ca.crt", servers.certificate.as_str()),
        ] {
            host.apply_document(json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": { key: value } }))?;
        }
        Ok(servers)
    }

    /// The static keys of all stores, and the CA.
    pub fn key(&self, name: &str) -> Option<String> {
        match name {
            "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("static".into()),
            "GOOGLE_SERVICE_ACCOUNT_KEY" => Some(self.google_key.clone()),
            "AZURE_STORAGE_ACCOUNT_KEY" => Some(AZURE_KEY.into()),
            "ca.crt" => Some(self.certificate.clone()),
            _ => None,
        }
    }

    /// How many tokens each service has issued, and which were renewed within one upload.
    pub fn report(&self, host: &LocalHost) -> Result<Value> {
        let body = host.sh(&format!("curl -fsS --noproxy '*' http://{MOCK}/report"))?;
        Ok(serde_json::from_str(&body)?)
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

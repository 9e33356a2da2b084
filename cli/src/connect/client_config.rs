//! Configuration of the user's clients: environment variables, private files and example commands.
//!
//! No secret is printed or put on a command line, where other users could read it.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Permissions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_kind_clients::credentials::Credentials;
use quorate_kind_clients::shell::{quote, shell_words};
use quorate_kind_clients::table::printable;
use tempfile::TempDir;
use tokio::process::Command;

use super::profile::{LOOPBACK, Profile, Protocol};
use super::wrappers::{self, Wrapper};

const REDIS_CLIS: [&str; 2] = ["redis-cli", "valkey-cli"];
const SASL_MECHANISM: &str = "SCRAM-SHA-512";

/// Dropping it removes the files.
pub(super) struct ClientConfig {
    folder: TempDir,
    variables: Vec<(&'static str, String)>,
    examples: Vec<String>,
    redis_cli_arguments: Vec<String>,
    wrappers: Vec<Wrapper>,
}

impl ClientConfig {
    /// `ports` has the local port of each of the profile's services.
    pub fn write(
        profile: &Profile,
        ports: &[u16],
        is_cluster: bool,
        credentials: Option<&Credentials>,
    ) -> Result<Self> {
        let mut config = Self {
            folder: private_folder().context("cannot create a folder for the client settings")?,
            variables: Vec::new(),
            examples: Vec::new(),
            redis_cli_arguments: Vec::new(),
            wrappers: Vec::new(),
        };
        for (service, &port) in profile.services.iter().zip(ports) {
            match service.protocol {
                Protocol::Redis => config.add_redis(port, false, credentials)?,
                Protocol::RedisCluster => config.add_redis(port, is_cluster, credentials)?,
                Protocol::Kafka => config.add_kafka(port, credentials)?,
                Protocol::Http(_) => config.add_http(port, profile, credentials)?,
                Protocol::Etcd => config.add_etcd(port, credentials),
                Protocol::DynamoDb => config.add_dynamodb(port, credentials),
            }
        }
        let exports = config.variables.iter();
        let exports = exports.map(|(name, value)| format!("export {name}={}\n", quote(value)));
        config.file("env", &exports.collect::<String>())?;
        Ok(config)
    }

    /// The commands to paste.
    pub fn instructions(&self) -> String {
        let examples = self
            .examples
            .iter()
            .map(|line| format!("  {}\n", printable(line)));
        format!(
            "In another terminal:\n{}\nTo set the environment variables for other clients:\n  . {}\n",
            examples.collect::<String>(),
            quote(&self.folder.path().join("env").to_string_lossy())
        )
    }

    /// The user's command, with the environment set.
    pub fn command(&self, program: &OsStr, arguments: &[OsString]) -> Result<Command> {
        let mut command = Command::new(program);
        // These read no address from the environment, and would send the password to port 6379.
        if REDIS_CLIS
            .iter()
            .any(|name| Path::new(program).ends_with(name))
        {
            command.args(&self.redis_cli_arguments);
        }
        command.args(arguments).envs(self.variables.iter().cloned());
        if let Some(path) = std::env::var_os("PATH") {
            let path = wrappers::install(&self.wrappers, self.folder.path(), &path);
            command.env("PATH", path.context("cannot write the clients' wrappers")?);
        }
        Ok(command)
    }

    /// The user's shell, with the environment set.
    pub fn shell(&self) -> Result<Command> {
        let program = std::env::var_os("SHELL").filter(|it| !it.is_empty());
        let mut command = self.command(&program.unwrap_or_else(|| "/bin/sh".into()), &[])?;
        // If a startup file hides the wrapper, redis-cli must not send the password to port 6379.
        if !self.redis_cli_arguments.is_empty() {
            command.env_remove("REDISCLI_AUTH");
        }
        Ok(command)
    }

    fn add_redis(
        &mut self,
        port: u16,
        is_cluster: bool,
        credentials: Option<&Credentials>,
    ) -> Result<()> {
        let mut arguments = vec!["-p".to_owned(), port.to_string()];
        if is_cluster {
            arguments.push("-c".into());
        }
        let (mut prefix, mut user_info) = (String::new(), String::new());
        if let Some(Credentials { user, secret }) = credentials {
            arguments.extend(user.iter().flat_map(|user| ["--user".into(), user.clone()]));
            let user = user.as_deref().unwrap_or("default");
            let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
            user_info = format!("{}:{}@", encode(user), encode(secret));
            self.set("REDIS_USERNAME", user);
            self.set("REDIS_PASSWORD", secret);
            prefix = self.set_from_file("REDISCLI_AUTH", "password", secret)?;
        }
        self.set("REDIS_HOST", LOOPBACK);
        self.set("REDIS_PORT", port.to_string());
        self.set("REDIS_URL", format!("redis://{user_info}{LOOPBACK}:{port}"));
        let quoted = shell_words(&arguments);
        self.examples.push(format!("{prefix}redis-cli {quoted}"));
        self.wrappers
            .extend(REDIS_CLIS.map(|program| Wrapper::redis_cli(program, &prefix, &quoted)));
        self.redis_cli_arguments = arguments;
        Ok(())
    }

    fn add_kafka(&mut self, port: u16, credentials: Option<&Credentials>) -> Result<()> {
        let address = format!("{LOOPBACK}:{port}");
        let protocol = credentials.map_or("PLAINTEXT", |_| "SASL_PLAINTEXT");
        let mut settings = vec![
            (
                "KAFKA_BOOTSTRAP_SERVERS",
                "bootstrap.servers",
                address.as_str(),
            ),
            ("KAFKA_SECURITY_PROTOCOL", "security.protocol", protocol),
        ];
        if let Some(Credentials {
            user: Some(user),
            secret,
        }) = credentials
        {
            // A line break would start another property, and some properties load code.
            anyhow::ensure!(
                !secret.contains(['\n', '\r']),
                "the password of {user} has a line break, which kcat cannot read: use --no-credentials"
            );
            settings.extend([
                ("KAFKA_SASL_MECHANISM", "sasl.mechanism", SASL_MECHANISM),
                ("KAFKA_USERNAME", "sasl.username", user.as_str()),
                ("KAFKA_PASSWORD", "sasl.password", secret.as_str()),
            ]);
        }
        let mut properties = String::new();
        for (variable, property, value) in settings {
            self.set(variable, value);
            properties += &format!("{property}={value}\n");
        }
        let file = self.file("kcat.conf", &properties)?;
        self.examples.push(match credentials {
            Some(_) => format!("kcat -F {} -L", quote(&file)),
            None => format!("kcat -b {address} -L"),
        });
        self.set("KCAT_CONFIG", file);
        Ok(())
    }

    fn add_http(
        &mut self,
        port: u16,
        profile: &Profile,
        credentials: Option<&Credentials>,
    ) -> Result<()> {
        let address = format!("{LOOPBACK}:{port}");
        let url = format!("http://{address}");
        // With plain `location`, curl drops the credentials at a redirect to another port.
        let mut curlrc = format!("location-trusted\nnoproxy = {LOOPBACK}\n");
        let mut grpcurl = "grpcurl".to_owned();
        if let Some(authorization) = credentials.map(Credentials::authorization) {
            let escaped = authorization.replace('\\', "\\\\").replace('"', "\\\"");
            curlrc += &format!("header = \"Authorization: {escaped}\"\n");
            grpcurl =
                self.set_from_file("QUORATE_AUTHORIZATION", "authorization", &authorization)?
                    + "grpcurl -expand-headers -H 'authorization: ${QUORATE_AUTHORIZATION}'";
        }
        let file = self.file("curlrc", &curlrc)?;
        self.wrappers.push(Wrapper::curl(port, &file));
        let options = credentials.map_or("-L".into(), |_| format!("-K {}", quote(&file)));
        self.examples
            .push(format!("curl {options} {url}{}", profile.example_path));
        if profile.has_grpc {
            self.examples
                .push(format!("{grpcurl} -plaintext {address} list"));
            self.set("QUORATE_GRPC_ADDRESS", address);
        }
        if let Some((url_variable, secret_variable)) = profile.cli_variables {
            self.set(url_variable, &url);
            if let Some(credentials) = credentials {
                self.set(secret_variable, &credentials.secret);
            }
        }
        self.set("QUORATE_URL", url);
        self.set("QUORATE_CURL_CONFIG", file);
        Ok(())
    }

    fn add_dynamodb(&mut self, port: u16, credentials: Option<&Credentials>) {
        let url = format!("http://{LOOPBACK}:{port}");
        let inherited = |names: [&str; 2]| names.iter().find_map(|name| std::env::var(name).ok());
        // AWS clients need a key and a region, even if the server checks neither.
        if credentials.is_some() || inherited(["AWS_ACCESS_KEY_ID", "AWS_PROFILE"]).is_none() {
            // An access key's ID is its key in the Secret.
            self.set("AWS_ACCESS_KEY_ID", "password");
            self.set(
                "AWS_SECRET_ACCESS_KEY",
                credentials.map_or("unused", |it| &it.secret),
            );
        }
        let variables = ["AWS_REGION", "AWS_DEFAULT_REGION"];
        let region = inherited(variables).unwrap_or_else(|| "us-east-1".into());
        for variable in variables {
            self.set(variable, &region);
        }
        let environment = quote(&self.folder.path().join("env").to_string_lossy());
        self.examples.push(format!(
            "(. {environment}; aws dynamodb list-tables --endpoint-url {url})"
        ));
        self.wrappers.push(Wrapper::aws(&url));
        self.set("AWS_ENDPOINT_URL_DYNAMODB_STREAMS", &url);
        self.set("AWS_ENDPOINT_URL_DYNAMODB", url);
    }

    fn add_etcd(&mut self, port: u16, credentials: Option<&Credentials>) {
        self.set("ETCDCTL_ENDPOINTS", format!("http://{LOOPBACK}:{port}"));
        if let Some(credentials) = credentials {
            self.set("ETCDCTL_USER", "root");
            self.set("ETCDCTL_PASSWORD", &credentials.secret);
        }
        let environment = quote(&self.folder.path().join("env").to_string_lossy());
        self.examples
            .push(format!("(. {environment}; etcdctl endpoint status)"));
    }

    fn set(&mut self, variable: &'static str, value: impl Into<String>) {
        self.variables.push((variable, value.into()));
    }

    /// Sets a variable, and returns a shell prefix that does the same without showing the value.
    fn set_from_file(&mut self, variable: &'static str, file: &str, value: &str) -> Result<String> {
        self.set(variable, value);
        Ok(format!(
            "{variable}=$(cat {}) ",
            quote(&self.file(file, value)?)
        ))
    }

    /// Writes a private file, and returns its path.
    fn file(&self, name: &str, content: &str) -> Result<String> {
        let path = self.folder.path().join(name);
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path);
        file.and_then(|mut file| file.write_all(content.as_bytes()))
            .with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path.display().to_string())
    }
}

/// Prefers the runtime directory, which is in memory and is cleared at logout.
fn private_folder() -> std::io::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    builder
        .prefix("quorate-")
        .permissions(Permissions::from_mode(0o700));
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let runtime = runtime.filter(|path| path.is_absolute());
    let folder = runtime.and_then(|path| builder.tempdir_in(path).ok());
    folder.map_or_else(|| builder.tempdir(), Ok)
}

//! Reads and validates a call's configuration and environment.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use ipnet::Ipv4Net;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::{Code, Error, Result, WithCode};
use crate::attachments::{Attachment, AttachmentId, DEFAULT_STATE_DIR, PodRef};
use crate::control::Client;

/// The plugin's `type`, and the name of its file.
pub const PLUGIN: &str = "quorate-net";
/// In ascending order, both as versions and as strings.
pub const VERSIONS: [&str; 5] = ["0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"];
/// A smaller subnet has no room for a gateway and a pod.
pub const MAX_PREFIX_LENGTH: u8 = 30;

const DEFAULT_MTU: u16 = 1500;
const MIN_MTU: u16 = 68;
const MAX_INTERFACE_BYTES: usize = 15;
const FIELDS: [&str; 13] = [
    "args",
    "capabilities",
    "cniVersion",
    "cniVersions",
    "mtu",
    "name",
    "networkPolicy",
    "policyOnly",
    "prevResult",
    "runtimeConfig",
    "stateDir",
    "subnet",
    "type",
];

/// The part of the configuration that locates a network's attachments.
pub struct Storage {
    pub name: String,
    pub state_dir: PathBuf,
}

pub struct Config {
    pub version: String,
    pub storage: Storage,
    pub role: Role,
    waits_for_agent: bool,
    previous_result: Option<Value>,
}

#[derive(Clone, Copy)]
pub enum Role {
    Network { subnet: Ipv4Net, mtu: u32 },
    PolicyOnly,
}

/// The container of an ADD or CHECK.
pub struct Container {
    pub attachment: Attachment,
    pub namespace: PathBuf,
}

pub fn check_version(command: &str, input: &Value) -> Result<()> {
    let oldest = match command {
        "CHECK" => "0.4.0",
        "GC" | "STATUS" => "1.1.0",
        _ => VERSIONS[0],
    };
    let supported = Vec::from_iter(VERSIONS.into_iter().filter(|it| *it >= oldest));
    let version = &input["cniVersion"];
    if supported.iter().any(|it| version == it) {
        return Ok(());
    }
    let supported = supported.join(", ");
    let message = format!("cniVersion is {version}, but {command} supports {supported}");
    Err(Error::new(Code::IncompatibleVersion, message))
}

impl Storage {
    pub fn parse(input: &Value) -> Result<Self> {
        let parse = || {
            let name = field(input, "name")?.context("name is missing")?;
            let state_dir = field(input, "stateDir")?.unwrap_or(PathBuf::from(DEFAULT_STATE_DIR));
            ensure!(state_dir.is_absolute(), "stateDir must be an absolute path");
            Ok(Self { name, state_dir })
        };
        parse().with_code(Code::InvalidConfig)
    }
}

impl Config {
    pub fn parse(input: &Value) -> Result<Self> {
        let is_known = |key: &str| FIELDS.contains(&key) || key.starts_with("cni.dev/");
        // Runtimes that encode their configuration type add its unset fields, such as `dns: {}`.
        let is_unset = |value: &Value| value.as_object().is_some_and(|it| it.is_empty());
        let mut fields = input.as_object().into_iter().flatten();
        if let Some((key, value)) = fields.find(|(key, it)| !is_known(key) && !is_unset(it)) {
            let message = format!("the field {key} with the value {value} is not supported");
            return Err(Error::new(Code::UnsupportedField, message));
        }
        let storage = Storage::parse(input)?;
        let parse = || {
            let waits_for_agent = field(input, "networkPolicy")?.unwrap_or(true);
            let previous_result = field(input, "prevResult")?.map(Value::Object);
            Ok(Self {
                version: field(input, "cniVersion")?.unwrap_or_default(),
                storage,
                role: role(input, waits_for_agent)?,
                waits_for_agent,
                previous_result,
            })
        };
        parse().with_code(Code::InvalidConfig)
    }

    /// A connection to the agent, unless the network runs without policies.
    pub fn agent(&self) -> anyhow::Result<Option<Client>> {
        let connect = || Client::connect(&self.storage.state_dir);
        self.waits_for_agent.then(connect).transpose()
    }

    pub fn previous_result(&self) -> Result<&Value> {
        (self.previous_result.as_ref())
            .context(
                "prevResult is missing: CHECK needs it, and policyOnly needs an earlier plugin",
            )
            .with_code(Code::InvalidConfig)
    }
}

fn role(input: &Value, waits_for_agent: bool) -> anyhow::Result<Role> {
    let (subnet, mtu) = (field::<String>(input, "subnet")?, field(input, "mtu")?);
    if field(input, "policyOnly")? == Some(true) {
        ensure!(
            subnet.is_none() && mtu.is_none() && waits_for_agent,
            "policyOnly excludes subnet, mtu and networkPolicy: false"
        );
        return Ok(Role::PolicyOnly);
    }
    let text = subnet.context("subnet is missing")?;
    let subnet = (text.parse::<Ipv4Net>().ok())
        .with_context(|| format!("subnet {text:?} is not an IPv4 CIDR; IPv6 is not supported"))?;
    ensure!(
        subnet == subnet.trunc(),
        "subnet {subnet} has host bits; its network is {}",
        subnet.trunc()
    );
    ensure!(
        subnet.prefix_len() <= MAX_PREFIX_LENGTH,
        "subnet {subnet} is too small for a gateway and a pod"
    );
    let mtu = mtu.unwrap_or(DEFAULT_MTU);
    ensure!(mtu >= MIN_MTU, "mtu must be at least {MIN_MTU}");
    let mtu = mtu.into();
    Ok(Role::Network { subnet, mtu })
}

fn field<T: DeserializeOwned>(input: &Value, key: &str) -> anyhow::Result<Option<T>> {
    Option::deserialize(&input[key]).with_context(|| format!("{key} is invalid"))
}

/// The attachments that GC must keep.
pub fn valid_attachments(storage: &Storage, input: &Value) -> Result<Vec<AttachmentId>> {
    #[derive(Deserialize)]
    struct Valid {
        #[serde(rename = "containerID")]
        container: String,
        ifname: String,
    }
    // Older versions of libcni use the second key. Without a list, every pod would be disconnected.
    let mut keys = ["cni.dev/valid-attachments", "cni.dev/attachments"].into_iter();
    let valid = (keys.find(|key| input.get(key).is_some()))
        .context("cni.dev/valid-attachments is missing")
        .and_then(|key| field::<Vec<Valid>>(input, key))
        .with_code(Code::InvalidConfig)?;
    let id = |valid: Valid| AttachmentId {
        network: storage.name.clone(),
        container: valid.container,
        interface: valid.ifname,
    };
    Ok(valid.into_iter().flatten().map(id).collect())
}

impl Container {
    pub fn from_environment(config: &Config) -> Result<Self> {
        let id = attachment_id(&config.storage)?;
        let pod = pod(&std::env::var("CNI_ARGS").unwrap_or_default());
        if pod.is_none() && config.waits_for_agent {
            let message = "CNI_ARGS must have K8S_POD_NAMESPACE and K8S_POD_NAME, unless the \
                           configuration has networkPolicy: false";
            return Err(Error::new(Code::InvalidVariable, message.into()));
        }
        Ok(Self {
            attachment: Attachment { id, pod },
            namespace: variable("CNI_NETNS")?.into(),
        })
    }
}

pub fn attachment_id(storage: &Storage) -> Result<AttachmentId> {
    let (container, interface) = (variable("CNI_CONTAINERID")?, variable("CNI_IFNAME")?);
    let check = || {
        ensure!(
            container.starts_with(|c: char| c.is_ascii_alphanumeric())
                && (container.chars()).all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c)),
            "CNI_CONTAINERID must start with a letter or digit, followed by those, '_', '.' or '-'"
        );
        ensure!(
            interface.len() <= MAX_INTERFACE_BYTES
                && !matches!(&*interface, "." | "..")
                && !interface.contains(|c: char| c.is_whitespace() || "/:%".contains(c)),
            "CNI_IFNAME is not a valid interface name"
        );
        Ok(())
    };
    check().with_code(Code::InvalidVariable)?;
    Ok(AttachmentId {
        network: storage.name.clone(),
        container,
        interface,
    })
}

pub fn variable(name: &str) -> Result<String> {
    (std::env::var(name).ok().filter(|value| !value.is_empty()))
        .with_context(|| format!("{name} is not set"))
        .with_code(Code::InvalidVariable)
}

fn pod(arguments: &str) -> Option<PodRef> {
    let argument = |wanted: &str| {
        let mut pairs = arguments.split(';').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(key, value)| *key == wanted && !value.is_empty())?;
        Some(value.to_owned())
    };
    Some(PodRef {
        namespace: argument("K8S_POD_NAMESPACE")?,
        name: argument("K8S_POD_NAME")?,
        uid: argument("K8S_POD_UID"),
    })
}

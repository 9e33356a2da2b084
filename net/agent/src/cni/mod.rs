//! The CNI plugin, for version 1.1 of the specification and older ones back to 0.3.0.
//!
//! ADD records the attachment, waits until the agent has applied the pod's policies, and only then
//! creates the link. DEL removes the link before the record. An address is therefore recorded
//! whenever it is in use, wherever a call is killed.

mod error;
mod request;
mod veth;

use std::io::Read;
use std::net::{IpAddr, Ipv4Addr};
use std::process::ExitCode;

use anyhow::Context;
use ipnet::{IpNet, Ipv4Net};
use serde_json::{Value, json};

use error::{Code, Error, Result, WithCode};
use request::{Config, Container, Role, Storage, VERSIONS};
pub use request::{MAX_PREFIX_LENGTH, PLUGIN};
use veth::{Sandbox, link_name};

use crate::attachments::{Attachment, AttachmentId, Attachments, gateway};
use crate::control::Client;
use crate::kernel::routing::Routing;

/// Runs one call, as the environment and the standard input describe it.
pub fn main() -> ExitCode {
    let input = read_input();
    let version = (input.as_ref().ok()).and_then(|input| input["cniVersion"].as_str());
    let version = version.unwrap_or("1.1.0").to_owned();
    let (mut output, status) = match run(input) {
        Ok(None) => return ExitCode::SUCCESS,
        Ok(Some(result)) => (result, ExitCode::SUCCESS),
        Err(error) => (error.to_json(), ExitCode::FAILURE),
    };
    output["cniVersion"] = version.into();
    println!("{output}");
    status
}

fn read_input() -> Result<Value> {
    let mut json = Vec::new();
    (std::io::stdin().read_to_end(&mut json)).context("cannot read the configuration")?;
    (serde_json::from_slice(&json).map(Value::Object))
        .context("the configuration is not a JSON object")
        .with_code(Code::Undecodable)
}

fn run(input: Result<Value>) -> Result<Option<Value>> {
    let command = request::variable("CNI_COMMAND")?;
    if command == "VERSION" {
        return Ok(Some(json!({ "supportedVersions": VERSIONS })));
    }
    let input = input?;
    request::check_version(&command, &input)?;
    match command.as_str() {
        "ADD" => return add(&Config::parse(&input)?).map(Some),
        "CHECK" => check(&Config::parse(&input)?)?,
        "STATUS" => status(&Config::parse(&input)?)?,
        // These two must also work with a configuration that ADD refuses.
        "DEL" => {
            let storage = Storage::parse(&input)?;
            let id = request::attachment_id(&storage)?;
            detach(&storage, |other| *other == id)?;
        }
        "GC" => {
            let storage = Storage::parse(&input)?;
            let valid = request::valid_attachments(&storage, &input)?;
            detach(&storage, |id| {
                id.network == storage.name && !valid.contains(id)
            })?;
        }
        other => {
            let message = format!("CNI_COMMAND is {other:?}, which is not a CNI command");
            return Err(Error::new(Code::InvalidVariable, message));
        }
    }
    Ok(None)
}

fn add(config: &Config) -> Result<Value> {
    let container = Container::from_environment(config)?;
    // Only a running agent removes the conntrack entries of an address before it is reused.
    let agent = config.agent().with_code(Code::TryAgainLater)?;
    let id = container.attachment.id.clone();
    let Role::Network { subnet, mtu } = config.role else {
        let result = add_policy(config, container.attachment, agent);
        return result.inspect_err(|_| roll_back(config, &id));
    };
    let mut sandbox = Sandbox::open(&container.namespace, &id.interface)?;
    sandbox.require_unused_name()?;
    let mut node = Routing::open()?;
    let address = Attachments::update(&config.storage.state_dir, |attachments| {
        attachments.allocate(subnet, container.attachment, |it| has_link(&mut node, it))
    })?;
    let address = address.ok_or_else(|| full(subnet, Code::TryAgainLater))?;
    let connect = || {
        wait(agent, Some(address)).with_code(Code::TryAgainLater)?;
        let interfaces = sandbox.connect(&mut node, address, gateway(subnet), mtu)?;
        Ok(result(config, interfaces, address, gateway(subnet)))
    };
    connect().inspect_err(|_| roll_back(config, &id))
}

/// ADD as a chained plugin. The pod's containers start only after it has returned.
fn add_policy(config: &Config, attachment: Attachment, agent: Option<Client>) -> Result<Value> {
    let previous = config.previous_result()?;
    let addresses = addresses(previous)?;
    veth::require_filtered_bridge(previous)?;
    Attachments::update(&config.storage.state_dir, |attachments| {
        let entries = addresses.iter().map(|it| (*it, attachment.clone()));
        attachments.by_address.extend(entries);
    })?;
    wait(agent, Some(addresses[0])).with_code(Code::TryAgainLater)?;
    Ok(previous.clone())
}

/// The runtime sends DEL after a failed ADD, and that call reports an error in this cleanup.
fn roll_back(config: &Config, id: &AttachmentId) {
    let _ = detach(&config.storage, |other| other == id);
}

/// Removes the links and records of the selected attachments.
fn detach(storage: &Storage, is_selected: impl Fn(&AttachmentId) -> bool) -> Result<()> {
    let mut node = Routing::open()?;
    // Deleting a link is slow, so it happens outside the lock. It goes by index, because the name
    // may belong to a new pod by then.
    let links = Attachments::update(&storage.state_dir, |attachments| {
        (attachments.by_address.iter())
            .filter(|(_, attachment)| is_selected(&attachment.id))
            .map(|(address, _)| node.link(&link_name(*address)))
            .collect::<std::io::Result<Vec<_>>>()
    })??;
    if links.is_empty() {
        return Ok(());
    }
    for link in links.into_iter().flatten() {
        (node.delete_link(link.index)).with_context(|| format!("cannot delete {}", link.name))?;
    }
    Attachments::update(&storage.state_dir, |attachments| {
        (attachments.by_address).retain(|_, attachment| !is_selected(&attachment.id));
    })?;
    // An agent that is not running reads the attachments when it starts.
    let _ = Client::connect(&storage.state_dir).and_then(Client::notify);
    Ok(())
}

fn check(config: &Config) -> Result<()> {
    let container = Container::from_environment(config)?;
    let id = &container.attachment.id;
    let recorded = Attachments::read(&config.storage.state_dir)?.by_address;
    let is_ours = |address: &Ipv4Addr| recorded.get(address).is_some_and(|it| it.id == *id);
    let mut addresses = addresses(config.previous_result()?)?.into_iter();
    let address = (addresses.find(is_ours))
        .context("no address of prevResult is recorded for this container and interface")
        .with_code(Code::CheckFailed)?;
    if let Role::Network { .. } = config.role {
        let mut sandbox = Sandbox::open(&container.namespace, &id.interface)?;
        sandbox.check(address).with_code(Code::CheckFailed)?;
    }
    let agent = config.agent().with_code(Code::TryAgainLater)?;
    wait(agent, Some(address)).with_code(Code::TryAgainLater)
}

fn status(config: &Config) -> Result<()> {
    // Existing pods keep their rules without the agent, but miss changes to Services and policies.
    let agent = config.agent().and_then(|agent| wait(agent, None));
    agent.with_code(Code::LimitedConnectivity)?;
    if let Role::Network { subnet, .. } = config.role {
        let recorded = Attachments::read(&config.storage.state_dir)?.by_address;
        let is_taken = |it| it == gateway(subnet) || recorded.contains_key(&it);
        if subnet.hosts().all(is_taken) {
            return Err(full(subnet, Code::Unavailable));
        }
    }
    Ok(())
}

fn wait(agent: Option<Client>, address: Option<Ipv4Addr>) -> anyhow::Result<()> {
    agent.map_or(Ok(()), |agent| agent.wait(address))
}

/// A link without a record means that the state was lost while its pod kept running.
fn has_link(node: &mut Routing, address: Ipv4Addr) -> bool {
    matches!(node.link(&link_name(address)), Ok(Some(_)))
}

fn full(subnet: Ipv4Net, code: Code) -> Error {
    Error::new(code, format!("every address of {subnet} is in use"))
}

/// The addresses in a result. There is at least one.
fn addresses(result: &Value) -> Result<Vec<Ipv4Addr>> {
    let invalid = |message: String| Error::new(Code::InvalidConfig, message);
    let address = |entry: &Value| {
        let text = &entry["address"];
        let parsed = text.as_str().and_then(|it| it.parse::<IpNet>().ok());
        match parsed.map(|network| network.addr()) {
            Some(IpAddr::V4(address)) => Ok(address),
            _ => Err(invalid(format!(
                "prevResult has the address {text}, but quorate-net supports only IPv4"
            ))),
        }
    };
    let entries = result["ips"].as_array().filter(|ips| !ips.is_empty());
    let entries = entries.ok_or_else(|| invalid("prevResult has no address".into()))?;
    entries.iter().map(address).collect()
}

/// The result of ADD, added to that of an earlier plugin. The last interface is the pod's.
fn result(config: &Config, interfaces: [Value; 2], address: Ipv4Addr, gateway: Ipv4Addr) -> Value {
    let mut result = config.previous_result().map_or(json!({}), Value::clone);
    let mut append = |key: &str, item: Value| {
        let mut list = result[key].as_array().cloned().unwrap_or_default();
        list.push(item);
        let index = list.len() - 1;
        result[key] = list.into();
        index
    };
    let [_, interface] = interfaces.map(|it| append("interfaces", it));
    let address = Ipv4Net::from(address).to_string();
    let mut ip = json!({ "address": address, "gateway": gateway, "interface": interface });
    if config.version.starts_with("0.") {
        ip["version"] = "4".into();
    }
    append("ips", ip);
    append("routes", json!({ "dst": "0.0.0.0/0", "gw": gateway }));
    result
}

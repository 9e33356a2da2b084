//! The node's record of which container holds which address. It is both the IPAM state and the
//! agent's list of local pods.
//!
//! Writers hold a `flock`, which the kernel releases when they die, and replace the one file
//! atomically. A killed call therefore leaves either the old state or the new one.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::net::Ipv4Addr;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use anyhow::{Context, Result};
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

use crate::files;

/// Where the plugin and the agent keep their shared state, unless configured otherwise.
pub const DEFAULT_STATE_DIR: &str = "/var/lib/quorate-net";
const FILE: &str = "attachments.json";

/// All attachments of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Attachments {
    last_allocated: Option<Ipv4Addr>,
    pub by_address: BTreeMap<Ipv4Addr, Attachment>,
}

/// One interface of one container.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Attachment {
    pub id: AttachmentId,
    pub pod: Option<PodRef>,
}

/// What identifies an attachment in the CNI specification.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AttachmentId {
    pub network: String,
    pub container: String,
    pub interface: String,
}

/// The pod that the runtime named in `CNI_ARGS`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PodRef {
    pub namespace: String,
    pub name: String,
    pub uid: Option<String>,
}

/// The pods' gateway, which is the subnet's first host address.
pub fn gateway(subnet: Ipv4Net) -> Ipv4Addr {
    Ipv4Addr::from_bits(subnet.network().to_bits() + 1)
}

impl Attachments {
    /// Reads the current state. It needs no lock.
    pub fn read(folder: &Path) -> Result<Self> {
        let path = folder.join(FILE);
        match files::read(&path)? {
            Some(json) if !json.is_empty() => serde_json::from_slice(&json)
                .with_context(|| format!("{} is damaged", path.display())),
            // Writes are not synced, so a power loss can leave the file empty. No pod survives that.
            _ => Ok(Self::default()),
        }
    }

    /// Runs `change` under the lock, and stores the result.
    pub fn update<T>(folder: &Path, change: impl FnOnce(&mut Self) -> T) -> Result<T> {
        create_folder(folder)?;
        let _lock = File::open(folder)
            .and_then(|lock| lock.lock().map(|()| lock))
            .with_context(|| format!("cannot lock {}", folder.display()))?;
        let before = Self::read(folder)?;
        let mut after = before.clone();
        let result = change(&mut after);
        if after != before {
            let json = serde_json::to_vec(&after)?;
            files::replace(&folder.join(FILE), |path| std::fs::write(path, json))?;
        }
        Ok(result)
    }

    /// Deletes the stored state.
    pub fn remove(folder: &Path) -> Result<()> {
        files::remove(&folder.join(FILE))
    }

    /// Records the next free address after the last one that was allocated. An address is thus
    /// reused as late as possible, when other nodes have long forgotten its previous pod.
    pub fn allocate(
        &mut self,
        subnet: Ipv4Net,
        attachment: Attachment,
        mut is_in_use: impl FnMut(Ipv4Addr) -> bool,
    ) -> Option<Ipv4Addr> {
        // A killed ADD that is retried must not hold two addresses.
        self.by_address.retain(|_, old| old.id != attachment.id);
        let (first, end) = (gateway(subnet).to_bits() + 1, subnet.broadcast().to_bits());
        let last = self.last_allocated.filter(|last| subnet.contains(last));
        let next = last.map_or(first, |last| last.to_bits().saturating_add(1));
        let next = next.clamp(first, end);
        let address = ((next..end).chain(first..next).map(Ipv4Addr::from_bits))
            .find(|address| !self.by_address.contains_key(address) && !is_in_use(*address))?;
        self.by_address.insert(address, attachment);
        self.last_allocated = Some(address);
        Some(address)
    }
}

/// Creates the state folder. Its mode keeps other users from the agent's socket.
pub fn create_folder(folder: &Path) -> Result<()> {
    (DirBuilder::new().recursive(true).mode(0o700).create(folder))
        .with_context(|| format!("cannot create {}", folder.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allocate(state: &mut Attachments, container: &str) -> Option<u8> {
        let id = AttachmentId {
            network: "pods".into(),
            container: container.into(),
            interface: "eth0".into(),
        };
        let subnet = "198.18.1.0/29".parse().unwrap();
        let has_link = |address: Ipv4Addr| address.octets()[3] == 4;
        let address = state.allocate(subnet, Attachment { id, pod: None }, has_link)?;
        Some(address.octets()[3])
    }

    #[test]
    fn a_released_address_is_reused_last() {
        let mut state = Attachments::default();
        assert_eq!(allocate(&mut state, "a"), Some(2));
        state.by_address.clear();
        let allocated = ["b", "c", "d", "e", "f"].map(|name| allocate(&mut state, name));
        assert_eq!(allocated, [Some(3), Some(5), Some(6), Some(2), None]);
    }

    #[test]
    fn a_repeated_allocation_holds_one_address() {
        let mut state = Attachments::default();
        allocate(&mut state, "a");
        allocate(&mut state, "a");
        assert_eq!(state.by_address.len(), 1);
    }
}

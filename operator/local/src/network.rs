//! Allocates loopback addresses for `quorate up`: a /24 per state folder (data directory), and an address in it per pod.
//!
//! Two state folders must never share an address, and a folder must keep its subnet while its `up` is dead and its members still
//! run. A process lock cannot express that, so claims are files: one per subnet in a machine-wide directory, naming the state
//! folder, which in turn names the subnet. A claim is stale, and may be reused, if its state folder is gone or names another
//! subnet.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

use crate::state_dir::{Durability, StateDir, StateDirError, io_error, replace_file};

/// Independent of `TMPDIR`, because all users of the machine must share it.
const CLAIMS_DIR: &str = "/tmp/quorate-subnets";

/// 127.0.0.0/24 is in common use, and 127.255.255.0/24 holds the broadcast address.
const FIRST_SUBNET: u32 = 1;
const SUBNET_COUNT: u32 = 256 * 256 - 2;

/// Why no address could be allocated.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// A file operation failed.
    #[error(transparent)]
    State(#[from] StateDirError),
    /// Every subnet is claimed.
    #[error(
        "all {SUBNET_COUNT} loopback subnets are claimed in {CLAIMS_DIR}; remove the claims of folders that you no longer need"
    )]
    NoSubnet,
    /// Every address of the subnet is in use.
    #[error(
        "all 253 addresses of {0} are in use; put some of the resources into another folder with --state-dir"
    )]
    NoAddress(Subnet),
}

/// A /24 within 127.0.0.0/8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subnet(u32);

impl std::fmt::Display for Subnet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "127.{}.{}.0/24", self.0 >> 8, self.0 & 0xff)
    }
}

impl Subnet {
    fn claim_file(self, claims: &Path) -> PathBuf {
        claims.join(format!("127.{}.{}", self.0 >> 8, self.0 & 0xff))
    }

    fn parse(text: &str) -> Option<Self> {
        let address: Ipv4Addr = text.trim().strip_suffix("/24")?.parse().ok()?;
        let [127, b, c, 0] = address.octets() else {
            return None;
        };
        let number = u32::from(b) << 8 | u32::from(c);
        (FIRST_SUBNET..FIRST_SUBNET + SUBNET_COUNT)
            .contains(&number)
            .then_some(Self(number))
    }

    fn address(self, host: u8) -> Ipv4Addr {
        // Both halves were at most 0xff when the number was made.
        let [_, _, b, c] = self.0.to_be_bytes();
        Ipv4Addr::new(127, b, c, host)
    }

    /// Every address that a pod can get.
    pub fn addresses(self) -> impl Iterator<Item = Ipv4Addr> {
        (1..=253).map(move |host| self.address(host))
    }

    /// Whether the address is in this subnet.
    pub fn contains(self, address: Ipv4Addr) -> bool {
        self.address(0).octets()[..3] == address.octets()[..3]
    }

    /// Allocates a pod's address: derived from its name, so that it is stable, or else the next free one.
    ///
    /// # Errors
    /// When all are taken.
    pub fn assign(self, pod: &str, taken: &BTreeSet<Ipv4Addr>) -> Result<Ipv4Addr, NetworkError> {
        let first = stable_hash(pod.as_bytes()) % 253;
        (0..253)
            .map(|step| self.address(((first + step) % 253 + 1) as u8))
            .find(|address| !taken.contains(address))
            .ok_or(NetworkError::NoAddress(self))
    }
}

/// The subnet of this state folder: the one that it has, or a new one. The caller holds the folder's lock.
///
/// # Errors
/// When the machine-wide folder cannot be used, or has no subnet left.
pub fn claim_subnet(dir: &StateDir) -> Result<Subnet, NetworkError> {
    claim_in(Path::new(CLAIMS_DIR), dir)
}

fn claim_in(claims: &Path, dir: &StateDir) -> Result<Subnet, NetworkError> {
    let _guard = open_claims(claims)?;
    let own = fs::read_to_string(dir.subnet_file())
        .ok()
        .and_then(|text| Subnet::parse(&text));
    let first = stable_hash(dir.root().as_os_str().as_bytes());
    let candidates = (0..u64::from(SUBNET_COUNT))
        .map(|step| Subnet(FIRST_SUBNET + ((first + step) % u64::from(SUBNET_COUNT)) as u32));
    for subnet in own.into_iter().chain(candidates) {
        if !is_available(subnet, claims, dir)? {
            continue;
        }
        // Write the state folder's file first: a claim without it counts as stale.
        replace_file(
            &dir.subnet_file(),
            format!("{subnet}\n").as_bytes(),
            Durability::Machine,
        )?;
        let file = subnet.claim_file(claims);
        fs::write(&file, dir.root().as_os_str().as_bytes())
            .map_err(io_error("cannot write", &file))?;
        return Ok(subnet);
    }
    Err(NetworkError::NoSubnet)
}

/// Opens or creates the machine-wide directory, and locks it until the result is dropped.
fn open_claims(claims: &Path) -> Result<File, NetworkError> {
    let shared = |path: &Path, mode: u32| {
        // This fails for everyone but the owner, who has already set the mode.
        let _ = fs::set_permissions(path, fs::Permissions::from_mode(mode));
    };
    fs::create_dir_all(claims).map_err(io_error("cannot create", claims))?;
    shared(claims, 0o1777);
    let path = claims.join("lock");
    let lock = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o666)
        .open(&path);
    let lock = lock.map_err(io_error("cannot open", &path))?;
    shared(&path, 0o666);
    flock(&lock, FlockOperation::LockExclusive)
        .map_err(|error| io_error("cannot lock", &path)(error.into()))?;
    Ok(lock)
}

fn is_available(subnet: Subnet, claims: &Path, dir: &StateDir) -> Result<bool, NetworkError> {
    let file = subnet.claim_file(claims);
    let owner = match fs::read(&file) {
        Ok(owner) => owner,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        // Another user's unreadable claim still counts.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(false),
        Err(error) => return Err(io_error("cannot read", &file)(error).into()),
    };
    if owner == dir.root().as_os_str().as_bytes() {
        return Ok(true);
    }
    let note = Path::new(std::ffi::OsStr::from_bytes(&owner)).join("subnet");
    let stale = match fs::read_to_string(&note) {
        Ok(text) => Subnet::parse(&text) != Some(subnet),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    if stale {
        // In a sticky folder only its owner can remove it; then it stays taken.
        return Ok(fs::remove_file(&file).is_ok());
    }
    Ok(false)
}

fn stable_hash(bytes: &[u8]) -> u64 {
    // `DefaultHasher::new` has fixed keys. If its algorithm ever changes, new claims move elsewhere; old ones stand.
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(root: &Path, name: &str) -> StateDir {
        StateDir::create(&root.join(name)).unwrap()
    }

    #[test]
    fn folders_have_their_own_subnets_and_keep_them() {
        let temp = tempfile::tempdir().unwrap();
        let claims = temp.path().join("claims");
        let (a, b) = (folder(temp.path(), "a"), folder(temp.path(), "b"));
        let of_a = claim_in(&claims, &a).unwrap();
        assert_ne!(of_a, claim_in(&claims, &b).unwrap());
        assert_eq!(of_a, claim_in(&claims, &a).unwrap());
    }

    #[test]
    fn live_claims_are_respected_and_stale_ones_reused() {
        let temp = tempfile::tempdir().unwrap();
        let claims = temp.path().join("claims");
        let (a, b) = (folder(temp.path(), "a"), folder(temp.path(), "b"));
        let of_a = claim_in(&claims, &a).unwrap();
        // B records the same subnet, as a copied folder would.
        fs::copy(a.subnet_file(), b.subnet_file()).unwrap();
        let of_b = claim_in(&claims, &b).unwrap();
        assert_ne!(of_a, of_b);
        fs::remove_dir_all(a.root()).unwrap();
        fs::write(b.subnet_file(), format!("{of_a}\n")).unwrap();
        assert_eq!(claim_in(&claims, &b).unwrap(), of_a);
    }

    #[test]
    fn addresses_are_distinct_and_stable() {
        let subnet = Subnet::parse("127.3.4.0/24").unwrap();
        let mut taken = BTreeSet::new();
        let first = subnet.assign("default/a-0", &taken).unwrap();
        assert_eq!(first.octets()[..3], [127, 3, 4]);
        assert!(subnet.contains(first) && !subnet.contains(Ipv4Addr::new(127, 3, 5, 1)));
        for pod in 0..253 {
            taken.insert(subnet.assign(&format!("default/a-{pod}"), &taken).unwrap());
        }
        assert_eq!(taken.len(), 253);
        assert!(matches!(
            subnet.assign("default/a-0", &taken),
            Err(NetworkError::NoAddress(_))
        ));
        assert_eq!(
            subnet.assign("default/a-0", &BTreeSet::new()).unwrap(),
            first
        );
    }

    #[test]
    fn only_subnets_of_the_loopback_parse() {
        for bad in [
            "10.0.1.0/24",
            "127.0.0.0/24",
            "127.1.2.3/24",
            "127.1.2.0",
            "127.255.255.0/24",
            "",
        ] {
            assert_eq!(Subnet::parse(bad), None, "{bad}");
        }
    }
}
